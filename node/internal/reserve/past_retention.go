package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
)

// A record is late if a node first sees it after its retention has ended. If other nodes were
// running at that time, they have already applied it, and applying it again would count twice. If
// all nodes were down, its estimate is still in the bucket. Such a record gets a second lifetime,
// in which it is replicated, refunded and corrected like any other.

// lateFor is the length of a late record's second lifetime, in seconds.
const lateFor = int64(time.Hour / time.Second)

// rememberedUntil returns the last Unix second in which this node keeps a record.
func (rec *reservation) rememberedUntil() int64 { return max(rec.KeptUntil(), rec.keptUntil) }

// takesLate reports whether a late record should be merged. stored is true if it comes from a store
// or the log, and false if it comes from a peer. Caller holds mu.
func (r *Reservations) takesLate(in *reservations.Reservation, now int64, stored bool) bool {
	switch {
	case r.endsByHorizon(in):
		return in.KeptUntil() >= r.horizon.at.Load() || r.isOrdinaryEstimate(in) && r.placeOf(in.ID) != 0
	case r.placeOf(in.ID) != 0:
		return true
	case !stored: // the peer has already decided that the record counts
		return !r.mayHaveForgotten(in, now)
	case in.Request == reservations.Reserve && in.Target(now) == in.Net() && !r.isHalfFull():
		return true // another snapshot may have it from before its refund, which would be repeated
	case !r.caughtUp(): // it is not known yet whether other nodes were running
		r.setAside(in, now)
		return false
	case r.isWithdrawn(in.ID): // its settlement was withdrawn because no other node had the record
		return true
	case in.Target(now) == in.Net(): // nothing is left to apply, but nodes that start later may have to learn that
		return wasTakenOver(in)
	}
	return r.Refill.RanUntil().Unix() <= in.KeptUntil() // a node that ran past the deadline still has the record, or has not saved its refund
}

// isOrdinaryEstimate reports whether a record is an open reservation of a limit that is not strict.
// Its owner refunds it without the log. So it gets a second lifetime even if its chain leads to a
// strict quota, because the horizon waits for a missing owner only until maxAbsence.
func (r *Reservations) isOrdinaryEstimate(rec *reservations.Reservation) bool {
	l := r.Takes.Find(rec.Limit)
	_, isSettled := rec.Used()
	return l != nil && !l.Strict && !isSettled && rec.Request == reservations.Reserve
}

// wasLeftToOthers reports whether other nodes ran until the end of a record's retention while this
// one was down, and so have refunded its estimate. Only the horizon admits such a record, before
// this node knows that.
func (r *Reservations) wasLeftToOthers(rec *reservation, now int64) bool {
	isOverdue := now > rec.KeptUntil() && r.endsByHorizon(&rec.Reservation)
	return isOverdue && rec.Net() > 0 && r.isOrdinaryEstimate(&rec.Reservation) && r.Refill.RanUntil().Unix() > rec.KeptUntil()
}

// mayHaveForgotten reports whether this node may have held and forgotten a late record since it
// started, because the record's normal retention or its extension by lateFor may have ended in that
// time. The extension can begin while the node is still starting, so only half of lateFor is relied on.
func (r *Reservations) mayHaveForgotten(in *reservations.Reservation, now int64) bool {
	return r.caughtUpAt != 0 && (in.KeptUntil() >= r.caughtUpAt || now >= r.caughtUpAt+lateFor/2)
}

// wasTakenOver reports whether more than one writer has moved tokens for a record. Each start of a
// node has a new writer ID.
func wasTakenOver(in *reservations.Reservation) bool {
	runs := 0
	for _, s := range in.Account() {
		if s.P != s.N {
			runs++
		}
	}
	return runs > 1
}

// setAside holds back a stored record whose retention has ended, until this node has caught up and
// knows whether other nodes were running. Caller holds mu.
func (r *Reservations) setAside(in *reservations.Reservation, now int64) {
	owes := in.Target(now) != in.Net()
	other := r.aside[in.ID]
	switch {
	case other != nil: // stores and the journal can have several versions, in any order
		other.Join(in)
	case r.aside == nil:
		r.aside = map[Part]*reservations.Reservation{in.ID: in}
	case len(r.aside) < r.bounds.all/2, len(r.aside) < r.bounds.all && owes:
		r.aside[in.ID] = in
	case owes:
		r.Dropped.Record(dropped.ReservationNoMemory, "id", idText(in.ID), "held", len(r.aside))
	}
}

// takeAside merges the records that setAside has kept. It is called at each tick after the node has
// caught up.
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
