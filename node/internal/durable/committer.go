package durable

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/replica"
)

// diskTimeout is how long a write that a peer has confirmed waits for this node's disk.
const diskTimeout = 3 * time.Second

var errTooLarge = fmt.Errorf("durable: a batch is larger than %d bytes", MaxBatch)

func (b Batch) isTooLarge() bool { return len(b.Data) > MaxBatch }

// Config is what a Committer needs.
type Config struct {
	Journal *Journal       // nil if the node has no journal
	Kinds   []replica.Kind // each needs an explicit ID, and a collection that only the Committer loads data into
	Empty   Batch          // changes nothing in any release; see Committer.Ping
	Refill  *refill.Clock
	Wall    func() time.Time
	View    func() *gossip.View
	Send    func(ctx context.Context, to gossip.Member, entry []byte) error // delivers an entry to the member's Receive
	Logger  *slog.Logger
	Dropped *dropped.Recorder

	// Replay, if not nil, is offered each batch that Open finds. Those that it does not load go to Kinds.
	Replay func(b Batch, at time.Time, clock crdt.Readings) (isLoaded bool, err error)
}

// Committer journals writes and sends them to peers. It is safe for concurrent use.
type Committer struct {
	cfg     Config
	opened  atomic.Bool
	intact  atomic.Bool
	loading sync.Mutex // guards cfg.Kinds
}

// New returns a Committer. If it has a journal, Open has to be called before the first write.
func New(cfg Config) *Committer { return &Committer{cfg: cfg} }

// Open loads what the journal holds, and makes it writable.
func (c *Committer) Open() {
	count, unusable := 0, false
	incomplete := c.cfg.Journal.open(func(b []byte) {
		e, err := decodeEntry(b)
		if err == nil {
			c.cfg.Refill.Inherit(e.clock, e.at)
			err = c.replay(e)
		}
		if err != nil {
			c.cfg.Logger.Error("skipped an unusable journal entry", "err", err)
			unusable = true
			return
		}
		count++
	})
	for _, file := range incomplete {
		c.cfg.Logger.Error("acknowledged writes are lost from a journal file that is damaged, truncated or missing; this node continues with the intact entries; "+
			"unless a peer or a store has the rest, strict limits can allow those takes again, and you have to repeat the top-ups, plan changes and erasures since the last snapshot", "file", file)
		c.cfg.Dropped.Record(dropped.JournalInvalid)
	}
	c.intact.Store(!unusable && len(incomplete) == 0)
	c.opened.Store(true)
	if count > 0 {
		c.cfg.Logger.Info("journal replayed", "entries", count)
	}
}

func (c *Committer) replay(e entry) (err error) {
	if c.cfg.Replay != nil {
		e.batches = slices.DeleteFunc(e.batches, func(b Batch) bool {
			isLoaded, failed := c.cfg.Replay(b, e.at, e.clock)
			err = errors.Join(err, failed)
			return isLoaded
		})
	}
	return errors.Join(err, c.load(e))
}

// Intact reports whether Open has loaded everything that this node had synced before it last stopped.
func (c *Committer) Intact() bool { return c.intact.Load() }

// Commit journals the batches and sends them to the reachable peers. It implements the function
// type [Commit].
func (c *Committer) Commit(ctx context.Context, batches []Batch) (Receipt, error) {
	batches = slices.DeleteFunc(slices.Clone(batches), func(b Batch) bool { return len(b.Data) == 0 })
	if slices.ContainsFunc(batches, Batch.isTooLarge) {
		return Receipt{}, errTooLarge
	}
	entries := c.encode(batches)
	appended := make(chan error, 1)
	if c.cfg.Journal != nil && len(entries) > 0 {
		go func() { appended <- c.cfg.Journal.append(entries...) }()
	} else {
		appended <- nil
	}
	t := c.gather(func(m gossip.Member) bool { return c.send(ctx, m, entries) }, false)
	var giveUp <-chan time.Time
	if len(t.nodes) > 1 {
		giveUp = time.After(diskTimeout)
	}
	err := errHung
	select {
	case err = <-appended:
	case <-giveUp:
	}

	receipt := Receipt{Nodes: len(t.nodes), Synced: c.cfg.Journal != nil && err == nil, Lacking: !t.isEveryone()}
	if err != nil && receipt.Nodes == 1 {
		return receipt, &api.Refusal{Status: http.StatusServiceUnavailable, Detail: fmt.Sprintf(
			"the write is in effect on this node, but a crash would lose it: no peer confirmed it, and it could not be saved in the data directory (%v); repeat the request", err)}
	}
	if NeedsMajority(ctx) && !t.isMajority() {
		return receipt, t.errNoMajority()
	}
	return receipt, nil
}

func (c *Committer) encode(batches []Batch) [][]byte {
	return entry{at: c.cfg.Wall(), clock: c.cfg.Refill.Readings(), batches: batches}.encode()
}

// Record starts to journal batches that have been applied in memory, without sending them to peers.
// The returned function waits until they are written, but not until they are synced. On a node that
// runs without a journal, Record does nothing.
func (c *Committer) Record(batches []Batch) (wait func(context.Context) error) {
	if !c.opened.Load() || len(batches) == 0 {
		return func(context.Context) error { return nil }
	}
	return c.cfg.Journal.startWrite(c.encode(batches)...).Wait
}

// RecordUsage is like Record, but waits for the write, and needs a journal. free is the free space
// of the disk, in bytes. Usage leaves half of that to snapshots, and half of the journal's limit to
// administrative writes.
func (c *Committer) RecordUsage(ctx context.Context, batches []Batch, free int64) error {
	if slices.ContainsFunc(batches, Batch.isTooLarge) {
		return errTooLarge
	}
	size := c.cfg.Journal.size()
	for _, b := range batches {
		size += int64(len(b.Data))
	}
	switch {
	case size > free:
		return errNoSpace
	case size > c.cfg.Journal.limit/2:
		return errFull
	}
	return c.Record(batches)(ctx)
}

// Sync waits until everything that has been written is synced. On a node that runs without a
// journal, it does nothing.
func (c *Committer) Sync(ctx context.Context) error {
	if !c.opened.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, syncHungAfter)
	defer cancel()
	return c.cfg.Journal.startSync().Wait(ctx)
}

// Err returns why the journal is failing. On a node without a journal it returns nil.
func (c *Committer) Err() error {
	if !c.opened.Load() {
		return nil
	}
	return c.cfg.Journal.Err()
}

// Receive is the gossip.Handler for entries from peers. It loads an entry into memory before it
// journals it, because a snapshot must contain everything that was in the journal when the snapshot
// began.
func (c *Committer) Receive(b []byte) ([]byte, error) {
	e, err := decodeEntry(b)
	if err == nil && len(e.batches) == 1 && e.batches[0].Kind == c.cfg.Empty.Kind && bytes.Equal(e.batches[0].Data, c.cfg.Empty.Data) {
		return nil, c.Err()
	}
	if err == nil {
		err = c.load(e)
	}
	if err == nil && c.cfg.Journal != nil {
		err = c.cfg.Journal.append(b)
	}
	return nil, err
}

// load merges the batches of an entry. A batch that fails does not keep the others from being loaded.
func (c *Committer) load(e entry) (err error) {
	c.loading.Lock()
	defer c.loading.Unlock()
	for _, batch := range e.batches {
		i := slices.IndexFunc(c.cfg.Kinds, func(k replica.Kind) bool { return k.ID == batch.Kind })
		if i < 0 {
			err = errors.Join(err, fmt.Errorf("durable: unknown kind %d", batch.Kind))
			continue
		}
		err = errors.Join(err, c.cfg.Kinds[i].Load(batch.Data, e.at, e.clock))
	}
	return err
}
