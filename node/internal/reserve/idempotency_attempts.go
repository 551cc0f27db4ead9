package reserve

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
)

// A request with an idempotency key can be executed more than once, for example on two nodes. This
// file finds the records of those attempts, and decides which of them counts.

// recordsOf returns the records of an operation's earlier attempt, and whether they cover the whole
// operation. If the config was edited after that attempt, a limit without a record is assumed to
// have joined the group since, and does not count as missing. Caller holds mu.
func (r *Reservations) recordsOf(op *limiter.Operation) (known []*reservation, complete bool) {
	missing := false
	for i := range op.Asks {
		if a := &op.Asks[i]; op.Kind != limiter.OpReserve || hasPart(op.Group, a.Limit) {
			if rec := r.recordOf(op, a); rec != nil {
				known = append(known, rec)
			} else {
				missing = true
			}
		}
	}
	edited := r.limitsBefore != nil
	if len(known) == 0 && edited {
		for _, a := range r.formerAsks(op) {
			known = append(known, r.recordOf(op, &a))
		}
	}
	return known, len(known) > 0 && !slices.ContainsFunc(known, func(rec *reservation) bool {
		precedesEdit := edited && rec.made() <= r.limitsChanged
		isOtherAttempt := op.Kind == limiter.OpReserve && !bytes.Equal(rec.ID[12:20], known[0].ID[12:20]) // the IDs have different times
		return missing && !precedesEdit || isOtherAttempt
	})
}

// formerAsks returns the limits that have a record of an operation, but have left its group. Caller
// holds mu.
func (r *Reservations) formerAsks(op *limiter.Operation) (asks []limiter.Ask) {
	if op.Group == "" || r.Wall().Sub(time.Unix(r.limitsChanged, 0)) > MaxTTL+reservations.Kept {
		return nil
	}
	set := r.Takes.InForce()
	for i := range set.Set.Limits {
		var a limiter.Ask
		a.Limit = set.Find(set.Set.Limits[i].Name)
		if a.Limit == nil || slices.ContainsFunc(op.Asks, func(member limiter.Ask) bool { return member.Limit.Name == a.Limit.Name }) {
			continue
		}
		if rec := r.recordOf(op, &a); rec != nil && (op.Kind != limiter.OpReserve || !rec.countsRequests()) {
			a.Key = rec.Key
			asks = append(asks, a)
		}
	}
	return asks
}

// recordOf returns the attempt that counts for one limit of an operation, or nil. Caller holds mu.
func (r *Reservations) recordOf(op *limiter.Operation, a *limiter.Ask) *reservation {
	id := forBucket(reservations.NewID(markSlot(op.Key, op.Group, op.Asks), 0, 0), op, a)
	if op.Group != "" {
		id = xorLimit(id, a.Limit.Name)
	}
	if all := slices.DeleteFunc(r.attempts(id), func(rec *reservation) bool { return !rec.Known() }); len(all) > 0 {
		return slices.MaxFunc(all, compareAttempts)
	}
	return nil
}

// forBucket gives each bucket its own record ID if an operation uses several buckets of one limit,
// as when a request repeats the cookie that is the limit's key. The first bucket keeps the
// operation's ID.
func forBucket(id reservations.ID, op *limiter.Operation, a *limiter.Ask) reservations.ID {
	earlier := 0
	for i := range op.Asks {
		if other := &op.Asks[i]; other.Limit.Name == a.Limit.Name {
			if other.Key == a.Key {
				break
			}
			earlier++
		}
	}
	if earlier == 0 {
		return id
	}
	return xorLimit(id, "bucket "+strconv.Itoa(earlier)) // no limit has such a name
}

// compareAttempts orders the attempts of a request so that the one that counts is the greatest. A
// refund or a settled reservation wins, then an attempt by the leader (see the stamp method), and
// then the latest attempt, because the caller has received that one's response.
func compareAttempts(a, b *reservation) int {
	usedA, _ := a.Used()
	usedB, _ := b.Used()
	// A credit on a node that knew of no usage has given nothing back, so the other credit counts.
	if a.Request == reservations.Credit && a.Apart != b.Apart {
		return cmp.Compare(usedA, usedB)
	}
	return cmp.Or(cmp.Compare(a.Request, b.Request), cmp.Compare(min(0, usedA), min(0, usedB)), cmp.Compare(a.stamp(), b.stamp()),
		cmp.Compare(a.made(), b.made()), bytes.Compare(a.ID[:], b.ID[:]))
}

// withStamp returns id with its checksum replaced by stamp. The IDs of attempts need no checksum,
// because no caller sees them.
func withStamp(id Part, stamp uint64) Part {
	binary.BigEndian.PutUint32(id[len(family{}):], uint32(stamp))
	return id
}

// stamp returns the rank that the ID of an attempt holds instead of a checksum. It is leaderStamp
// if the leader has made the attempt, math.MaxUint32 for a refund, and otherwise 0. A stored
// record from before the Raft log may have its election term instead.
func (rec *reservation) stamp() uint64 {
	if rec.Request == reservations.Reserve {
		return 0
	}
	return uint64(binary.BigEndian.Uint32(rec.ID[len(family{}):]))
}

// isSameRequest reports whether two records are attempts of one request, rather than of a later
// request that has reused the idempotency key after the first record expired. There is one
// exception. The record of a strict take can be kept past its expiry (see horizon.go), and the
// leader's response to a refund then reports that take, so the refund has to cancel it.
func (r *Reservations) isSameRequest(rec, last *reservation) bool {
	leaderRefunds := r.draft != nil && last.Request == reservations.Refund
	return rec.made() <= last.KeptUntil() && (leaderRefunds || last.made() <= rec.KeptUntil())
}

// voidDuplicates marks all attempts of a request as void, so that they are undone, except for the
// one that counts. Caller holds mu.
func (r *Reservations) voidDuplicates(of *reservation) {
	if of.Request == reservations.Reserve || of.isLink() {
		return
	}
	all := r.attempts(of.ID)
	last := slices.MaxFunc(all, compareAttempts)
	for _, rec := range all {
		if rec != last && !rec.Void && rec.Request != reservations.Reserve && r.isSameRequest(rec, last) {
			rec.Void = true
			r.touch(rec, false)
			r.note(rec, r.local())
		}
	}
	if len(all) > 1 || of.Void || of.Request == reservations.Credit || of.Request == reservations.QuotaReset {
		r.watchSurplus(bucketName{of.Limit, of.Key})
	}
}
