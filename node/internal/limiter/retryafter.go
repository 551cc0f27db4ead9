package limiter

import (
	"cmp"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/store"
)

// mayWait reports whether the decision needs RetryAfter and ResetAfter to be computed. It does if
// the level is too low for this request or for another of the same cost, and always for a quota,
// which reports when its window ends.
func (d *Decision) mayWait() bool {
	return d.Level < d.want() || d.Limit.Quota().Window != crdt.NoWindow
}

// waitFor sets d.RetryAfter and d.ResetAfter, taking expiring overrides and open reservations into
// account. The caller must hold no shard's lock, which also keeps the slow divisions out of the
// critical section.
func (n *Limiter) waitFor(d *Decision, key string) {
	n.waitsOf(d, key)
	if d.Allowed || d.Blocked || d.TooLarge || d.Undecided {
		return
	}
	if d.Shared {
		key = limit.OverflowKey(key)
	} else if d.Limit.Expires() {
		n.waitPastOverride(d, key)
	}
	if !d.Limit.InFlight && d.want() <= d.Limit.Effective() && n.freedBy != nil {
		n.untilSettled(d, key)
	}
}

// Waits computes d.RetryAfter and d.ResetAfter from d.Level and the limit's refill rate or window.
// For a sliding window, the results are upper bounds.
func (n *Limiter) Waits(d *Decision) {
	l := d.Limit
	switch {
	case d.Blocked || d.want() > l.Effective() && (!d.Allowed || l.Window == crdt.NoWindow):
		d.ResetAfter = api.Never
	case d.Undecided:
		d.ResetAfter, d.RetryAfter = time.Second, time.Second
		return
	case l.InFlight:
		d.ResetAfter = 0
		if d.Level < crdt.Token {
			d.ResetAfter = time.Second // a guess, as the end of a running call cannot be predicted
		}
	case l.Sliding > 0:
		d.ResetAfter = longestSlidingWait(l, d.want(), d.Level)
	case l.Steps():
		d.ResetAfter = n.untilSteps(d)
	case l.Window == crdt.NoWindow:
		d.ResetAfter = n.RetryAfter(l, d.want()-d.Level)
	case !d.Allowed && d.want() <= d.Level+l.Withheld: // a partition or an earlier quota's estimate holds the tokens, and may end long before the window
		d.ResetAfter = min(n.cfg.Lease, n.untilReset(l))
	case l.Window == crdt.Lifetime || l.Base() == 0 || !d.Allowed && d.want() > l.Base(): // no later window has enough tokens, as top-ups expire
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

// untilReset returns the time until the quota's current window ends, and at least a millisecond.
func (n *Limiter) untilReset(l *Limit) time.Duration {
	return max(time.Millisecond, n.clock.Until(l.End()))
}

// untilSteps is like untilReset, for a window shorter than a minute. For a denied take, it adds the
// windows that are needed to pay off the bucket's debt.
func (n *Limiter) untilSteps(d *Decision) time.Duration {
	l := d.Limit
	wait := n.untilReset(l)
	if d.Allowed {
		return wait
	}
	return n.atLeastLeaseIfStopped(l, wait) + time.Duration(max(0, d.want()-d.Level-1)/l.Capacity)*l.Period()
}

// FullAfter returns the time until the bucket is full again. For a quota or a key that is locked
// out, it returns ResetAfter.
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

// RetryAfter returns the time that a bucket of l needs to refill by m, or 0 if m is not positive.
// While a partition has stopped the refill, the result is at least Config.Lease.
func (n *Limiter) RetryAfter(l *Limit, m crdt.Milli) time.Duration {
	if m <= 0 {
		return 0
	}
	return n.atLeastLeaseIfStopped(l, l.Rate.Time(m))
}

// atLeastLeaseIfStopped raises a wait to the lease while a partition has stopped the limit's refill
// clock.
func (n *Limiter) atLeastLeaseIfStopped(l *Limit, wait time.Duration) time.Duration {
	if n.refill.Speeds()[l.Policy] == 0 && !l.Strict {
		return max(wait, n.cfg.Lease)
	}
	return wait
}

// untilSettled shortens the waits of a denial if open reservations hold the missing tokens. The
// request can be retried as soon as enough of those reservations have expired and been refunded.
func (n *Limiter) untilSettled(d *Decision, key string) {
	missing := d.want() - d.Level
	if missing <= 0 || d.want() > d.Limit.Effective() { // no refund raises a bucket above its capacity
		return
	}
	at, ok := n.freedBy(d.Limit, key, int64((missing+crdt.Token-1)/crdt.Token))
	if wait := max(0, at.Sub(n.Now())) + limit.TwoTicks; ok && wait < d.ResetAfter {
		d.RetryAfter, d.ResetAfter = wait, wait
	}
}

// waitPastOverride corrects the wait of a denial, if the customer's override ends before the wait
// does. The caller holds no lock.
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
	if l.Window == crdt.NoWindow { // the expiry of an override must not put a token bucket into debt
		next.CarryDebt(&b, l.Capacity)
	}
	then := Decision{Limit: next, Cost: d.Cost, Level: next.Effective() - next.Withheld - b.Used()}
	refilled := n.refillTime(l, left)
	left += limit.TwoTicks
	if next.Unlimited || then.Level >= d.want() {
		d.ResetAfter, d.RetryAfter = left, left
		return
	}
	n.Waits(&then)
	switch {
	case then.ResetAfter == api.Never:
		d.ResetAfter, d.RetryAfter = api.Never, api.Never
	case next.RefillRate() != crdt.Rate{}: // the new rate applies only from the expiry on
		d.ResetAfter = left + min(then.ResetAfter, api.Never-left)
		d.RetryAfter = d.ResetAfter
	case next.Steps(): // the windows that start before the expiry have been counted already
		d.ResetAfter = refilled + then.ResetAfter
		d.RetryAfter = d.ResetAfter
	default:
		d.ResetAfter, d.RetryAfter = max(left, then.ResetAfter), max(left, then.RetryAfter)
	}
}

// usedAt predicts the usage of a denied request's bucket after the given duration, assuming no
// further takes. It reads the bucket instead of using d.Level, because d.Level is not read from the
// bucket when a capacity of 0 denies the request.
func (n *Limiter) usedAt(d *Decision, key string, after time.Duration) crdt.Milli {
	l := d.Limit
	switch {
	case l.InFlight:
		return l.Capacity - d.Level
	case l.Window != crdt.NoWindow && after >= n.clock.Until(l.End()):
		return 0
	}
	b := n.store.Open(l, key, store.Find)
	defer b.Close()
	if b.Bucket == nil {
		return 0
	}
	undone := max(0, b.LevelAt(&l.Definition, l.Reading())-d.Level) // earlier takes of the same request, which a retry repeats
	return undone + b.UsedAt(&l.Definition, l.Reading()+crdt.Instant(n.refillTime(l, after)))
}

// refillTime returns how far a limit's clock advances during the next d. That of a window shorter
// than a minute advances by whole windows.
func (n *Limiter) refillTime(l *Limit, d time.Duration) time.Duration {
	if !l.Steps() {
		return d
	}
	elapsed := l.Period() - n.untilReset(l)
	return (elapsed + d).Truncate(l.Period())
}
