// Package account implements operators' writes to customers: plans, blocks, overrides, top-ups and
// erasures. It validates a write, applies it in memory, and returns once the write is durable.
//
//	service.go    the Service, and the steps common to all writes
//	change.go     plans, blocks and overrides
//	block.go      the note of a block, and expiries
//	temporary.go  temporary values over lasting ones
//	network.go    customers that are networks
//	hashed.go     customers that are named by a hash
//	topup.go      grants
//	log.go        writes that need the log of strict limits
//	erase.go      erasures
package account

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/support/delay"
)

// These constants are the replica.Kind.ID values of the collections that a write can change.
const (
	ReservationsKind = 0
	BucketsKind      = 1
	RecordsKind      = 4
	KeysKind         = 5
)

// Service applies writes to customers' accounts. It is safe for concurrent use.
type Service struct {
	Limiter      *limiter.Limiter
	Customers    *plan.Customers
	Reservations *reserve.Reservations

	// The following fields are nil if the Service runs outside a node. Writes then stay in memory.
	Commit        durable.Commit
	HasMajority   func(context.Context) bool                // reports whether a majority would confirm a write now
	Fetch         func(context.Context, []ledger.Who) bool  // merges the peers' accounts, and reports whether a majority has responded
	RefillPeers   func(context.Context, []limiter.Customer) // has the peers call limiter.RecordRefill
	Starting      func() bool                               // reports whether the node is running but has not caught up yet
	LacksMajority func() bool

	log Log // see UseLog

	mu sync.Mutex // serializes the read-check-write steps in memory; not held during Commit

	finished atomic.Uint64 // see FinishErasures
}

// InOneSet calls the function read, and repeats the call if the limits were reloaded meanwhile, so
// that all lookups in one call see the same limits. The function must have no side effects. Reloads
// are rare, and retrying avoids passing the set of limits to every helper. Decisions cannot be
// retried because they change buckets, so they use decision.Request.Set instead.
func InOneSet[T any](l *limiter.Limiter, read func() (T, error)) (T, error) {
	for {
		before := l.InForce().Set
		out, err := read()
		if l.InForce().Set == before {
			return out, err
		}
	}
}

// expireEvery is how often Run removes expired tombstones and grants.
const expireEvery = 10 * time.Minute

// Run discards the data of customers that other nodes have erased, and forgets what has expired,
// until ctx ends.
func (s *Service) Run(ctx context.Context) {
	for !s.Limiter.CaughtUp() { // the limits are not known before that
		if !delay.Sleep(ctx, 100*time.Millisecond) {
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

// awaitStart waits up to two seconds for a starting node to catch up, and otherwise returns a 503
// error. Until then, the node lacks the buckets that a plan downgrade must adjust, the grants that
// identify a retried top-up, and the cluster's time.
func (s *Service) awaitStart(ctx context.Context) error {
	if s.Starting != nil && !waitUntil(ctx, func() bool { return !s.Starting() }) {
		return &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Again: true,
			Detail: "this node is still starting; nothing was changed; retry when /readyz returns 200, or on another node"}
	}
	return nil
}

// AwaitStart exports awaitStart for callers that read state before they write.
func AwaitStart(ctx context.Context, s *Service) error { return s.awaitStart(ctx) }

// waitUntil polls the given function, and reports whether it returns true within two seconds.
func waitUntil(ctx context.Context, done func() bool) bool {
	const step, most = 20 * time.Millisecond, 2 * time.Second
	for waited := time.Duration(0); !done(); waited += step {
		if waited >= most || !delay.Sleep(ctx, step) {
			return false
		}
	}
	return true
}

// write collects the batches of one write.
type write struct {
	batches     []durable.Batch
	records     ledger.Packer
	needsLeader bool // the write changes how a strict limit decides, and is not in the log yet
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
	mayLackLeader := w.needsLeader && receipt.Lacking
	if err == nil && mayLackLeader && durable.NeedsMajority(ctx) && !s.log.Commit(ctx, w.batches) {
		err = errNoLeader
	}
	return receipt, err
}

// Merge merges a batch of RecordsKind into this node's memory.
func (s *Service) Merge(batch []byte) error {
	return s.Customers.Records().Load(batch, s.Limiter.Now(), s.Limiter.Readings())
}
