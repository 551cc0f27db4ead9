package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
)

// erasureAhead is the number of seconds by which the time of an erasure may be ahead of this node's
// clock.
const erasureAhead = 2

// PurgeErased forgets the reservations that erased customers made before their erasure.
func (r *Reservations) PurgeErased() {
	for from, more := 1, true; more; from += lookedAtOnce {
		r.mu.Lock()
		r.erased = r.Wall().Unix() + erasureAhead
		for place := from; place < min(from+lookedAtOnce, len(r.places)); place++ {
			rec := r.at(uint32(place))
			if rec != nil && (r.isErased(&rec.Reservation) || r.isErasedAsMade(rec)) {
				r.remove(rec.place)
			}
		}
		more = from+lookedAtOnce < len(r.places)
		r.mu.Unlock()
	}
	r.rewriteSegments() // they may also have records that were forgotten before the erasure
}

// isErased reports whether a reservation was made before its customer's erasure. An ID has a
// resolution of one second, so a reservation from the second of the erasure counts as made before it.
func (r *Reservations) isErased(rec *reservations.Reservation) bool {
	return isErasedAt(rec, r.Takes.Erasure(rec.Limit, rec.Key).At)
}

// isErasedAsMade is like isErased, but uses the key names that the limit had when the reservation
// was made. It returns false if this node does not know them.
func (r *Reservations) isErasedAsMade(rec *reservation) bool {
	return rec.fresh && rec.limit != nil && isErasedAt(&rec.Reservation, rec.limit.Erasure(rec.Key).At)
}

// isErasedAt is like isErased, given the time of the erasure, or 0 if there was none.
func isErasedAt(rec *reservations.Reservation, at crdt.Stamp) bool {
	made, known := rec.ID.Made()
	return at != 0 && (!known || !time.Unix(made, 0).After(at.Time()))
}

// mayHaveLostParts reports whether an erasure can explain why parts of a reservation are missing.
// rec is a part that this node has. The result is true if rec was made before the latest erasure. A
// renewal in a new window gets a later creation time, so the result is also true if this node made
// rec, or has had it for Config.Quiet, after which the missing parts can no longer be in transit.
// Caller holds mu.
func (r *Reservations) mayHaveLostParts(rec *reservation) bool {
	return r.erased > 0 && (rec.made() <= r.erased || rec.AppliedBy(r.Writer) || r.local()-rec.linkedAt >= int64(r.Quiet))
}
