package strict

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/strict/group"
)

// machine is the state machine of the log. It implements group.Machine.
type machine struct{ *Service }

// applied tracks how far this node has applied the log, and the batches that wait for their entries.
type applied struct {
	own      atomic.Uint64 // number of the last applied entry that this process has proposed
	advanced chan struct{} // wakes the leader's loop

	mu      sync.Mutex // guards the fields below
	term    group.Term // term of the last applied entry
	waiters map[batchID][]*waiter
}

// waiter receives the verdict on a batch that was sent in a particular term.
type waiter struct {
	term    group.Term
	verdict chan verdict
}

func (w *waiter) tell(v verdict) {
	select {
	case w.verdict <- v:
	default: // only the first verdict counts
	}
}

// Apply merges a committed entry into this node's state, and then passes its results to the waiters
// of its batch, if there are any.
func (m machine) Apply(t group.Term, data []byte) error {
	m.applied.enter(t)
	if len(data) == 0 { // the first entry of each term is empty
		return nil
	}
	e, err := decodeEntry(data)
	if err != nil {
		return err
	}
	if err := m.merge(&e); err != nil {
		return err
	}
	if len(e.results) > 0 || len(e.writes) > 0 {
		m.Use()
	}
	if e.leader == m.Writer {
		m.applied.own.Store(e.number)
		select {
		case m.applied.advanced <- struct{}{}:
		default:
		}
	}
	m.applied.finish(e.batch, verdict{committed, e.results, e.effects, e.number})
	return nil
}

// merge applies the writes and effects of an entry to this node's state. The leader that proposed
// the entry also gossips them, for the nodes that have no log. So does a node that is still
// catching up after its start.
func (s *Service) merge(e *entry) error {
	made := time.UnixMilli(e.madeMS)
	spread := e.leader == s.Writer || !s.Limiter.CaughtUp()
	s.Refill.SetSteady(e.clock)
	for _, w := range e.writes {
		var err error
		switch w.Kind {
		case account.BucketsKind:
			err = s.Reservations.Apply(reserve.Effects{Buckets: w.Data}, made, spread)
		case account.ReservationsKind:
			err = s.Reservations.Apply(reserve.Effects{Records: w.Data}, made, spread)
		default:
			err = s.MergeAccounts(w)
		}
		if err != nil {
			return err
		}
	}
	if err := s.Reservations.Apply(e.effects, made, spread); err != nil {
		return err
	}
	s.Reservations.RaiseHorizon(e.horizon)
	return nil
}

// Skipped tells all waiters that the outcome of their batch is unknown, because their entries may
// be among those that Apply will not get.
func (m machine) Skipped() {
	a := &m.applied
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, waiters := range a.waiters {
		for _, w := range waiters {
			w.tell(verdict{outcome: unknown})
		}
	}
}

// Receive passes a peer's batch to the leader's loop. It drops a malformed message.
func (m machine) Receive(_ uint64, msg []byte) {
	if b, err := decodeBatch(msg); err == nil {
		m.offer(&b)
	}
}

// enter records the term of the entry that is being applied. When a new term begins, a batch of an
// earlier term that has no entry yet will never get one, so it is refused. If the entry is from
// another log, the outcome of the batch is unknown.
func (a *applied) enter(t group.Term) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t == a.term {
		return
	}
	a.term = t
	for _, waiters := range a.waiters {
		for _, w := range waiters {
			if w.term.Log != t.Log {
				w.tell(verdict{outcome: unknown})
			} else if w.term.Number < t.Number {
				w.tell(verdict{outcome: refused})
			}
		}
	}
}

// finish passes a verdict to the waiters of a batch.
func (a *applied) finish(id batchID, v verdict) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, w := range a.waiters[id] {
		w.tell(v)
	}
}

// watch registers a waiter for a batch. It must be called before the batch is sent, and be followed
// by unwatch. It returns nil if the batch's term has ended.
func (a *applied) watch(b *batch) *waiter {
	a.mu.Lock()
	defer a.mu.Unlock()
	if b.term.Log == a.term.Log && b.term.Number < a.term.Number {
		return nil
	}
	w := &waiter{b.term, make(chan verdict, 1)}
	a.waiters[b.batchID] = append(a.waiters[b.batchID], w)
	return w
}

func (a *applied) unwatch(id batchID, w *waiter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiters[id] = slices.DeleteFunc(a.waiters[id], func(other *waiter) bool { return other == w })
	if len(a.waiters[id]) == 0 {
		delete(a.waiters, id)
	}
}
