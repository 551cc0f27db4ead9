package strict

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/private"
	"github.com/openclaw/edge/node/internal/strict/group"
)

// machine is the state machine of the log.
type machine struct{ *Service }

// applied is how far this node has applied the log, and who waits for more.
type applied struct {
	own      atomic.Uint64 // the number of the last entry that this run has proposed and applied
	advanced chan struct{} // wakes the leader's loop

	mu      sync.Mutex // guards what follows
	term    group.Term // of the last entry
	waiters map[batchID][]*waiter
}

// waiter gets the verdict on a batch that was sent in a term.
type waiter struct {
	term    group.Term
	verdict chan verdict
}

func (w *waiter) tell(v verdict) {
	select {
	case w.verdict <- v:
	default: // the first one counts
	}
}

func (m machine) Apply(t group.Term, data []byte) error {
	m.applied.enter(t)
	if len(data) == 0 {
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

// merge applies the changes of an entry. Its leader gossips them, for the nodes that have no log.
func (s *Service) merge(e *entry) error {
	made, spread := time.UnixMilli(e.madeMS), e.leader == s.Writer || !s.Limiter.CaughtUp()
	s.Refill.SetSteady(e.clock)
	for _, w := range e.writes {
		var err error
		switch w.Kind {
		case account.BucketsKind:
			err = s.state.Apply(private.Effects{Buckets: w.Data}, made, spread)
		case account.ReservationsKind:
			err = s.state.Apply(private.Effects{Records: w.Data}, made, spread)
		default:
			err = s.MergeAccounts(w)
		}
		if err != nil {
			return err
		}
	}
	if err := s.state.Apply(e.effects, made, spread); err != nil {
		return err
	}
	s.records().RaiseHorizon(e.horizon)
	return nil
}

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

func (m machine) Floor() uint64 { return m.floor() }

func (m machine) Receive(_ uint64, msg []byte) {
	if b, err := decodeBatch(msg); err == nil {
		m.offer(&b)
	}
}

// enter notes the term of an entry. A batch of an earlier term that has had no entry so far never gets one.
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

func (a *applied) finish(id batchID, v verdict) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, w := range a.waiters[id] {
		w.tell(v)
	}
}

// watch must be called before a batch is sent. It returns nil if the batch's term has ended.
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
