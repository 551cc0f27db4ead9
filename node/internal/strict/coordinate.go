package strict

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/internal/strict/election"
)

// batch is operations that a node sends to the coordinator together.
type batch struct {
	origin     election.Member
	id         uint64 // a retransmission has the same
	floor      uint64 // the origin has finished all its batches with lower IDs
	to         election.Member
	term       election.Term
	edition    uint64 // of the origin's limits
	canStore   bool   // the origin is informed, and can be the second copy
	operations [][]byte

	storeFailed bool // not sent
}

type outcome uint8

const (
	outcomeRefused        outcome = iota // nothing was carried out
	outcomeUnconfirmed                   // it was carried out, but is not on a majority
	outcomeStoreToConfirm                // it is confirmed once the origin has stored it in this term
	outcomeConfirmed
)

// verdict is the response to a batch.
type verdict struct {
	outcome outcome
	term    election.Term
	results [][]byte
	changed state
}

func (v *verdict) confirmedResults() [][]byte {
	if v.outcome != outcomeConfirmed {
		return nil
	}
	return v.results
}

// origin is the batches of one run of a node that may still be retransmitted.
type origin struct {
	floor   uint64
	batches map[uint64]*decided
}

// decided is a batch that this node has admitted.
type decided struct {
	term      election.Term
	confirmed atomic.Bool // by the replicas

	once    sync.Once // carries it out, and sets what follows
	results [][]byte
	changes changes
}

func (o *origin) raiseFloor(floor uint64) {
	if floor > o.floor {
		o.floor = floor
		maps.DeleteFunc(o.batches, func(id uint64, _ *decided) bool { return id < floor })
	}
}

// forgetOrigins frees what is kept for nodes that have stopped.
func (s *Service) forgetOrigins(members []election.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.origins, func(writer uint64, _ *origin) bool {
		return !slices.ContainsFunc(members, func(m election.Member) bool { return m.Writer == writer })
	})
	if o := s.origins[s.Writer]; o != nil {
		o.raiseFloor(s.queue.floor())
	}
}

// allDelivered tells whether every origin has finished the batches that this node has decided. Caller holds mu.
func (s *Service) allDelivered() bool {
	for _, o := range s.origins {
		if len(o.batches) > 0 {
			return false
		}
	}
	return true
}

func (s *Service) answerDecide(request []byte) ([]byte, error) {
	b, err := decodeBatch(request)
	if err != nil {
		return nil, err
	}
	ctx, cancel := s.whileRouteLasts()
	defer cancel()
	v := s.decide(ctx, &b)
	return v.encode(), nil
}

// answerRelay passes a batch on for a peer that does not reach the coordinator.
func (s *Service) answerRelay(request []byte) ([]byte, error) {
	b, err := decodeBatch(request)
	if err != nil {
		return nil, err
	}
	ctx, cancel := s.whileRouteLasts()
	defer cancel()
	return s.call(ctx, b.to, methodDecide, request)
}

func (s *Service) whileRouteLasts() (context.Context, context.CancelFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return context.WithTimeout(s.routeCtx, Deadline)
}

// decide carries a batch out, unless this node has done so in the batch's term, and has it confirmed. A decision is confirmed only in the term in
// which it was made: the coordinator of a later one may have given the same tokens to somebody else.
func (s *Service) decide(ctx context.Context, b *batch) verdict {
	d := s.admit(b)
	if d == nil {
		return verdict{}
	}
	d.once.Do(func() { d.results, d.changes = s.execute(b) })
	if d.results == nil {
		s.dismiss(b, d)
		return verdict{}
	}
	s.confirmRefunds(ctx, d.term, d.changes.reservations)
	v := verdict{outcome: outcomeUnconfirmed, term: d.term, results: d.results}
	if !d.confirmed.Load() && s.records().Companions(d.changes.buckets, d.changes.reservations) > maxOwnCompanions {
		f := s.flushWith(d.term, d.changes)
		select {
		case <-f.done:
			if f.confirmed {
				d.confirmed.Store(true)
				v.outcome, v.changed = outcomeConfirmed, state{f.buckets, s.records().PackConfirmed(d.changes.reservations)}
			}
		case <-ctx.Done():
		}
		return v
	}
	v.changed = s.pack(d.changes)
	if v.changed.isEmpty() || d.confirmed.Load() {
		v.outcome = outcomeConfirmed
		return v
	}
	switch journaled := s.journal(v.changed); {
	case b.canStore && s.confirms(d.term, []election.ID{s.self.ID, b.origin.ID}) && briefly(ctx, journaled) == nil:
		v.outcome = outcomeStoreToConfirm
	case s.confirm(ctx, d.term, v.changed, journaled):
		d.confirmed.Store(true)
		v.outcome = outcomeConfirmed
	}
	return v
}

// admit returns the record of a batch, or nil if it is refused. A coordinator that is handing over only finishes batches that it has begun.
func (s *Service) admit(b *batch) *decided {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.origins[b.origin.Writer]
	if o == nil {
		o = &origin{batches: map[uint64]*decided{}}
		s.origins[b.origin.Writer] = o
	}
	o.raiseFloor(b.floor)
	if d := o.batches[b.id]; d != nil && d.term == b.term {
		return d
	}
	if !s.election.Decides() || s.draining || s.election.HandsOver() || b.term != s.election.Status().Term || b.id < o.floor {
		return nil
	}
	if !s.election.Status().Used {
		s.election.Use()
		s.term.set(s.election.Status().Saved)
	}
	d := &decided{term: b.term}
	o.batches[b.id] = d
	return d
}

// dismiss forgets a batch that was not carried out, so that its retransmission can be.
func (s *Service) dismiss(b *batch, d *decided) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.origins[b.origin.Writer]; o != nil && o.batches[b.id] == d {
		delete(o.batches, b.id)
	}
}

func (s *Service) confirms(term election.Term, stored []election.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.election.Confirms(term, stored)
}

// replicate sends changed state to the voters, and tells whether a majority has stored it before ctx ends. journaled waits for this node's copy.
func (s *Service) replicate(ctx context.Context, term election.Term, changed state, journaled func(context.Context) error) bool {
	if s.confirms(term, []election.ID{s.self.ID}) {
		return journaled(ctx) == nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request := encodeStore(term, changed)
	s.mu.Lock()
	replicas := append(s.election.Replicas(), s.self)
	acks, pending := make(chan *election.Member, len(replicas)), 0
	for _, m := range replicas {
		if s.spawn(func() {
			var err error
			if m == s.self {
				err = journaled(ctx)
			} else {
				_, err = s.call(ctx, m, methodStore, request)
			}
			if err != nil {
				acks <- nil
			} else {
				acks <- &m
			}
		}) {
			pending++
		}
	}
	s.mu.Unlock()
	var stored []election.ID
	recheck := time.NewTicker(statusEvery)
	defer recheck.Stop()
	for pending > 0 {
		select {
		case m := <-acks:
			if pending--; m == nil {
				continue
			}
			if stored = append(stored, m.ID); s.confirms(term, stored) {
				return true
			}
		case <-recheck.C:
			if s.hasReplicaBesides(replicas) { // the caller's retry includes it
				return false
			}
		}
	}
	return false
}

// hasReplicaBesides tells whether a voter has become reachable that is not one of these.
func (s *Service) hasReplicaBesides(asked []election.Member) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.election.Replicas(), func(m election.Member) bool { return !slices.Contains(asked, m) })
}

var (
	errFenced     = errors.New("strict: this node has accepted another term")
	errUninformed = errors.New("strict: this node has not copied the coordinator's state yet")
)

func (s *Service) answerStore(request []byte) ([]byte, error) {
	term, changed, err := decodeStore(request)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), Deadline)
	defer cancel()
	return nil, s.storeInTerm(ctx, term, changed)
}

// storeInTerm merges and journals changed state, and returns nil if that confirms it. The term is checked afterwards: if this node has not accepted a higher
// one by then, the next coordinator will copy the state.
func (s *Service) storeInTerm(ctx context.Context, term election.Term, changed state) error {
	if err := s.store(changed); err != nil {
		return err
	}
	own := s.status()
	if term.Compare(own.Term) > 0 {
		s.update(func(e *election.Node) { e.Accept(time.Now(), term) })
		own = s.status()
	}
	switch {
	case own.Term != term:
		return errFenced
	case !own.Informed():
		return errUninformed
	}
	return s.journal(changed)(ctx)
}
