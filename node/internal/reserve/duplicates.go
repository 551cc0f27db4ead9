package reserve

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/crdt/wire"
	"github.com/openclaw/edge/node/internal/limiter"
)

// Two nodes can make the same renewal, or the same reservation with an idempotency key, with
// different deadlines and therefore different IDs. No node knows which ID the caller has. So one
// attempt, the holder, keeps the estimate, and the others count as expired, but can still be
// settled and renewed. If several attempts are settled, the largest usage counts, as it does for
// several settlements of one ID.

// Target is like reservations.Reservation.Target, but treats a duplicate as expired.
func (rec *reservation) Target(now int64) int64 {
	if rec.duplicate {
		now = math.MaxInt64
	}
	return rec.Reservation.Target(now)
}

// compareHolders orders the attempts of a reservation so that the greatest is the holder, the one
// that keeps the estimate. Void (canceled) attempts lose. Of the others, the largest settlement
// wins, and then the latest deadline.
func compareHolders(a, b *reservation) int {
	usedA, _ := a.Used()
	usedB, _ := b.Used()
	return cmp.Or(
		cmp.Compare(wire.Bit(b.Void), wire.Bit(a.Void)),
		cmp.Compare(usedA, usedB),
		cmp.Compare(a.ID.Deadline(), b.ID.Deadline()),
		bytes.Compare(a.ID[:], b.ID[:]),
	)
}

// expireDuplicates chooses which attempt of a changed reservation keeps the estimate. It marks the
// other attempts as duplicates, which count as expired. If they are settled, it marks them as void,
// so that their usage is undone. Caller holds mu.
func (r *Reservations) expireDuplicates(of *reservation) {
	all := r.attempts(of.ID)
	if len(all) < 2 || of.Request != reservations.Reserve || of.isLink() {
		return
	}
	all = slices.DeleteFunc(all, func(rec *reservation) bool { // leave out other calls that have reused the idempotency key
		return max(rec.made()-of.made(), of.made()-rec.made()) > int64(reservations.Kept/time.Second)
	})
	holder := slices.MaxFunc(all, compareHolders)
	for _, rec := range all {
		_, settled := rec.Used()
		canVoid := !rec.Void && rec.Known() && holder.Known()
		switch {
		case rec == holder:
		case !settled && !rec.duplicate:
			rec.duplicate = true
			r.enqueue(rec)
		case settled && canVoid:
			rec.Void = true
			r.restate(rec, r.Wall().Unix())
			r.touch(rec, false)
			r.note(rec, r.local())
		}
	}
}

// recordRequests adds an already settled record to a reservation for each quota of its group that
// counts requests. Such quotas normally have no record. With one, a reservation that a retry has
// made twice counts only once in those quotas too. Caller holds mu.
func (r *Reservations) recordRequests(op *limiter.Operation, base reservations.ID) (parts []Part) {
	now, _ := base.Made()
	for i := range op.Asks {
		a := &op.Asks[i]
		if !hasPart(op.Group, a.Limit) && a.Limit.Window != crdt.NoWindow && !r.isApart(a) {
			rec := r.getOrCreate(withStamp(xorLimit(base, a.Limit.Name), 0), reservations.Reserve, now)
			if r.isUnpaidTake(a) {
				r.recordUnpaid(rec, a, r.sourceOf(a.Limit, a.Key, now))
			} else {
				r.record(rec, a, r.sourceOf(a.Limit, a.Key, now), a.Cost)
			}
			r.expireDuplicates(rec)
			parts = append(parts, rec.ID)
		}
	}
	return parts
}

// countsRequests reports whether a part was created by recordRequests. The ID of such a part has a
// checksum of 0, because no caller settles it.
func (rec *reservation) countsRequests() bool { return rec.ID == withStamp(rec.ID, 0) }
