package model

import (
	"slices"
	"time"
)

// lockTolerance is how far the end of a lockout or a block may differ from the model's, as it is
// stored in whole seconds and read from a ticking clock.
const lockTolerance = 1300 * time.Millisecond

// Lock is the lockout of a key. It certainly lasts until AtLeast, and has certainly ended at AtMost.
type Lock struct {
	AtLeast, AtMost time.Time

	// RetryFrom and RetryBy bound the latest time at which a client was told to retry. While
	// Waiting is set, no lockout starts before that time.
	RetryFrom, RetryBy time.Time
	Waiting            bool // no request has been allowed since the last denial

	Steps Steps
}

// Reset clears a key's usage, estimates and lockout, for all rates that callers have used. Grants
// and running calls stay.
func (m *Model) Reset(r Request) {
	for _, l := range m.resetBy(r) {
		id := m.Lookup(l, r.Keys).anyRate()
		if m.keepsPurchase(r, l) {
			m.EndLockout(Request{Target: l.Name, Keys: r.Keys})
			continue
		}
		m.locks[id] = Lock{RetryBy: m.locks[id].RetryBy}
		m.clearParts(id)
		for _, b := range m.buckets {
			if b.anyRate() == id && !b.Overflow {
				m.reach(BanReset, l.IsBan() && m.Used(b) > 0)
				m.reach(SlidingReset, len(b.log) > 0)
				b.Used = 0
				b.Margin = 0
				b.log = nil
				if !b.chargedAt.IsZero() && l.locationAt(b.chargedAt) == l.locationAt(m.Now) {
					b.resetAt = m.Now
				}
			}
		}
	}
}

// keepsPurchase reports whether the reset of a group leaves a quota's usage alone.
func (m *Model) keepsPurchase(r Request, l Limit) bool {
	return l.Name != r.Target && m.isPrepaid(r, l)
}

// RejectsReset reports whether nodes reject a reset, because it names a prepaid balance.
func (m *Model) RejectsReset(r Request) bool {
	l := m.Config.Limit(r.Target)
	return l != nil && m.isPrepaid(r, *l)
}

// isPrepaid reports whether l is a lifetime quota in which the key's only tokens are top-ups, or
// in which it has begun to spend them.
func (m *Model) isPrepaid(r Request, l Limit) bool {
	b := m.Lookup(l, r.Keys)
	size := m.SizeOf(b)
	return l.Window == "lifetime" && m.ToppedUp(b) > 0 && (!size.isAllowance() || b.Used > size.Capacity*Token)
}

// EndLockout is a reset that keeps the usage, and the count of earlier lockouts.
func (m *Model) EndLockout(r Request) {
	for _, l := range m.resetBy(r) {
		id := m.Lookup(l, r.Keys).anyRate()
		lock := m.locks[id]
		if forgotten := m.Now.Add(stepMemory - lockTolerance); forgotten.Before(lock.Steps.From) {
			lock.Steps.From = forgotten
		}
		lock.AtLeast, lock.AtMost = time.Time{}, time.Time{}
		m.locks[id] = lock
	}
}

// resetBy returns the limits that a reset applies to. A limit with a global key is only reset if
// the request names it directly.
func (m *Model) resetBy(r Request) []Limit {
	return slices.DeleteFunc(m.Config.Resolve(r.Target), func(l Limit) bool { return l.InFlight || len(l.Key) == 0 && l.Name != r.Target })
}

// anyRate returns the id without its rate and overflow flag. If callers size the limit, a key has
// one bucket per rate, and those share one lockout.
func (id BucketID) anyRate() BucketID { return BucketID{Limit: id.Limit, Key: id.Key} }

// LockOf returns the lockout of a bucket's key.
func (m *Model) LockOf(b *Bucket) Lock { return m.locks[b.anyRate()] }

// IsVague reports whether the earliest and the latest end of a lockout differ by more than the
// precision of its clock.
func (l Lock) IsVague(now time.Time) bool {
	return l.AtMost.Sub(latest(now, l.AtLeast)) > 2*lockTolerance
}

// mayEndSooner returns the lockout after its clock may have jumped ahead by up to d.
func (l Lock) mayEndSooner(d time.Duration) Lock {
	l.AtLeast, l.RetryFrom = l.AtLeast.Add(-d), time.Time{}
	l.Steps.From = l.Steps.From.Add(-d)
	return l
}

// NarrowLock narrows the bounds on the end of a lockout to the shortest and longest remaining
// lockout that any node reports. The caller has checked that both are within the current bounds.
func (m *Model) NarrowLock(b *Bucket, least, most time.Duration) {
	lock := m.LockOf(b)
	lock.AtLeast, lock.AtMost = m.Now.Add(least-lockTolerance), m.Now.Add(most+lockTolerance)
	if most == 0 {
		lock.AtMost = time.Time{}
	}
	m.locks[b.anyRate()] = lock
}

// MayLoseLock records that the lockout of a bucket's key may have ended early.
func (m *Model) MayLoseLock(b *Bucket, why Limitation) {
	if !m.Tolerates(why) {
		return
	}
	lock := m.LockOf(b)
	lock.AtLeast = time.Time{}
	lock.RetryFrom = time.Time{}
	lock.Waiting = true
	lock.Steps = lock.Steps.mayBeLost()
	m.locks[b.anyRate()] = lock
}

// MayStillWait records that several nodes have decided at the same moment, so it is unknown whether
// an allowed request or a denial came last.
func (m *Model) MayStillWait() {
	if !m.Tolerates(Burst) {
		return
	}
	for id, lock := range m.locks {
		lock.Waiting, lock.RetryFrom = true, time.Time{}
		m.locks[id] = lock
	}
}

// PauseClock records that the refill clock may have stood still for up to d. Lockouts then last
// that much longer.
func (m *Model) PauseClock(d time.Duration) {
	for id, lock := range m.locks {
		if m.Now.Before(lock.AtMost) {
			lock.AtMost = lock.AtMost.Add(d)
		}
		lock.RetryFrom, lock.RetryBy = time.Time{}, lock.RetryBy.Add(d) // snapshots do not store the retry time that a client was told
		lock.Steps.By = lock.Steps.By.Add(d)
		m.locks[id] = lock
	}
	for id, a := range m.asideLocks {
		a.AtMost, a.Steps.By = a.AtMost.Add(d), a.Steps.By.Add(d)
		m.asideLocks[id] = a
	}
}

// locks reports whether the limit's denials lock the key. A capacity of 0 without top-ups denies
// everything, and starts no lockout.
func (v Verdict) locks() bool { return v.obeysLock() && v.Effective() > 0 }

// obeysLock reports whether a running lockout applies.
func (v Verdict) obeysLock() bool {
	enforced := !v.Limit.Shadow && !v.Exempt
	return v.Limit.Lockout > 0 && enforced && v.Capacity != Unlimited
}

// LockAfter returns the lockout of a verdict's bucket after the decision. Only a request that is
// denied as rate_limited starts one.
func (m *Model) LockAfter(d Decision, v Verdict) Lock {
	lock := v.Lock
	denied := d.deniedBy(v)
	if v.Limit.IsBan() {
		own := d.alone(v)
		denied = denied && d.Outcome == RateLimited || v.Outcome == RateLimited && !own.Verdicts[0].Unsure
		d = own
	}
	switch {
	case !v.locks() || v.Locked || v.Report || v.Bucket.Overflow:
		return lock // in particular, denials during a lockout do not extend it
	case d.Outcome == Allowed && v.Limit.IsBan(): // only a request that counts ends the wait
		return lock
	case d.Outcome == Allowed:
		return Lock{RetryBy: lock.RetryBy, Steps: lock.Steps}
	case d.Outcome != RateLimited, v.Outcome != RateLimited && !v.Unsure:
		return lock
	case m.Now.Before(lock.RetryFrom) && (v.Limit.MaxBuckets == 0 || !m.Tolerates(LockRoom)): // near max_buckets, an ended lockout may be evicted
		return lock
	}
	least, most := lock.Steps.At(m.Now)
	end, retries := m.Now.Add(v.Limit.lockoutAfter(most)), m.Now.Before(lock.RetryBy)
	// No lockout starts before the retry time that the last denial announced, unless a request was
	// allowed since. A lockout may also end with the limit's window.
	mayBeSpared := retries && (lock.Waiting || v.Limit.ResetsBetween(m.Now, end))
	// max_buckets also bounds the number of lockouts.
	canLock := denied && !v.Bucket.Unknown && (!m.MayBeFull(v.Limit) || !m.Tolerates(LockRoom))
	sure := canLock && m.Now.After(lock.AtMost) && !mayBeSpared
	var slack time.Duration
	if m.Tolerates(WholeSeconds) {
		slack = lockTolerance
	}
	if sure {
		lock.AtLeast = m.Now.Add(v.Limit.lockoutAfter(least) - slack)
	}
	lock.AtMost, lock.Steps = latest(lock.AtMost, end.Add(slack)), m.stepsAfter(v, sure)
	return lock
}

// noteRetry records the bounds on the wait that a rate_limited denial has announced.
func (m *Model) noteRetry(verdicts []Verdict, wait Wait) {
	for _, v := range verdicts {
		if wait.Least == Never || !v.locks() || v.Report || v.Bucket.Overflow {
			continue
		}
		id := v.Bucket.anyRate()
		lock := m.locks[id]
		lock.Waiting, lock.RetryBy = true, latest(lock.RetryBy, m.Now.Add(wait.Most).Add(2*lockTolerance))
		if v.Outcome == RateLimited && !v.Unsure && !v.Bucket.Unknown && wait.Most != Never {
			lock.RetryFrom = latest(lock.RetryFrom, m.Now.Add(wait.Least))
		}
		m.locks[id] = lock
	}
}

// deniedBy reports whether a denial is certainly due to v, because v surely denies or no other
// verdict can deny.
func (d *Decision) deniedBy(v Verdict) bool {
	suspects := 0
	for _, other := range d.Verdicts {
		if other.mayDeny() {
			suspects++
		}
	}
	return v.Outcome == RateLimited && !v.Unsure || suspects == 1
}

func (v Verdict) mayDeny() bool { return v.Denies() || v.Unsure && !v.Limit.Shadow }

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
