package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/counter"
	"github.com/openclaw/edge/node/limiter"
)

// A reset removes the estimates in a bucket, and a config change can set them aside. Refunding one would then give back other usage. So each
// reservation records a source: the counter that holds its estimate, and a time to compare with the bucket's last reset. The reservations of
// older nodes have no counter. For those, and on those nodes, the time is also compared with the node's own history of the limits.
//
// The time is the start of the second in which the estimate was taken, or just after a reset or change in that second that this node knew of. So a
// reset on another node at about the same moment counts as the later one: in doubt, nothing is refunded.

// source says where and when an estimate was taken.
type source struct {
	counter uint32 // see counterOf; 0: unknown
	takenAt int64  // see reservations.Reservation.TakenAt
}

func (rec *reservation) source() source { return source{rec.Counter(), rec.TakenAt()} }

// counterOf returns the stored form of the counter that a limit counts in.
func counterOf(l *limiter.Limit) uint32 { return counter.Of(&l.Definition, l.Start()).Code() }

// refillClock returns the refill clock of the token bucket that an estimate was taken from, or false if it was not taken from one.
func (s source) refillClock() (crdt.Policy, bool) {
	id := counter.FromCode(s.counter)
	return id.Clock, id.Kind == counter.TokenBucket
}

// sourceOf returns the source of an estimate that is about to be taken in a Unix second. l may be nil.
func (r *Reservations) sourceOf(l *limiter.Limit, key string, now int64) source {
	s := source{takenAt: r.takenAt(l, key, now)}
	if l != nil && (l.Window == crdt.NoWindow || now < l.End().Unix()) { // otherwise the take may find the next window's bucket
		s.counter = counterOf(l)
	}
	return s
}

// takenAt returns the time for an estimate that is about to be taken in a Unix second.
func (r *Reservations) takenAt(l *limiter.Limit, key string, now int64) int64 {
	if l == nil || l.InFlight {
		return 0
	}
	least, editedAt := now*1000, r.editedAt()
	if l.Sliding > 0 || least-editedAt < editSpread.Milliseconds() { // a sliding window finds the take by this time
		least = max(least, editedAt+1, limiter.TimeOfTake(r.Takes, l).UnixMilli())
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

// isInWindow tells whether an estimate that was made in a Unix second is from the time of l's window, or from a window whose usage that has taken
// over. l has the key's top-ups, with which it takes over any window that started in the same minute.
func (r *Reservations) isInWindow(l *limiter.Limit, made int64, s source) bool {
	if l.Window != crdt.NoWindow && r.TookOver != nil && s.takenAt <= r.editedAt() {
		if merged, sibling := r.TookOver(l.Name, s.takenAt, l.Start()); sibling {
			return merged || l.ToppedUp() > 0
		}
	}
	return made >= l.Start().Unix() && (l.IsPresent() || made < l.End().Unix())
}

// isCounted tells whether a key's bucket in the window of l still holds an estimate that was taken in that window.
func (r *Reservations) isCounted(l *limiter.Limit, key string, s source) bool {
	if l.Stored(key) != key { // the key setting was edited, and the bucket is set aside
		return false
	}
	return r.Takes.ResetAt(l, key) < s.takenAt && !r.isSetAside(l, s)
}

// isSetAside tells whether an estimate from the time of l's window was taken from other buckets than those of l.
func (r *Reservations) isSetAside(l *limiter.Limit, s source) bool {
	if s.counter != 0 {
		return s.counter != counterOf(l)
	}
	return r.IsSetAside != nil && r.IsSetAside(l.Name, s.takenAt, l.Start())
}

// windowOf returns the first generation of the window that holds an estimate, or 0 if it is not a quota's.
func (r *Reservations) windowOf(rec *reservation) uint32 {
	s := rec.source()
	if s.counter == 0 && r.WindowAt != nil {
		return r.WindowAt(rec.Limit, s.takenAt)
	}
	return counter.FromCode(s.counter).Window
}
