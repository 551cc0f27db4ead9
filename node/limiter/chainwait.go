package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

// waitForChain sets the waits of a denial: until the first end of a window or an override at which the cost fits, or until enough estimates
// have expired.
func (n *Limiter) waitForChain(a *Ask, c *balances) {
	consider := func(wait, spread time.Duration) {
		if wait < a.ResetAfter {
			a.ResetAfter, a.RetryAfter = wait, wait+spread
		}
	}
	if missing := c.missingAt(time.Time{}, a); missing <= 0 { // a partition withholds it
		consider(n.cfg.Lease, 0)
	} else if at, ok := n.freedInChain(c, a.Key, missing); ok {
		consider(max(0, at.Sub(n.Now()))+limit.TwoTicks, 0)
	}
	for _, l := range c.limits[:c.n] {
		if l.Window != crdt.Lifetime && c.missingAt(l.End(), a) <= 0 {
			consider(n.untilReset(l), l.Spread())
		}
		if end, next := l.AfterOverride(a.Key); next != nil && c.missingAt(end, a) <= 0 {
			consider(max(0, n.clock.Until(end))+limit.TwoTicks, 0)
		}
	}
}

// missingAt returns how much of an ask's cost will be missing at a time, if nothing is taken until then.
func (c *balances) missingAt(at time.Time, a *Ask) int64 {
	cost, then := max(1, a.Cost), *c
	for i, l := range c.limits[:c.n] {
		if end, next := l.AfterOverride(a.Key); next != nil && !end.After(at) {
			then.limits[i] = next
			then.levels[i] += next.Effective() - next.Withheld - (l.Effective() - l.Withheld)
		}
		if l.End().After(at) {
			cost -= then.left(i)
		} else {
			cost -= then.limits[i].Base().Whole()
		}
	}
	return cost
}

// freedInChain is Config.FreedBy for the sum of a chain's quotas. Of k quotas with estimates, the one that first frees a k-th of the missing
// tokens cannot do so later than the result. Each round counts those tokens, so the number of rounds is logarithmic.
func (n *Limiter) freedInChain(c *balances, key string, missing int64) (at time.Time, ok bool) {
	if n.freedBy == nil {
		return at, false
	}
	var counted [crdt.MaxChain]int64
	frees := func(i int, more int64) (time.Time, bool) {
		l, tokens := c.limits[i], counted[i]+more
		if c.left(i)+tokens > l.Effective().Whole() { // no refund raises a bucket above its capacity
			return time.Time{}, false
		}
		return n.freedBy(l, key, tokens+max(0, -c.levels[i]).Whole())
	}
	holders := make([]int, 0, crdt.MaxChain)
	for i := range c.n {
		if _, holds := frees(i, 1); holds {
			holders = append(holders, i)
		}
	}
	for missing > 0 && len(holders) > 0 {
		step, first := max(1, missing/int64(len(holders))), -1
		for _, i := range holders {
			if t, enough := frees(i, step); enough && (first < 0 || t.Before(at)) {
				at, first = t, i
			}
		}
		if first < 0 {
			break
		}
		counted[first], missing = counted[first]+step, missing-step
	}
	return at, missing == 0
}
