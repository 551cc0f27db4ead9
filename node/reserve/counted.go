package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limiter"
)

// A reset removes the estimates in a bucket, and a config change can set them aside. Refunding one would then give back other usage. So each
// reservation has a time (reservations.Reservation.TakenAt) to compare with the bucket's last reset and with the history of the limits.
//
// It is the start of the second in which the estimate was taken, or just after a reset or change in that second that this node knew of. So a
// reset on another node at about the same moment counts as the later one: in doubt, nothing is refunded.

// takenAt returns that time for an estimate that is about to be taken in a Unix second.
func (r *Reservations) takenAt(l *limiter.Limit, key string, now int64) int64 {
	if l == nil || l.InFlight {
		return 0
	}
	least, editedAt := now*1000, r.editedAt()
	if least-editedAt < editSpread.Milliseconds() {
		least = max(least, editedAt+1, r.Takes.Now().UnixMilli())
	}
	return r.Takes.EstimateTime(l, key, least)
}

// editSpread is for how long after a config change an estimate has its exact time. Each node notes when it applied the change itself, so an
// earlier time could precede the change on a peer.
const editSpread = 10 * time.Second

func (r *Reservations) editedAt() int64 {
	if r.EditedAt == nil {
		return 0
	}
	return r.EditedAt()
}

// isCounted tells whether a key's bucket in the window of l still holds an estimate that was taken in that window.
func (r *Reservations) isCounted(l *limiter.Limit, key string, takenAt int64) bool {
	if l.Stored(key) != key { // the key setting was edited, and the bucket is set aside
		return false
	}
	return r.Takes.ResetAt(l, key) < takenAt && !r.isSetAside(l, takenAt)
}

func (r *Reservations) isSetAside(l *limiter.Limit, takenAt int64) bool {
	return r.IsSetAside != nil && r.IsSetAside(l.Name, takenAt, l.Start())
}

// hasPartSetAside reports whether an active limit would take one of a reservation's estimates for its own, although it was taken under another
// definition. Caller holds mu.
func (r *Reservations) hasPartSetAside(rec *reservation) bool {
	if !rec.linked {
		return false
	}
	for part := r.families[rec.family()]; part != nil; part = part.sibling {
		l, at := r.Takes.Find(part.Limit), part.TakenAt()
		ended := func() bool { return l != nil && l.Window != crdt.NoWindow && at < l.Start().UnixMilli() }
		if ended() {
			l = l.Previous()
		}
		if l != nil && !part.Apart && !ended() && r.isSetAside(l, at) {
			return true
		}
	}
	return false
}
