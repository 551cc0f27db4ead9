package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt/reservations"
)

// PurgeErased forgets the reservations that erased customers made before their erasure.
func (r *Reservations) PurgeErased() {
	for from, more := 1, true; more; from += lookedAtOnce {
		r.mu.Lock()
		for place := from; place < min(from+lookedAtOnce, len(r.places)); place++ {
			if rec := r.places[place]; rec != nil && r.isErased(&rec.Reservation) {
				r.remove(rec)
			}
		}
		more = from+lookedAtOnce < len(r.places)
		r.mu.Unlock()
	}
}

// isErased tells whether a reservation is from before its customer's erasure, and then has its segment stored again. An id tells the second only,
// so one that was made in the second of the erasure counts as before it.
func (r *Reservations) isErased(rec *reservations.Reservation) bool {
	at := r.Takes.Erasure(rec.Limit, rec.Key).At
	made, known := rec.ID.Made()
	if at == 0 || known && time.Unix(made, 0).After(at.Time()) {
		return false
	}
	r.changed.Or(1 << segmentOf(rec.ID))
	return true
}
