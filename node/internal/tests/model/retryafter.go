package model

import (
	"slices"
	"time"
)

// Never is the wait of a request for which waiting does not help.
const Never time.Duration = 1<<63 - 1

// Wait bounds a Retry-After.
type Wait struct {
	Least, Most time.Duration
	Spread      time.Duration // the largest random delay that a response may add
}

// RetryAfter returns the wait that a rate_limited denial announces: the longest among the limits
// that deny it.
func (m *Model) RetryAfter(d Decision) Wait {
	return m.longestWait(d, func(v Verdict) Lock { return m.LockAfter(d, v) })
}

// PredictedWait is RetryAfter for the API that shows a bucket's state, which adds no random delay
// and starts no lockout.
func (m *Model) PredictedWait(d Decision) Wait {
	w := m.longestWait(d, func(v Verdict) Lock { return v.Lock })
	w.Spread = 0
	return w
}

func (m *Model) longestWait(d Decision, lockOf func(Verdict) Lock) (all Wait) {
	shortest := Never // at least one of the limits has denied
	for _, v := range d.Verdicts {
		if !v.mayDeny() {
			continue
		}
		least, most := m.waitForTokens(v)
		if m.hasTwoExpiringOverrides(v) && m.Tolerates(NextOverride) {
			sooner, later := m.withNextOverridesPermanent(v).waitForTokens(v)
			least, most = min(least, sooner), max(most, later)
		}
		lock := lockOf(v)
		if v.obeysLock() {
			least, most = max(least, lock.AtLeast.Sub(m.Now)), max(most, lock.AtMost.Sub(m.Now))
		}
		shortest, all.Most = min(shortest, least), max(all.Most, most)
		if !v.Unsure {
			all.Least = max(all.Least, least)
		}
		isLong := func(l Limit) bool { return l.KeepsPrevious() || l.Length() >= time.Hour }
		if slices.ContainsFunc(m.Config.Chain(v.Limit), isLong) && m.Tolerates(RetrySpread) {
			all.Spread = 30 * time.Second
		}
	}
	all.Least = max(all.Least, shortest, time.Millisecond)
	return all
}

// waitForTokens returns bounds on the time until the cost of a denied request fits.
func (m *Model) waitForTokens(v Verdict) (least, most time.Duration) {
	v.Level += v.held
	if v.held > 0 && v.Level >= max(1, v.Cost)*Token {
		return 0, roomWait
	}
	if v.Shares != nil {
		return m.waitForChain(v)
	}
	if v.Limit.Sliding > 0 {
		return m.waitForSliding(v)
	}
	used, room := v.Effective()*Token-v.Level, (v.Effective()-max(1, v.Cost))*Token
	low, high := max(0, used-v.Bucket.Margin), used+v.Bucket.Margin
	if v.Bucket.Unknown {
		full := v.Effective()
		if v.Limit.Sized { // callers with a larger capacity may have used the key's overflow bucket
			full = max(full, v.Limit.Capacity)
		}
		low, high = 0, max(high, full*Token)+v.Bucket.charged
	}
	if v.AfterUnsure {
		low = 0
	}
	if !v.locks() || m.Now.After(v.Lock.AtMost) { // no lockout can explain the denial, so too few tokens were left
		low = max(low, room+1)
	}
	least, most = m.untilFits(v, low), m.untilFits(v, max(low, high))
	if !v.Limit.InFlight && room >= 0 {
		least = min(least, m.untilRefunded(v, low-room, func(r Reservation) time.Time { return r.ExpiresFrom }))
		if !v.Bucket.Unknown {
			most = min(most, m.untilRefunded(v, high-room, func(r Reservation) time.Time { return r.ExpiredBy }))
		}
	}
	slack := m.Slack(RefillTicks, ticks)
	if m.overrideEndsWithin(&v.Bucket, most) {
		slack = m.Slack(WholeSeconds, lockTolerance)
	}
	if least != Never {
		least -= slack
	}
	return least, min(most, Never-slack) + slack
}

// untilFits returns the time until a request fits into a bucket with this usage, by refill, new
// windows and the end of overrides.
func (m *Model) untilFits(v Verdict, used int64) time.Duration {
	wait := m.untilFitsAtSize(v, used)
	if v.Limit.Sized || !m.overrideEndsWithin(&v.Bucket, wait) {
		return wait
	}
	later := m.Clone()
	later.Tally = NewTally()
	later.Holds = nil
	later.Reservations = nil
	later.Without = []Limitation{OverrideDebt} // the wait must be long enough even if the debt is not canceled
	b := later.buckets[v.Bucket.BucketID]
	b.Used = used
	later.Advance(m.nextOverrideEnd())
	v.Capacity, v.ToppedUp = later.SizeOf(b).Capacity, later.ToppedUp(b)
	passed := later.Now.Sub(m.Now)
	return passed + min(later.untilFits(v, b.Used), Never-passed)
}

// untilFitsAtSize is untilFits for a size that does not change.
func (m *Model) untilFitsAtSize(v Verdict, used int64) time.Duration {
	l := v.Limit
	need := max(1, v.Cost)
	now := m.Now
	rate := m.SizeOf(&v.Bucket).Rate
	switch lacking := used + (need-v.Effective())*Token; {
	case lacking <= 0:
		return 0
	case need > v.Capacity, l.Window == "lifetime": // top-ups end with their window
		return Never
	case l.InFlight:
		return time.Second
	case l.Carries():
		windows := 1 + (lacking-1)/(v.Capacity*Token)
		return time.Unix(l.windowAt(now), 0).Add(time.Duration(windows) * l.Length()).Sub(now)
	case rate > 0:
		return rate.timeFor(lacking)
	}
	return l.windowEnd(now).Sub(now)
}

// untilRefunded returns the time until expiring reservations have given back an amount.
func (m *Model) untilRefunded(v Verdict, amount int64, end func(Reservation) time.Time) time.Duration {
	byEnd := func(a, b Reservation) int { return end(a).Compare(end(b)) }
	for _, res := range slices.SortedFunc(slices.Values(m.Reservations), byEnd) {
		if held := m.heldBy(res, &v.Bucket); held > 0 {
			if amount -= held * Token; amount <= 0 {
				return end(res).Sub(m.Now)
			}
		}
	}
	return Never
}
