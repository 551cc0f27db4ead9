package strict

import (
	"errors"
	"slices"

	"github.com/openclaw/edge/node/internal/private"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/reserve"
)

// decodeOperations returns the operations of a batch, with nil for those that stay undecided. It returns false if the origin has limits that are
// still on their way to this node.
func (s *Service) decodeOperations(b *batch) ([]*operation, bool) {
	operations, set := make([]*operation, len(b.operations)), s.Limiter.InForce()
	for i, encoded := range b.operations {
		op, err := decodeOperation(encoded)
		switch {
		case err != nil:
		case op.Kind == private.OpRenew || resolve(set, op):
			operations[i] = op
		case b.edition > set.Set.Edition.Number:
			return nil, false
		}
	}
	return operations, true
}

// resolve finds the limits of an operation, with the plans and blocks that this node knows. It returns false if one is not in force.
func resolve(set *limit.InForce, op *operation) bool {
	for i, name := range op.names {
		a, l := &op.Asks[i], set.Find(name.limit)
		if l == nil {
			return false
		}
		a.Limit = l.For(a.Key)
		if l.Sized() {
			a.Limit = a.Limit.Clamped(limit.Size{Capacity: name.capacity, Rate: a.Limit.Rate})
		}
		a.Chain.ReachesStrict = a.IsChain()
		a.Blocked = op.Kind.Takes() && l.Blocked(a.Key) != nil
	}
	return true
}

func hasKey(op *limiter.Operation) bool { return op.Key != [12]byte{} }

// mergeShared merges what the origin has sent along: settlements, charges without a key, and ordinary buckets. Gossip would deliver the same, so
// it need not wait for the commit. An operation whose state is not kept stays undecided.
func (s *Service) mergeShared(operations []*operation) {
	for i, op := range operations {
		if op == nil || op.shared.IsEmpty() {
			continue
		}
		var err error
		op.parts, err = s.records().Merge(op.shared.Buckets, op.shared.Records)
		if err != nil {
			operations[i] = nil
		}
		s.Reservations.Review(op.parts) // it pays the ordinary parts that this node owns
	}
}

// execute carries out operations in the working copy, and returns their encoded results.
func execute(r *reserve.Reservations, operations []*operation) [][]byte {
	results := make([][]byte, len(operations))
	for i, op := range operations {
		if op != nil && op.execute(r) == nil {
			results[i] = encodeResult(&op.Operation)
		}
	}
	return results
}

func (op *operation) execute(r *reserve.Reservations) (err error) {
	var reserved reserve.Reserved
	switch kind := op.Kind; {
	case hasKey(&op.Operation):
		_, err = reserve.Keyed{R: r}.DoHere(&op.Operation, 0)
	case kind == limiter.OpTake:
		op.Allowed = r.Takes.DrawHere(op.Asks)
	case kind == limiter.OpReserve:
		reserved, _, err = r.ReserveHere(op.Group, op.Asks, op.TTL)
	case kind == private.OpRenew:
		reserved, err = r.Renew(op.ID, op.TTL, op.usageOf)
	case kind == limiter.OpCredit, kind == limiter.OpReset:
		r.Takes.GiveBackHere(op.Kind, op.Asks)
		op.Allowed = true
	case kind == limiter.OpShare:
		r.Review(op.parts)
		r.Takes.PackAsks(limiter.AppendFollowers(r.Takes, slices.Clip(op.Asks), op.Asks)) // reading the buckets puts them into the entry
		op.Allowed = true
	}
	if reserved.ID != "" {
		op.Allowed, op.ID, op.Expires = true, reserved.ID, reserved.Expires
	}
	return err
}

var errUnreported = errors.New("strict: the renewal has no usage for a limit")

// usageOf returns what a renewal reports for a limit.
func (op *operation) usageOf(l *limiter.Limit) (int64, error) {
	for i, name := range op.names {
		if l == nil || name.limit == l.Name {
			return op.Asks[i].Cost, nil
		}
	}
	return 0, errUnreported
}
