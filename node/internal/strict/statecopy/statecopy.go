// Package statecopy copies the state of strict limits from a peer. It takes the place of a Raft
// snapshot, and merges states when a log is founded.
//
// Gossip has usually delivered most of a peer's state, and each large call opens a TCP connection,
// which starts slowly. So a copy fetches a summary in one packet, and then sends its own checksums
// for each part that differs. The peer responds with the items in the ranges that do not match.
// Top-ups are copied whole. The peer keeps applying entries meanwhile, which is harmless because
// all state is merged.
package statecopy

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/strict/codec"
)

const (
	copyParts = 8       // the number of parts that are fetched in parallel
	rangeSize = 16      // the average number of items that share a checksum
	maxRanges = 1 << 16 // the maximum number of ranges in one request

	minCopyPause = 100 * time.Millisecond
	maxCopyPause = 4 * time.Second
	pageTimeout  = 5 * time.Second
	pageSize     = gossip.MaxCall - 64
	minPageSize  = pageSize / 64 // the page size for a link that is too slow for larger pages
)

var errSameName = errors.New("strict: more keys have the same hash than fit into a page")

// Config is what a Copier needs.
type Config struct {
	Call         func(ctx context.Context, to gossip.Member, method gossip.Method, request []byte) ([]byte, error)
	Limiter      *limiter.Limiter
	Reservations *reserve.Reservations
	Customers    *plan.Customers
	Refill       *refill.Clock
	Journal      *durable.Committer
}

// Copier makes and serves copies. It is safe for concurrent use.
type Copier struct {
	Config
	indexes indexes
	pause   atomic.Int64 // the current backoff after a failed copy, as a time.Duration
}

// New returns a Copier.
func New(cfg Config) *Copier { return &Copier{Config: cfg} }

// Handlers returns the calls that serve copies to peers.
func (c *Copier) Handlers() map[gossip.Method]gossip.Handler {
	return map[gossip.Method]gossip.Handler{
		peerapi.MethodCopy:            c.whenLoaded(c.answerCopy),
		peerapi.MethodCopySummary:     c.whenLoaded(c.answerSummary),
		peerapi.MethodCopyDifferences: c.whenLoaded(c.answerDifferences),
		peerapi.MethodCopyTopUps:      c.whenLoaded(c.answerTopUps),
	}
}

// Copy merges the strict buckets, reservation records and top-ups that a peer had at the time of
// the call. It syncs them to the journal, including those that gossip had already delivered. It
// also adopts the peer's horizon and strict clock, which are stored in the log; see Clocks.
func (c *Copier) Copy(ctx context.Context, from gossip.Member) error {
	return c.run(ctx, &attempt{Copier: c, from: from, journals: true})
}

// Merge is like Copy, but journals nothing. A node that creates a new log merges many peers and
// then calls Sync once, because a copy of each peer could fill its journal.
func (c *Copier) Merge(ctx context.Context, from gossip.Member) error {
	return c.run(ctx, &attempt{Copier: c, from: from})
}

func (c *Copier) run(ctx context.Context, a *attempt) error {
	if err := c.Journal.Err(); err != nil {
		return err
	}
	o, err := a.fetchOverview(ctx)
	if err != nil {
		return err
	}
	c.Refill.SetSteady(o.clock)
	if err := a.fetch(ctx, o); err != nil {
		c.backOff(ctx)
		return err
	}
	c.pause.Store(0)
	c.Reservations.RaiseHorizon(int64(o.horizon))
	return nil
}

// Sync makes this node's own strict state durable. Gossip journals nothing, so some of it may be
// only in memory.
func (c *Copier) Sync(ctx context.Context) error {
	if err := c.journalAll(ctx); err != nil {
		return err
	}
	return c.Journal.Sync(ctx)
}

// Clocks encodes two times for which journals and snapshots have no field: the refill clock of
// strict limits, and the horizon, before which reservation records are forgotten.
func (c *Copier) Clocks() []byte {
	clock := c.Refill.SteadyClock().Proven()
	return codec.Writer{}.Int(c.Reservations.Horizon()).Int(int64(clock))
}

// RaiseClocks advances the two times that Clocks has encoded in b, unless this node's are later. It
// ignores malformed input.
func (c *Copier) RaiseClocks(b []byte) {
	r := codec.NewReader(b)
	horizon, clock := r.Int(), r.Int()
	if r.Err() == nil {
		c.Reservations.RaiseHorizon(horizon)
		c.Refill.SetSteady(crdt.Instant(clock))
	}
}

// backOff sleeps after a failed copy, for twice as long each time. Each attempt makes both nodes
// walk their whole state, and uses space in this node's journal.
func (c *Copier) backOff(ctx context.Context) {
	pause := min(max(2*time.Duration(c.pause.Load()), minCopyPause), maxCopyPause)
	c.pause.Store(int64(pause))
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
}
