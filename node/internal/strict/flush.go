package strict

import (
	"context"
	"time"

	"github.com/openclaw/edge/node/internal/strict/election"
	"github.com/openclaw/edge/node/limiter"
)

// A bucket travels with all of its unconfirmed records: see node/reserve/confirm.go. For a busy key, each batch would carry those of all other
// batches under way. So these share one replication, a flush. It also confirms what no request waits for, such as the refund of an expired
// reservation.

const (
	maxOwnCompanions = 4    // records of other batches that a batch carries itself
	maxFlushed       = 2000 // buckets and records in one flush

	// pushAfter is how long other nodes wait to hear that a record is confirmed, before they send it to the coordinator.
	pushAfter = time.Second
)

// flush is one replication of the changes of several batches.
type flush struct {
	term    election.Term
	changes changes

	done      chan struct{} // closed when what follows is set
	confirmed bool
	buckets   []byte
}

// flushWith adds changes to a flush that has not started yet.
func (s *Service) flushWith(term election.Term, c changes) *flush {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.flushes.last
	f := before
	if !s.flushes.open || f.term != term || len(f.changes.buckets)+len(f.changes.reservations) > maxFlushed {
		f = &flush{term: term, done: make(chan struct{})}
		if !s.spawn(func() { s.runFlush(f, before) }) {
			close(f.done)
			return f
		}
		s.flushes.last, s.flushes.open = f, true
	}
	f.changes.buckets, f.changes.reservations = append(f.changes.buckets, c.buckets...), append(f.changes.reservations, c.reservations...)
	return f
}

func (s *Service) runFlush(f, before *flush) {
	defer close(f.done)
	if before != nil {
		<-before.done
	}
	s.mu.Lock()
	s.flushes.open = s.flushes.open && s.flushes.last != f
	s.mu.Unlock()
	ctx, cancel := s.whileRouteLasts()
	defer cancel()
	changed := s.pack(f.changes)
	f.confirmed, f.buckets = s.confirm(ctx, f.term, changed, s.journal(changed)), changed.buckets
}

// confirm is replicate, and then releases the records and their buckets to gossip.
func (s *Service) confirm(ctx context.Context, term election.Term, changed state, journaled func(context.Context) error) bool {
	if !s.replicate(ctx, term, changed, journaled) {
		return false
	}
	s.records().Confirm(changed.reservations)
	return true
}

// confirmPending starts to confirm the records that no request waits for, unless that is under way.
func (s *Service) confirmPending() {
	age := pushAfter
	if s.Coordinates() {
		age = 0
	}
	if !s.Limiter.CaughtUp() || s.pushing.Load() {
		return
	}
	buckets := s.records().Pending(int64(age))
	if len(buckets) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	term := s.election.Status().Term
	s.pushing.Store(true)
	s.spawn(func() {
		defer s.pushing.Store(false)
		if age == 0 {
			f := s.flushWith(term, changes{buckets: buckets})
			if <-f.done; f.confirmed {
				s.informNonVoters(term, f.buckets)
			}
		} else if s.Available() {
			s.Forward(&limiter.Operation{Kind: limiter.OpShare, Asks: buckets})
		}
	})
}

// informNonVoters sends confirmed buckets to the non-voters, at most once in pushAfter. Gossip withholds a bucket for as long as its key stays busy.
func (s *Service) informNonVoters(term election.Term, buckets []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.informed) < pushAfter {
		return
	}
	s.informed = time.Now()
	request := encodeStore(term, state{buckets: buckets})
	for _, m := range s.Peers.View().Members {
		if m.NonVoter {
			s.spawn(func() {
				ctx, cancel := s.whileRouteLasts()
				defer cancel()
				_, _ = s.Peers.Call(ctx, m, methodStore, request) // the next call or gossip repeats it
			})
		}
	}
}
