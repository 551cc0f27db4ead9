package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/dropped"
)

// A record is late if a node first sees it after the time at which it would have been forgotten. If other nodes were running then, they have
// finished it, and applying it again would count twice. If all nodes were down, its estimate is still in the bucket. Such a record gets a second
// lifetime, in which it is replicated, refunded and corrected like any other.

// lateFor is the length of that lifetime.
const lateFor = int64(time.Hour / time.Second)

// rememberedUntil returns the last Unix second in which this node keeps a record.
func (rec *reservation) rememberedUntil() int64 { return max(rec.KeptUntil(), rec.keptUntil) }

// takesLate reports whether a late record is merged. Caller holds mu.
func (r *Reservations) takesLate(in *reservations.Reservation, now int64, stored bool) bool {
	switch {
	case r.endsByHorizon(in):
		return in.KeptUntil() >= r.horizon.at.Load()
	case r.placeOf(in.ID) != 0:
		return true
	case !stored: // the peer has decided that it counts
		return !r.mayHaveForgotten(in, now)
	case !r.caughtUp(): // it is not known yet whether other nodes were running
		r.setAside(in, now)
		return false
	case r.isWithdrawn(in.ID): // the other nodes never had it
		return true
	case in.Target(now) == in.Net(): // nodes that start later must learn that it was applied
		return wasTakenOver(in)
	}
	return r.Refill.RanUntil().Unix() <= in.ID.Deadline()
}

// mayHaveForgotten reports whether one of a late record's lifetimes can have ended during this run. The second one can begin while the node
// is still starting, hence the margin.
func (r *Reservations) mayHaveForgotten(in *reservations.Reservation, now int64) bool {
	return r.caughtUpAt != 0 && (in.KeptUntil() >= r.caughtUpAt || now >= r.caughtUpAt+lateFor/2)
}

// wasTakenOver reports whether more than one run has moved tokens for a record.
func wasTakenOver(in *reservations.Reservation) bool {
	runs := 0
	for _, s := range in.Account() {
		if s.P != s.N {
			runs++
		}
	}
	return runs > 1
}

// setAside keeps a late record from a store until this node has caught up. Caller holds mu.
func (r *Reservations) setAside(in *reservations.Reservation, now int64) {
	owes := in.Target(now) != in.Net()
	switch other := r.aside[in.ID]; { // stores and the journal can have several versions, in any order
	case other != nil:
		other.Join(in)
	case r.aside == nil:
		r.aside = map[Part]*reservations.Reservation{in.ID: in}
	case len(r.aside) < r.bounds.all/2, len(r.aside) < r.bounds.all && owes:
		r.aside[in.ID] = in
	case owes:
		r.Dropped.Record(dropped.ReservationNoMemory, "id", idText(in.ID), "held", len(r.aside))
	}
}

// takeAside merges what was set aside. It is called with each tick after the node has caught up.
func (r *Reservations) takeAside() {
	now := r.Wall().Unix()
	r.mu.Lock()
	aside := r.aside
	r.aside = nil
	if r.caughtUpAt == 0 {
		r.caughtUpAt = now
	}
	r.mu.Unlock()
	for _, in := range aside {
		r.join(in, now, true, func(uint32) {})
	}
}
