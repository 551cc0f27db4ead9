package reserve

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/limiter"
)

// This file finds the attempts of a request with an idempotency key, and decides which of them counts.

// recordsOf returns the records of an operation, and whether they stand for all of it. After a config edit, a limit without one has joined the
// group since. Caller holds mu.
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
		return missing && (!edited || rec.made() > r.limitsChanged) ||
			op.Kind == limiter.OpReserve && !bytes.Equal(rec.ID[12:20], known[0].ID[12:20])
	})
}

// formerAsks returns the limits that have a record of an operation, but have left its group. Caller holds mu.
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

// forBucket gives each bucket its own ID if an operation has several of one limit, as with a repeated cookie. The first keeps the operation's ID.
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

// compareAttempts puts the attempt that counts last: a refund or a settled reservation, or else the latest with the highest stamp,
// whose response the caller has.
func compareAttempts(a, b *reservation) int {
	usedA, _ := a.Used()
	usedB, _ := b.Used()
	if a.Request == reservations.Credit && a.Apart != b.Apart { // a node that knew of no usage has given nothing back
		return cmp.Compare(usedA, usedB)
	}
	return cmp.Or(cmp.Compare(a.Request, b.Request), cmp.Compare(min(0, usedA), min(0, usedB)), cmp.Compare(a.stamp(), b.stamp()),
		cmp.Compare(a.made(), b.made()), bytes.Compare(a.ID[:], b.ID[:]))
}

// withStamp returns the ID of an attempt. The stamp replaces the check, because no caller sees this ID.
func withStamp(id Part, stamp uint64) Part {
	binary.BigEndian.PutUint32(id[len(family{}):], uint32(stamp))
	return id
}

// stamp returns 0 unless a leader has made an attempt. The coordinators of older releases stamp it with their term.
func (rec *reservation) stamp() uint64 {
	if rec.Request == reservations.Reserve {
		return 0
	}
	return uint64(binary.BigEndian.Uint32(rec.ID[len(family{}):]))
}

// isSameRequest returns false if a key was used again after its record had expired. The leader's refund also cancels a take that only the
// horizon has kept, because its response reports that take.
func (r *Reservations) isSameRequest(rec, last *reservation) bool {
	leaderRefunds := r.draft != nil && last.Request == reservations.Refund
	return rec.made() <= last.KeptUntil() && (leaderRefunds || last.made() <= rec.KeptUntil())
}

// voidDuplicates leaves one attempt of a request in force. Caller holds mu.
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
