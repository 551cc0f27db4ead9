package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
)

// erasureAhead is by how many seconds the time of an erasure may lie in the future.
const erasureAhead = 2

// PurgeErased forgets the reservations that erased customers made before their erasure.
func (r *Reservations) PurgeErased() {
	for from, more := 1, true; more; from += lookedAtOnce {
		r.mu.Lock()
		r.erased = r.Wall().Unix() + erasureAhead
		for place := from; place < min(from+lookedAtOnce, len(r.places)); place++ {
			if rec := r.at(uint32(place)); rec != nil && (r.isErased(&rec.Reservation) || r.isErasedAsMade(rec)) {
				r.remove(rec.place)
			}
		}
		more = from+lookedAtOnce < len(r.places)
		r.mu.Unlock()
	}
}

// isErased tells whether a reservation is from before its customer's erasure, and then has its segment stored again. An id tells the second only,
// so one that was made in the second of the erasure counts as before it.
func (r *Reservations) isErased(rec *reservations.Reservation) bool {
	return r.isErasedAt(rec, r.Takes.Erasure(rec.Limit, rec.Key).At)
}

// isErasedAsMade is isErased under the key names that the limit had when the reservation was made, if this node knows them.
func (r *Reservations) isErasedAsMade(rec *reservation) bool {
	return rec.fresh && rec.limit != nil && r.isErasedAt(&rec.Reservation, rec.limit.Erasure(rec.Key).At)
}

// isErasedAt is isErased for the time of an erasure, which is 0 if there was none.
func (r *Reservations) isErasedAt(rec *reservations.Reservation, at crdt.Stamp) bool {
	made, known := rec.ID.Made()
	if at == 0 || known && time.Unix(made, 0).After(at.Time()) {
		return false
	}
	r.resave(rec)
	return true
}

// mayHaveLostParts tells whether an erasure explains that parts of a reservation are missing, given one that is here. A renewal in a new window
// counts as made after the erasure. Then it takes a moment until a part can no longer be on its way. Caller holds mu.
func (r *Reservations) mayHaveLostParts(rec *reservation) bool {
	return r.erased > 0 && (rec.made() <= r.erased || rec.AppliedBy(r.Writer) || r.local()-rec.linkedAt >= int64(r.Quiet))
}
