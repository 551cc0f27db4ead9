package strict

import (
	"errors"
	"slices"

	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
)

// decodeOperations returns the operations of a batch. An operation that is malformed or names an
// unknown limit is nil, and stays undecided. If a limit is unknown and the sender has a newer
// config than this node, it returns false, so that the batch waits for that config.
func (s *Service) decodeOperations(b *batch) ([]*operation, bool) {
	set := s.Limiter.InForce()
	operations := make([]*operation, len(b.operations))
	for i, encoded := range b.operations {
		op, err := decodeOperation(encoded)
		switch {
		case err != nil:
		case op.Kind == limiter.OpRenew || resolve(set, op):
			operations[i] = op
		case b.edition > set.Set.Edition.Number:
			return nil, false
		}
	}
	return operations, true
}

// resolve looks up the limits of an operation by name, and applies the plans and blocks that this
// node knows. It returns false if one of the limits is not among the active ones.
func resolve(set *limit.InForce, op *operation) bool {
	for i, name := range op.names {
		l := set.Find(name.limit)
		if l == nil {
			return false
		}
		a := &op.Asks[i]
		a.Limit = l.For(a.Key)
		if l.Sized() {
			a.Limit = a.Limit.Clamped(limit.Size{Capacity: name.capacity, Rate: a.Limit.Rate})
		}
		a.Chain.ReachesStrict = a.IsChain()
		a.Blocked = op.Kind.Takes() && l.Blocked(a.Key) != nil
	}
	return true
}

// hasKey reports whether an operation has an idempotency key.
func hasKey(op *limiter.Operation) bool { return op.Key != [12]byte{} }

// mergeShared merges the state that the sender has attached to operations: settlements, charges
// without an idempotency key, and the buckets of ordinary limits. Gossip would deliver the same
// state, so it goes straight into the node's own tables, without waiting for the commit. An
// operation whose state cannot be stored is set to nil, and stays undecided.
func (s *Service) mergeShared(operations []*operation) {
	for i, op := range operations {
		if op == nil || op.shared.IsEmpty() {
			continue
		}
		var err error
		op.parts, err = s.Reservations.MergeLogged(op.shared.Buckets, op.shared.Records)
		if err != nil {
			operations[i] = nil
		}
		s.Reservations.Review(op.parts) // applies the settlements of ordinary limits whose reservations this node owns
	}
}

// execute runs operations in the working copy r, and returns their encoded results. The result of a
// nil or failed operation is nil.
func execute(r *reserve.Reservations, operations []*operation) [][]byte {
	results := make([][]byte, len(operations))
	for i, op := range operations {
		if op != nil && op.execute(r) == nil {
			results[i] = encodeResult(&op.Operation)
		}
	}
	return results
}

// execute runs one operation in the working copy r, and stores the result in op.
func (op *operation) execute(r *reserve.Reservations) (err error) {
	var reserved reserve.Reserved
	kind := op.Kind
	switch {
	case hasKey(&op.Operation):
		_, err = reserve.Keyed{R: r}.DoHere(&op.Operation, 0)
	case kind == limiter.OpTake:
		op.Allowed = r.Takes.DrawHere(op.Asks)
	case kind == limiter.OpReserve:
		reserved, _, err = r.ReserveHere(op.Group, op.Asks, op.TTL)
	case kind == limiter.OpRenew:
		reserved, err = r.Renew(op.ID, op.TTL, op.usageOf)
	case kind == limiter.OpCredit, kind == limiter.OpReset:
		r.Takes.GiveBackHere(op.Kind, op.Asks)
		op.Allowed = true
	case kind == limiter.OpShare:
		r.Review(op.parts)
		// Only for the side effect: every bucket that is read goes into the log entry.
		r.Takes.PackAsks(r.Takes.AppendFollowers(slices.Clip(op.Asks), op.Asks))
		op.Allowed = true
	}
	if reserved.ID != "" {
		op.Allowed = true
		op.ID = reserved.ID
		op.Expires = reserved.Expires
	}
	return err
}

var errUnreported = errors.New("strict: the renewal has no usage for a limit")

// usageOf returns the usage that a renewal reports for a limit, in tokens. If l is nil, it returns
// that of the first limit.
func (op *operation) usageOf(l *limiter.Limit) (int64, error) {
	for i, name := range op.names {
		if l == nil || name.limit == l.Name {
			return op.Asks[i].Cost, nil
		}
	}
	return 0, errUnreported
}
