package model

import (
	"fmt"
	"slices"
	"time"
)

// A ban is a limit with count_when. A request takes nothing from it, and is denied if no token is
// left. Counting is a separate step.

// CountWhen selects the requests that a ban counts. At most one of the lists is set. Without both,
// allowed requests count.
type CountWhen struct {
	Conditions []Condition // at most one
	DeniedBy   []string
	Statuses   []string // such as 404 or 4xx
}

// IsBan reports whether the limit has count_when.
func (l Limit) IsBan() bool { return l.CountWhen != nil }

func (c *CountWhen) hasStatus(status int) bool {
	inClass := status != 429 && status != 499 && slices.Contains(c.Statuses, fmt.Sprint(status/100, "xx"))
	return inClass || slices.Contains(c.Statuses, fmt.Sprint(status))
}

// selects reports whether a request matches the condition of a ban. Nothing counts unless the
// caller supplies all that the ban's conditions read.
func (m *Model) selects(l Limit, r Request) bool {
	lacks := func(c Condition) bool { return r.Attributes == nil || !c.isSupplied(r.Attributes) }
	if slices.ContainsFunc(slices.Concat(l.When, l.Unless, l.CountWhen.Conditions), lacks) {
		m.reach(BanLacksAttribute, r.Attributes != nil)
		return false
	}
	if r.lacksKey(l) || !(Limit{When: l.CountWhen.Conditions}).AppliesTo(r.Attributes) {
		return false
	}
	isProxy := slices.Contains(l.Key, AddressKey) && parseAddress(r.Keys[AddressKey]).IsLoopback() // the default of trusted_proxies
	m.reach(BanSparesProxy, isProxy)
	m.reach(BanSparesExempt, l.exempts(r.Keys))
	return !isProxy && !l.exempts(r.Keys)
}

func (c Condition) isSupplied(a *Attributes) bool {
	hasMethod := a.Method != "" || c.Methods == nil
	hasHost := a.Host != "" || c.Hosts == nil && c.HostExpression == ""
	hasPath := a.Path != "" || c.Paths == nil && c.PathExpression == "" && c.Query == nil
	hasHeaders := hasAll(a.Headers, c.Equal) && hasAll(a.Headers, c.HeaderExpressions)
	for _, name := range c.Present {
		_, supplied := a.Headers[name]
		hasHeaders = hasHeaders && supplied
	}
	hasLine := hasMethod && hasHost && hasPath
	return hasLine && hasHeaders && hasAll(a.Cookies, c.Cookies)
}

func hasAll[V any](supplied map[string]string, wanted map[string]V) bool {
	for name := range wanted {
		if _, ok := supplied[name]; !ok {
			return false
		}
	}
	return true
}

// countDecision counts a decided request in the bans that count allowed requests or denials.
func (m *Model) countDecision(d Decision) {
	for _, v := range d.Verdicts {
		if !v.Limit.IsBan() {
			continue
		}
		m.tallyBan(d, v)
		c, b := v.Limit.CountWhen, m.buckets[v.Bucket.BucketID]
		if v.Report || c.Statuses != nil || !m.selects(v.Limit, v.request) {
			continue
		}
		surely := d.Outcome == Allowed
		possibly := d.Outcome == Allowed
		as := BanCountsAllowed
		if c.DeniedBy != nil {
			surely, possibly = d.isDeniedBy(c.DeniedBy, v.position)
			as = BanCountsDenial
		}
		// Another node may have counted or started a lockout at the same moment. Simultaneous
		// counts can cause debt.
		hasChanged := m.Visible(b).Used != v.Bucket.Used || !m.LockOf(b).AtMost.Equal(v.Lock.AtMost)
		switch {
		case possibly && (!surely || hasChanged && v.Outcome == Allowed):
			m.mayCount(b, 1)
		case surely:
			m.count(b, 1, as)
		}
	}
}

// isDeniedBy reports whether the request at a position in the decision is rate limited, and has
// used up one of the named limits.
func (d *Decision) isDeniedBy(names []string, position int) (surely, possibly bool) {
	for _, v := range d.Verdicts {
		switch {
		case v.position != position:
		case d.Outcome == Allowed, v.Denies() && v.Outcome != RateLimited:
			return false, false
		case slices.Contains(names, v.Limit.Name) && v.mayDeny() && !v.Bucket.Overflow:
			// If another take of a batch needs the same bucket, a denial does not show that the
			// bucket is used up.
			isAlone := v.Limit.InFlight || v.Level == v.Effective()*Token-v.Bucket.Used
			surely, possibly = surely || !v.Unsure && isAlone && !v.Bucket.Unknown, true
		}
	}
	return surely, possibly
}

// Observe counts the response to a request in the bans that have its status. It returns bounds on
// the number of buckets that have counted it.
func (m *Model) Observe(r Request, status int) (least, most int) {
	for _, l := range m.Config.Resolve(r.Target) {
		if !l.IsBan() || !l.CountWhen.hasStatus(status) || !l.AppliesTo(r.Attributes) || !m.selects(l, r) {
			continue
		}
		for _, r := range r.byKey(l) {
			surely, possibly := m.count(m.Lookup(l, r.Keys), 1, BanCountsStatus)
			if surely {
				least++
			}
			if possibly {
				most++
			}
		}
	}
	return least, most
}

// count adds tokens to the usage of a ban, without causing debt. Nothing counts while the ban
// denies the key, or would deny it in shadow mode.
func (m *Model) count(b *Bucket, tokens int64, as Feature) (surely, possibly bool) {
	l, capacity := m.Config.Limit(b.Limit), m.SizeOf(b).Capacity
	v := Verdict{Limit: *l, Bucket: m.Visible(b), Capacity: capacity, ToppedUp: m.ToppedUp(b)}
	level := v.Effective()*Token - v.Bucket.Used
	margin := v.Bucket.Margin
	lock := m.LockOf(b)
	if !v.locks() {
		lock = Lock{}
	}
	switch {
	case m.Now.Before(lock.AtLeast), !b.Unknown && level+margin < Token:
		m.reach(BanIgnoresWhileLocked, level-margin >= Token)
		m.reach(BanIgnoresWhileEmpty, level+margin < Token)
		return false, false
	case b.Unknown, level-margin < Token, m.Now.Before(lock.AtMost):
		m.mayCount(b, tokens)
		return false, true
	}
	m.reach(as, true)
	m.reach(BanCapsCharge, tokens*Token > level)
	least, most := min(tokens*Token, level-margin), min(tokens*Token, level+margin)
	if l.Sliding > 0 {
		b.setBounds(b.Used-b.Margin+least, b.Used+b.Margin+most)
		m.logTake(b, least, most)
	} else {
		b.Used += min(tokens*Token, level)
	}
	m.noteWrite(b, tokens)
	if v.locks() {
		m.locks[b.BucketID] = Lock{RetryBy: lock.RetryBy, Steps: lock.Steps}
	} else if l.Lockout > 0 { // the wait ends, but a running lockout applies again once the ban is enforced
		lock = m.LockOf(b)
		lock.Waiting, lock.RetryFrom = false, time.Time{}
		m.locks[b.BucketID] = lock
	}
	return true, true
}

// mayCount is count for when a margin or a race leaves open whether the request counts.
func (m *Model) mayCount(b *Bucket, tokens int64) {
	m.Forget(b, RefillTicks)
	m.noteWrite(b, tokens)
	lock := m.LockOf(b)
	lock.RetryFrom = time.Time{}
	m.locks[b.BucketID] = lock
}

// alone returns the decision of a ban by itself. Its lockout does not depend on what the other
// limits of the request say.
func (d *Decision) alone(v Verdict) Decision {
	if d.Outcome == Allowed || v.Outcome == Allowed && !v.Unsure {
		return Decision{Outcome: Allowed, Verdicts: []Verdict{v}}
	}
	v.Unsure = v.Unsure || d.Outcome > RateLimited && d.isStrict() // such a request may be rejected before any bucket is read
	return Decision{Outcome: max(v.Outcome, RateLimited), Verdicts: []Verdict{v}}
}

// tallyBan records, for test coverage, which situations (see Feature) the verdict of a ban has reached.
func (m *Model) tallyBan(d Decision, v Verdict) {
	l, denies := v.Limit, v.Outcome == RateLimited && !v.Unsure && v.Bucket.Used > 0
	startsLockout := !v.Locked && m.Now.Before(m.LockOf(&v.Bucket).AtLeast)
	otherDenies := slices.ContainsFunc(d.Verdicts, func(o Verdict) bool { return !o.Limit.IsBan() && o.Denies() })
	m.reach(BanByTokenBucket, denies && l.Rate > 0)
	m.reach(BanByQuota, denies && l.Window != "")
	m.reach(BanBySlidingWindow, denies && l.Sliding > 0)
	m.reach(BanInShadow, denies && l.Shadow)
	m.reach(BanByAccount, denies && v.Capacity != l.Capacity)
	m.reach(BanDeniesReservation, denies && v.request.Reserve)
	m.reach(BanLocked, v.Locked)
	m.reach(BanLocksBesideDenial, startsLockout && otherDenies)
}

// skipsBan reports whether a charge or a credit leaves a limit alone, because it is a ban that the
// request does not name.
func (m *Model) skipsBan(r Request, l Limit, as Feature) bool {
	skips := l.IsBan() && l.Name != r.Target
	m.reach(as, skips && m.Used(m.Lookup(l, r.Keys)) > 0)
	return skips
}
