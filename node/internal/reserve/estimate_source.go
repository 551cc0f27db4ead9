package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/settings/counter"
)

// An estimate is the tokens that a reservation takes in advance. A reset removes the estimates in a
// bucket, and a config change can set the bucket aside, which keeps it only for a revert. Refunding
// such an estimate would give back other usage. So each reservation records a source: the counter
// (the window or refill clock) that holds its estimate, and a time to compare with the bucket's
// last reset. A stored reservation in an early form has no counter. Its time is also compared with
// the node's own history of the limits.
//
// The time is the start of the second in which the estimate was taken. If this node knew of a reset
// or config change in that second, the time is just after that event. So a reset on another node at
// about the same moment counts as later than the estimate, and in case of doubt nothing is refunded.

// source says where and when an estimate was taken.
type source struct {
	counter uint32 // see counterOf; 0: unknown
	takenAt int64  // see reservations.Reservation.TakenAt

	overflow bool // an overflow bucket has paid
}

func (rec *reservation) source() source {
	return source{rec.Counter(), rec.TakenAt(), rec.inOverflow()}
}

// drawnBy returns s, updated after the take with whether an overflow bucket has paid for the ask's
// limit (in a spending chain, the first quota).
func (s source) drawnBy(a *limiter.Ask) source {
	s.overflow = a.Chain.Overflow[0]
	return s
}

// counterOf returns a code for what a limit counts in: the current window of a quota, or the refill
// clock of a token bucket.
func counterOf(l *limiter.Limit) uint32 { return counter.Of(&l.Definition, l.Start()).Code() }

// refillClock returns the refill clock of the token bucket that an estimate was taken from, or
// false if it was not taken from one.
func (s source) refillClock() (crdt.Policy, bool) {
	id := counter.FromCode(s.counter)
	return id.Clock, id.Kind == counter.TokenBucket
}

// sourceOf returns the source of an estimate that is about to be taken at now, in Unix seconds. l
// may be nil.
func (r *Reservations) sourceOf(l *limiter.Limit, key string, now int64) source {
	s := source{takenAt: r.takenAt(l, key, now)}
	if l != nil && (l.Window == crdt.NoWindow || now < l.End().Unix()) { // otherwise the take may find the next window's bucket
		s.counter = counterOf(l)
	}
	return s
}

// takenAt returns source.takenAt, in Unix milliseconds, for an estimate that is about to be taken
// at now, in Unix seconds.
func (r *Reservations) takenAt(l *limiter.Limit, key string, now int64) int64 {
	if l == nil || l.InFlight {
		return 0
	}
	least := now * 1000
	editedAt := r.editedAt()
	if l.Sliding > 0 || least-editedAt < editSpread.Milliseconds() { // a sliding window needs the exact time to find the take for a refund
		least = max(least, editedAt+1, r.Takes.TimeOfTake(l).UnixMilli())
	}
	return r.Takes.EstimateTime(l, key, least)
}

// editSpread is the period after a config change in which estimates record their exact time instead
// of the start of the second. Each node records when it applied the change itself, so on a peer,
// the start of the second could appear to precede the change.
const editSpread = 10 * time.Second

func (r *Reservations) editedAt() int64 {
	if r.EditedAt == nil {
		return 0
	}
	return r.EditedAt()
}

// windowOf identifies the quota window that holds an estimate, by the first bucket generation of
// that window. It returns 0 if the estimate was not taken from a quota.
func (r *Reservations) windowOf(rec *reservation) uint32 {
	s := rec.source()
	if s.counter == 0 && r.WindowAt != nil {
		return r.WindowAt(rec.Limit, s.takenAt)
	}
	return counter.FromCode(s.counter).Window
}
