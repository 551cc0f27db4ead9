package strict

import (
	"slices"

	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/reserve"
)

// state is some buckets and reservations, each in the format that gossip uses.
type state struct{ buckets, reservations []byte }

func (st state) isEmpty() bool { return len(st.buckets)+len(st.reservations) == 0 }

func (s *Service) records() reserve.Strict { return reserve.Strict{R: s.Reservations} }

// store merges state. It returns an error if any of it that belongs to a strict limit was not kept.
func (s *Service) store(st state) error {
	s.deciding.Lock()
	defer s.deciding.Unlock()
	_, err := s.records().Merge(st.buckets, st.reservations)
	return err
}

// changes is what operations have changed.
type changes struct {
	buckets      []limiter.Ask
	reservations []reserve.Part
}

func (s *Service) pack(c changes) (st state) {
	st.buckets, st.reservations = s.records().Pack(c.buckets, c.reservations)
	return st
}

// execute carries out the operations of a batch on this node's limiter. The results are nil if it cannot do that yet.
func (s *Service) execute(b *batch) (results [][]byte, c changes) {
	operations, set := make([]*operation, len(b.operations)), s.Limiter.InForce()
	for i, encoded := range b.operations {
		op, err := decodeOperation(encoded)
		if err == nil && resolve(set, op) {
			operations[i] = op
		} else if err == nil && b.edition > set.Set.Edition.Number {
			return nil, c // the origin's limits are on their way
		}
	}
	s.Refill.SteadyNow()
	s.deciding.Lock()
	defer s.deciding.Unlock()
	if s.corrected != b.term {
		s.corrected = b.term
		s.records().Correct(b.term.Number)
	}
	results = make([][]byte, len(operations))
	for i, op := range operations {
		if op != nil && s.apply(op, &c) {
			results[i] = encodeResult(&op.Operation)
		}
	}
	return results, c
}

// resolve finds the limits of an operation, with the plans and blocks that this node knows. It returns false if one is not in force.
func resolve(set *limit.InForce, op *operation) bool {
	for i, name := range op.names {
		a, l := &op.Asks[i], set.Find(name.limit)
		if l == nil {
			return false
		}
		if a.Limit = l.For(a.Key); l.Sized() {
			a.Limit = a.Limit.Clamped(limit.Size{Capacity: name.capacity, Rate: a.Limit.Rate})
		}
		a.Chain.ReachesStrict = a.IsChain()
		a.Blocked = op.Kind.Takes() && l.Blocked(a.Key) != nil
	}
	return true
}

func hasKey(op *limiter.Operation) bool { return op.Key != [12]byte{} }

// apply carries out one operation, and adds what it has changed to c. It returns false if it has no result.
func (s *Service) apply(op *operation, c *changes) bool {
	if op.Kind != limiter.OpShare {
		_ = s.Limiter.StoreStrict(op.shared.buckets) // they are ordinary
	}
	switch kind := op.Kind; {
	case hasKey(&op.Operation):
		parts, err := reserve.Keyed{R: s.Reservations}.DoHere(&op.Operation, s.corrected.Number)
		if err != nil {
			return false
		}
		c.reservations = append(c.reservations, parts...)
	case kind == limiter.OpTake:
		op.Allowed = s.Limiter.DrawHere(op.Asks)
	case kind == limiter.OpReserve:
		out, parts, err := s.Reservations.ReserveHere(op.Group, op.Asks, op.TTL)
		if err != nil {
			return false
		}
		op.Allowed, op.ID, op.Expires, c.reservations = out.ID != "", out.ID, out.Expires, append(c.reservations, parts...)
	case kind == limiter.OpCredit, kind == limiter.OpReset:
		s.Limiter.GiveBackHere(op.Kind, op.Asks)
		op.Allowed = true
	case kind == limiter.OpShare:
		parts, err := s.records().Merge(op.shared.buckets, op.shared.reservations)
		if err != nil && parts == nil {
			return false
		}
		op.Allowed, c.reservations = err == nil, append(c.reservations, parts...)
	}
	if op.Allowed || slices.ContainsFunc(op.Asks, func(a limiter.Ask) bool { return a.LockedFor > 0 }) {
		c.buckets = append(c.buckets, op.Asks...)
	}
	return true
}
