package reserve

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt/reservations"
)

// Two nodes can make the same renewal, or the same reservation with an idempotency key, under different deadlines. Nobody knows which ID the
// caller has. So one attempt holds the estimate for all, and the others count as expired: they can still be settled and renewed.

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
	return cmp.Or(cmp.Compare(usedA, usedB), cmp.Compare(a.ID.Deadline(), b.ID.Deadline()), bytes.Compare(a.ID[:], b.ID[:]))
}

// expireDuplicates follows a change of a reservation. Caller holds mu.
func (r *Reservations) expireDuplicates(of *reservation) {
	all := r.attempts(of.ID)
	if len(all) < 2 || of.Request != reservations.Reserve {
		return
	}
	all = slices.DeleteFunc(all, func(rec *reservation) bool { // of another call, which has reused an idempotency key
		return max(rec.made()-of.made(), of.made()-rec.made()) > int64(reservations.Kept/time.Second)
	})
	holder := slices.MaxFunc(all, compareHolders)
	for _, rec := range all {
		if _, settled := rec.Used(); !settled && rec != holder && !rec.duplicate {
			rec.duplicate = true
			r.enqueue(rec)
		}
	}
}
