// Package account carries out what operators decide about customers: plans, blocks, overrides, top-ups and erasures. It validates a write,
// applies it in memory, and returns once it is durable.
//
//	service.go  what all writes share
//	versions.go what the members understand
//	change.go   plans, blocks and overrides
//	block.go    the note of a block, and expiries
//	network.go  customers that are networks
//	hashed.go   customers that are named by a hash
//	topup.go    grants
//	log.go      writes that need the log of strict limits, or a majority
//	erase.go    erasures
package account

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/plan"
	"github.com/openclaw/edge/node/reserve"
)

// The replica.Kind.ID of the collections that a write changes.
const (
	ReservationsKind = 0
	BucketsKind      = 1
	RecordsKind      = 4
	KeysKind         = 5
)

// Service is safe for concurrent use.
type Service struct {
	Limiter      *limiter.Limiter
	Customers    *plan.Customers
	Reservations *reserve.Reservations

	// The rest is nil outside a node. Writes then stay in memory, and only those that older nodes understand are accepted.
	Commit        durable.Commit
	Members       func() []gossip.Member
	VersionKnown  func(gossip.Member) bool
	Starting      func() bool // the node runs, and has not caught up
	LacksMajority func() bool

	log Log // see UseLog

	mu sync.Mutex // serializes writes in memory, which check what is there first. It is not held during Commit

	finished atomic.Uint64 // see FinishErasures
}

// InOneSet calls read again if a reload came while it ran, so that all its lookups have seen the same limits. read must change nothing.
// Reloads are rare, and this spares each helper for customers a parameter. Decisions change buckets, so they use decision.Request.Set.
func InOneSet[T any](l *limiter.Limiter, read func() (T, error)) (T, error) {
	for {
		before := l.InForce().Set
		if out, err := read(); l.InForce().Set == before {
			return out, err
		}
	}
}

// expireEvery is how often tombstones and grants are looked through.
const expireEvery = 10 * time.Minute

// Run discards the data of customers that other nodes have erased, and forgets what has expired, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	for !s.Limiter.CaughtUp() { // only then are the limits known
		if !sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
	tick := time.NewTicker(expireEvery)
	defer tick.Stop()
	for {
		select {
		case <-s.Customers.NewErasure():
			s.purge()
		case <-tick.C:
			s.Customers.Expire(s.Limiter.KeepsWindow)
		case <-ctx.Done():
			return
		}
	}
}

func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// awaitStart waits briefly for a starting node. Until it has caught up it lacks the buckets that a downgrade changes, the grants that a retry
// repeats, and the time.
func (s *Service) awaitStart(ctx context.Context) error {
	if s.Starting != nil && !waitUntil(ctx, func() bool { return !s.Starting() }) {
		return &api.Refusal{Status: http.StatusServiceUnavailable, Again: true, Detail: "this node is still starting; nothing was changed; retry when /readyz returns 200, or on another node"}
	}
	return nil
}

// AwaitStart is awaitStart for a caller that reads the state before it writes. As a method, it would be part of the public API.
func AwaitStart(ctx context.Context, s *Service) error { return s.awaitStart(ctx) }

// waitUntil reports whether done returns true within two seconds.
func waitUntil(ctx context.Context, done func() bool) bool {
	const step, most = 20 * time.Millisecond, 2 * time.Second
	for waited := time.Duration(0); !done(); waited += step {
		if waited >= most || !sleep(ctx, step) {
			return false
		}
	}
	return true
}

// write collects the batches of one write.
type write struct {
	batches []durable.Batch
	records ledger.Packer
	isInLog bool // it is committed already
}

// addBuckets adds buckets to a write, with the reservations for their keys.
func (s *Service) addBuckets(w *write, buckets [][]byte, keys map[string]bool) {
	if s.Reservations != nil {
		for _, data := range s.Reservations.BatchesOf(keys, durable.MaxBatch) {
			w.batches = append(w.batches, durable.Batch{Kind: ReservationsKind, Data: data})
		}
	}
	for _, data := range buckets {
		w.batches = append(w.batches, durable.Batch{Kind: BucketsKind, Data: data})
	}
}

func (w *write) add(r ledger.Record) {
	if !w.records.Add(r, durable.MaxBatch) {
		w.flush()
		w.records.Add(r, durable.MaxBatch)
	}
}

func (w *write) flush() {
	if data := w.records.Take(nil); data != nil {
		w.batches = append(w.batches, durable.Batch{Kind: RecordsKind, Data: data})
	}
}

func (s *Service) commit(ctx context.Context, w *write) (durable.Receipt, error) {
	w.flush()
	if s.Commit == nil {
		return durable.Receipt{Nodes: 1}, nil
	}
	receipt, err := s.Commit(ctx, w.batches)
	if err != nil {
		return receipt, err
	}
	return receipt, s.confirm(ctx, w)
}
