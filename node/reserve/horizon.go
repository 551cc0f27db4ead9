package reserve

import (
	"cmp"
	"sync/atomic"

	"github.com/openclaw/edge/crdt/reservations"
)

// Only a coordinator can finish the records of strict limits, so they do not expire while there is none. Each node has a horizon, which follows the
// clock while it reaches a coordinator, and forgets only records that end before it. A new coordinator adopts the latest horizon of a majority.
// Records before that have been finished. Of later ones, no member of that majority has forgotten anything, so the coordinator can finish them.

// maxGrace is the most seconds for which the horizon stays after an outage, so that the coordinator and callers can catch up.
const maxGrace = 60

// horizon is guarded by Reservations.mu. Its times are Unix seconds.
type horizon struct {
	at      atomic.Int64 // 0: this node has started without data
	checked atomic.Int64
	grace   int64    // seconds of service that are left until it moves again
	overdue []uint32 // places of records that only the horizon keeps
}

// Horizon returns the time before which this node may have forgotten records of strict limits.
func (s Strict) Horizon() int64 { return s.R.horizon.at.Load() }

// RaiseHorizon adopts the horizon of this node's last run, or of a peer whose state it has copied.
func (s Strict) RaiseHorizon(to int64) {
	s.R.mu.Lock()
	defer s.R.mu.Unlock()
	s.R.raiseHorizon(to)
}

func (r *Reservations) raiseHorizon(to int64) {
	h := &r.horizon
	if to <= h.at.Load() {
		return
	}
	h.at.Store(to)
	overdue, now := h.overdue, r.Wall().Unix()
	h.overdue = nil
	for _, at := range overdue {
		if rec := r.at(at); rec != nil && now > rec.KeptUntil() { // otherwise its place has been reused
			r.expire(rec, at)
		}
	}
}

// followClock moves the horizon, once a second. A pause of this node counts as an outage.
func (r *Reservations) followClock(now int64) {
	h := &r.horizon
	before := h.checked.Swap(now)
	if before == now {
		return
	}
	_, available := r.Takes.Coordinates()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noteLimits(r.Takes.InForce())
	h.at.Store(min(h.at.Load(), now)) // the clock may have been set back
	switch before = cmp.Or(before, h.at.Load(), now); {
	case r.caughtUp() && !r.Takes.HasStrict():
		r.raiseHorizon(now)
	case !r.caughtUp() || !available || now > before+2:
		h.grace = min(h.grace+max(0, now-before), maxGrace)
	case h.grace > 0:
		h.grace--
	default:
		r.raiseHorizon(now)
	}
}

// endsByHorizon reports whether the horizon decides when a record is forgotten.
func (r *Reservations) endsByHorizon(rec *reservations.Reservation) bool {
	if !rec.Tracked() {
		return false
	}
	l := r.Takes.Find(rec.Limit)
	return l != nil && l.Strict
}

// expire forgets a record whose time is over, unless the horizon keeps it. Caller holds mu.
func (r *Reservations) expire(rec *reservation, at uint32) {
	if !r.endsByHorizon(&rec.Reservation) || rec.KeptUntil() < r.horizon.at.Load() {
		r.remove(at)
		return
	}
	if r.horizon.overdue = append(r.horizon.overdue, at); r.places[at].rec != nil {
		r.enqueue(rec)
	}
}
