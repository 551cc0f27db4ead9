package limiter

import (
	"cmp"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/limit"
)

// mayWait tells whether somebody may have to wait: this request, or the next one like it.
func (d *Decision) mayWait() bool {
	return d.Level < d.want() || d.Limit.Quota().Window != crdt.NoWindow
}

// waitFor tells an answer how long to wait. It divides, for which no lock need be held.
func (n *Limiter) waitFor(d *Decision, key string) {
	n.waitsOf(d, key)
	if d.Limit.Expires() && !d.Allowed && !d.Shared && !d.Blocked && !d.TooLarge && !d.Undecided {
		n.waitPastOverride(d, key)
	}
	if !d.Allowed && !d.Shared && !d.Blocked && !d.TooLarge && !d.Undecided && !d.Limit.InFlight && d.want() <= d.Limit.Effective() && n.freedBy != nil {
		n.untilSettled(d, key)
	}
}

// Waits sets RetryAfter and ResetAfter from the level, by the refill rate or the window. For a sliding window, they are upper bounds.
func (n *Limiter) Waits(d *Decision) {
	switch l := d.Limit; {
	case d.Blocked || d.want() > l.Effective() && (!d.Allowed || l.Window == crdt.NoWindow):
		d.ResetAfter = api.Never
	case d.Undecided:
		d.ResetAfter, d.RetryAfter = time.Second, time.Second
		return
	case l.InFlight:
		d.ResetAfter = 0
		if d.Level < crdt.Token {
			d.ResetAfter = time.Second // nobody knows when a call ends
		}
	case l.Sliding > 0:
		d.ResetAfter = longestSlidingWait(l, d.want(), d.Level)
	case l.Steps():
		d.ResetAfter = n.untilSteps(d)
	case l.Window == crdt.NoWindow:
		d.ResetAfter = n.RetryAfter(l, d.want()-d.Level)
	case !d.Allowed && d.want() <= d.Level+l.Withheld: // the partition may end long before the window
		d.ResetAfter = min(n.cfg.Lease, n.untilReset(l))
	case l.Window == crdt.Lifetime || l.Base() == 0 || !d.Allowed && d.want() > l.Base(): // top-ups end with their window
		d.ResetAfter = api.Never
	default:
		d.ResetAfter = n.untilReset(l)
	}
	switch {
	case d.Allowed:
	case d.ResetAfter == api.Never:
		d.RetryAfter = api.Never
	default:
		d.RetryAfter = d.ResetAfter + d.Limit.Spread()
	}
}

// untilReset is how long a quota has to go.
func (n *Limiter) untilReset(l *Limit) time.Duration {
	return max(time.Millisecond, n.clock.Until(l.End()))
}

// untilSteps is untilReset for a short window. A denied take also waits for the windows that pay off a debt.
func (n *Limiter) untilSteps(d *Decision) time.Duration {
	l := d.Limit
	wait := n.untilReset(l)
	if d.Allowed {
		return wait
	}
	return n.atLeastLeaseIfStopped(l, wait) + time.Duration(max(0, d.want()-d.Level-1)/l.Capacity)*l.Period()
}

// FullAfter is how long a bucket takes until nothing of it is used.
func (d *Decision) FullAfter() time.Duration {
	switch {
	case d.Limit.Quota().Window != crdt.NoWindow:
		return d.ResetAfter
	case d.Limit.InFlight || d.Blocked:
		return api.Never
	}
	if d.LockedFor > 0 {
		return d.ResetAfter
	}
	if d.Limit.Sliding > 0 {
		return cmp.Or(d.fullAfter, longestSlidingWait(d.Limit, d.Limit.Capacity, d.Level))
	}
	return d.Limit.Rate.Time(max(0, d.Limit.Capacity-d.Level))
}

// RetryAfter is how long a bucket takes to refill by m, if that is more than 0: at least the
// lease while refill is frozen.
func (n *Limiter) RetryAfter(l *Limit, m crdt.Milli) time.Duration {
	if m <= 0 {
		return 0
	}
	return n.atLeastLeaseIfStopped(l, l.Rate.Time(m))
}

// atLeastLeaseIfStopped raises a wait to the lease while a partition has stopped the limit's refill clock.
func (n *Limiter) atLeastLeaseIfStopped(l *Limit, wait time.Duration) time.Duration {
	if n.refill.Speeds()[l.Policy] == 0 && !l.Strict {
		return max(wait, n.cfg.Lease)
	}
	return wait
}

// untilSettled shortens a wait: if estimates hold what is missing, it is there when enough of them have ended.
func (n *Limiter) untilSettled(d *Decision, key string) {
	missing := d.want() - d.Level
	at, ok := n.freedBy(d.Limit, key, int64((missing+crdt.Token-1)/crdt.Token))
	if !ok || d.want() > d.Limit.Effective() { // no refund raises a bucket above its capacity
		return
	}
	if wait := max(0, at.Sub(n.Now())) + limit.TwoTicks; wait < d.RetryAfter {
		d.RetryAfter, d.ResetAfter = wait, wait
	}
}

// waitPastOverride corrects the wait of a denial, if the customer's override ends before the wait does. The caller holds no lock.
func (n *Limiter) waitPastOverride(d *Decision, key string) {
	l := d.Limit
	end, next := l.AfterOverride(key)
	if next == nil {
		return
	}
	left := max(0, n.clock.Until(end))
	if d.ResetAfter <= left {
		return
	}
	if l.Sliding > 0 {
		d.ResetAfter = n.slidingWaitPastOverride(d, key, next, left)
		d.RetryAfter = d.ResetAfter
		return
	}
	b := crdt.Bucket{Filled: -n.usedAt(d, key, left)}
	if l.Window == crdt.NoWindow { // the expiry makes no debt
		limit.CarryDebt(next, &b, l.Capacity)
	}
	then := Decision{Limit: next, Cost: d.Cost, Level: next.Effective() - next.Withheld - b.Used()}
	left += limit.TwoTicks
	if next.Unlimited || then.Level >= d.want() {
		d.ResetAfter, d.RetryAfter = left, left
		return
	}
	n.Waits(&then)
	switch {
	case then.ResetAfter == api.Never:
		d.ResetAfter, d.RetryAfter = api.Never, api.Never
	case next.RefillRate() != crdt.Rate{}: // it refills from the expiry on
		d.ResetAfter = left + min(then.ResetAfter, api.Never-left)
		d.RetryAfter = d.ResetAfter
	default:
		d.ResetAfter, d.RetryAfter = max(left, then.ResetAfter), max(left, then.RetryAfter)
	}
}

// usedAt returns what will be used of a denied request's bucket after a while, if nothing is taken meanwhile. It reads the bucket, because a
// denial by a capacity of 0 has not.
func (n *Limiter) usedAt(d *Decision, key string, after time.Duration) crdt.Milli {
	l := d.Limit
	switch resets := after >= n.clock.Until(l.End()); {
	case l.InFlight:
		return l.Capacity - d.Level
	case l.Window != crdt.NoWindow && resets:
		return 0
	case l.Steps() && !resets:
		after = 0
	case l.Steps():
		after = max(after, l.Period())
	}
	b := n.store.Open(l, key, store.Find)
	defer b.Close()
	if b.Bucket == nil {
		return 0
	}
	return b.UsedAt(&l.Definition, l.Reading()+crdt.Instant(after))
}
