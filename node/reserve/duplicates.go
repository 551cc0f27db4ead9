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
	"github.com/openclaw/edge/node/limiter"
)

// Two nodes can make the same renewal, or the same reservation with an idempotency key, under different deadlines. Nobody knows which ID the
// caller has. So one attempt holds the estimate for all, and the others count as expired: they can still be settled and renewed.
// Of several settlements, the largest counts, as it does for one ID.

// Target is that of the record, which for a duplicate is past its deadline.
func (rec *reservation) Target(now int64) int64 {
	if rec.duplicate {
		now = math.MaxInt64
	}
	return rec.Reservation.Target(now)
}

// compareHolders puts the attempt that holds the estimate last: a settled one, or else the one that lasts longest.
func compareHolders(a, b *reservation) int {
	usedA, _ := a.Used()
	usedB, _ := b.Used()
	return cmp.Or(cmp.Compare(wire.Bit(b.Void), wire.Bit(a.Void)), cmp.Compare(usedA, usedB), cmp.Compare(a.ID.Deadline(), b.ID.Deadline()), bytes.Compare(a.ID[:], b.ID[:]))
}

// expireDuplicates follows a change of a reservation. Caller holds mu.
func (r *Reservations) expireDuplicates(of *reservation) {
	all := r.attempts(of.ID)
	if len(all) < 2 || of.Request != reservations.Reserve || of.isLink() {
		return
	}
	all = slices.DeleteFunc(all, func(rec *reservation) bool { // of another call, which has reused an idempotency key
		return max(rec.made()-of.made(), of.made()-rec.made()) > int64(reservations.Kept/time.Second)
	})
	holder := slices.MaxFunc(all, compareHolders)
	for _, rec := range all {
		switch _, settled := rec.Used(); {
		case rec == holder:
		case !settled && !rec.duplicate:
			rec.duplicate = true
			r.enqueue(rec)
		case settled && !rec.Void && rec.Known() && holder.Known() && r.isUpgraded():
			rec.Void = true
			r.restate(rec, r.Wall().Unix())
			r.touch(rec, false)
			r.note(rec, r.local())
		}
	}
}

// recordRequests adds a settled part to a reservation for each quota of its group that counts requests, so that its duplicates count once there too.
// Caller holds mu.
func (r *Reservations) recordRequests(op *limiter.Operation, base reservations.ID) (parts []Part) {
	now, _ := base.Made()
	for i := range op.Asks {
		if a := &op.Asks[i]; !hasPart(op.Group, a.Limit) && a.Limit.Window != crdt.NoWindow && !r.isApart(a) {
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

// countsRequests reports whether recordRequests has made a part. Its ID has no check, because no caller settles it.
func (rec *reservation) countsRequests() bool { return rec.ID == withStamp(rec.ID, 0) }
