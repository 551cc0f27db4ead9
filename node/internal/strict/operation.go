package strict

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/strict/codec"
)

// Operations and their results are encoded as follows.
//
//	operation  kind, group, ttl, [limit, key, cost, capacity, flags …], effects, hash of the idempotency key or ID to renew
//	           a credit for past takes of sliding windows ends with takeTimes, and then the time of each ask's take
//	result     flags, id, expires, [flags, cost, level, retry, reset, locked …], repeat unless 0, chains

// operation is a limiter.Operation as the leader receives it.
type operation struct {
	limiter.Operation
	names  []askName       // the limit of each ask, until resolve has looked it up
	shared reserve.Effects // state that the sender has attached; see mergeShared
	parts  []reserve.Part  // IDs of the records in shared, set by mergeShared
}

// askName identifies the limit of an ask on the wire.
type askName struct {
	limit    string
	capacity crdt.Milli // supplied by the caller, for a limit that callers size; otherwise 0
}

func (s *Service) encodeOperation(op *limiter.Operation) []byte {
	w := make(codec.Writer, 0, 64).Uint(uint64(op.Kind)).String(op.Group).Uint(uint64(op.TTL), uint64(len(op.Asks)))
	for i := range op.Asks {
		a := &op.Asks[i]
		capacity := uint64(0)
		if a.Limit.Sized() {
			capacity = uint64(a.Limit.Capacity)
		}
		w = w.String(a.Limit.Name).String(a.Key).Uint(uint64(a.Cost), capacity).Flags(&a.Exempt, &a.TooLarge, &a.Report)
	}
	var shared reserve.Effects
	switch op.Kind {
	case limiter.OpShare:
		shared.Buckets, shared.Records = s.Reservations.PackLogged(op.Asks, op.Reservations)
	case limiter.OpRenew:
		shared.Buckets, shared.Records = s.Reservations.PackLogged(nil, op.Reservations)
		return appendEffects(w, shared).String(op.ID)
	default:
		shared.Buckets = s.packOrdinaryQuotas(op.Asks)
	}
	w = appendEffects(w, shared)
	if hasKey(op) {
		w = w.Bytes(op.Key[:])
	} else if slices.ContainsFunc(op.Asks, func(a limiter.Ask) bool { return a.TakenAt != 0 }) {
		w = w.Uint(takeTimes)
		for i := range op.Asks {
			w = w.Int(op.Asks[i].TakenAt)
		}
	}
	return w
}

// takeTimes is a tag in an encoded operation, which says that the TakenAt time of each ask follows.
// An operation with an idempotency key has the length of the key's hash in the same position, so
// the tag must differ from that length.
const takeTimes = 1

// encodeShare returns an operation that only merges buckets and records.
func encodeShare(e reserve.Effects) []byte {
	return appendEffects(codec.Writer{}.Uint(uint64(limiter.OpShare)).String("").Uint(0, 0), e)
}

func decodeOperation(b []byte) (*operation, error) {
	r := codec.NewReader(b)
	op := new(operation)
	op.Kind = limiter.OpKind(r.UpTo(uint64(limiter.OpRenew)))
	op.Group = string(r.Bytes())
	op.TTL = time.Duration(r.UpTo(uint64(reserve.MaxTTL)))
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		name := askName{limit: string(r.Bytes())}
		a := limiter.Ask{Key: string(r.Bytes())}
		a.Cost = int64(r.UpTo(uint64(crdt.MaxUsed) + 1))
		name.capacity = crdt.Milli(r.UpTo(uint64(crdt.MaxCapacity)))
		r.Flags(&a.Exempt, &a.TooLarge, &a.Report)
		if len(a.Key) > crdt.MaxKey {
			r.Fail()
		}
		op.names = append(op.names, name)
		op.Asks = append(op.Asks, a)
	}
	op.shared = readEffects(r)
	rest := r.Rest()
	switch {
	case op.Kind == limiter.OpRenew:
		op.ID = string(r.Bytes())
	case op.Kind == limiter.OpShare || len(op.Asks) == 0:
	case len(rest) > 0 && int(rest[0]) == len(op.Key):
		copy(op.Key[:], r.Bytes())
	case len(rest) > 0 && rest[0] == takeTimes:
		r.Uint()
		for i := range op.Asks {
			op.Asks[i].TakenAt = r.Int()
		}
	}
	return op, r.Err()
}

func resultFlags(d *limiter.Decision) [8]*bool {
	return [...]*bool{&d.Allowed, &d.Backup, &d.Shared, &d.Untaken, &d.Blocked, &d.Exempt, &d.TooLarge, &d.Undecided}
}

func encodeResult(op *limiter.Operation) []byte {
	w := make(codec.Writer, 0, 32).Flags(&op.Allowed).String(op.ID)
	if op.ID != "" {
		w = w.Int(op.Expires.Unix())
	}
	for i := range op.Asks {
		d := &op.Asks[i].Decision
		flags := resultFlags(d)
		w = w.Flags(flags[:]...).Int(d.Cost).Int(int64(d.Level)).Int(int64(d.RetryAfter)).Int(int64(d.ResetAfter)).Int(int64(d.LockedFor))
	}
	if hasChain(op.Asks) || hasFormerShares(op.Asks) {
		return appendChains(w.Uint(uint64(op.Repeat)), op.Asks)
	}
	if op.Repeat != limiter.First {
		w = w.Uint(uint64(op.Repeat))
	}
	return w
}

// decodeResult stores an encoded result in op. It returns false if the result is empty, which means
// undecided, or malformed.
func decodeResult(b []byte, op *limiter.Operation) bool {
	if len(b) == 0 {
		return false
	}
	r := codec.NewReader(b)
	r.Flags(&op.Allowed)
	op.ID = string(r.Bytes())
	if op.ID != "" {
		op.Expires = time.Unix(r.Int(), 0).UTC()
	}
	for i := range op.Asks {
		d := &op.Asks[i].Decision
		flags := resultFlags(d)
		r.Flags(flags[:]...)
		d.Cost = r.Int()
		d.Level = crdt.Milli(r.Int())
		d.RetryAfter = time.Duration(r.Int())
		d.ResetAfter = time.Duration(r.Int())
		d.LockedFor = time.Duration(r.Int())
	}
	if (hasKey(op) || hasChain(op.Asks)) && r.Len() > 0 {
		op.Repeat = limiter.Repeat(r.UpTo(uint64(limiter.Ended)))
	}
	if (hasKey(op) || hasChain(op.Asks)) && r.Len() > 0 {
		readChains(r, op.Asks)
	}
	return r.Err() == nil
}
