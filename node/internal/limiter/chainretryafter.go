package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// waitForChain sets the waits of an ask that a spending chain has denied. It picks the earliest
// event after which the cost fits: the end of a window, the expiry of an override, or the expiry of
// enough open reservations.
func (n *Limiter) waitForChain(a *Ask, c *balances) {
	consider := func(wait, spread time.Duration) {
		if wait < a.ResetAfter {
			a.ResetAfter, a.RetryAfter = wait, wait+spread
		}
	}
	if missing := c.missingAt(time.Time{}, a); missing <= 0 { // the tokens exist, but a partition or the estimates in another quota hold them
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

// missingAt returns how many tokens the chain will lack for an ask's cost at a given time, assuming
// no further takes. The result is 0 or negative if the cost will fit. The zero time means now.
func (c *balances) missingAt(at time.Time, a *Ask) int64 {
	cost := max(1, a.Cost)
	then := *c
	for i, l := range c.limits[:c.n] {
		if end, next := l.AfterOverride(a.Key); next != nil && !end.After(at) {
			then.limits[i] = next
			then.levels[i] += next.Effective() - next.Withheld - (l.Effective() - l.Withheld)
		}
		if l.End().After(at) {
			cost -= then.left(i) - then.overdrawn(i).Whole()
		} else {
			cost -= then.limits[i].Base().Whole()
		}
	}
	return cost
}

// freedInChain is like Config.FreedBy for all quotas of a chain together: it returns when expiring
// reservations will have refunded the missing tokens.
//
// If k quotas have reservations, at least one of them must refund a k-th of the missing tokens by
// that time. So each iteration finds the quota that does so first, and counts those tokens as
// refunded. The number of iterations is logarithmic in missing.
func (n *Limiter) freedInChain(c *balances, key string, missing int64) (at time.Time, ok bool) {
	if n.freedBy == nil {
		return at, false
	}
	var counted [crdt.MaxChain]int64
	frees := func(i int, more int64) (time.Time, bool) {
		return n.freedInQuota(c, i, key, counted[i]+more)
	}
	holders := make([]int, 0, crdt.MaxChain)
	for i := range c.n {
		if _, holds := frees(i, 1); holds {
			holders = append(holders, i)
		}
	}
	for missing > 0 && len(holders) > 0 {
		step := max(1, missing/int64(len(holders)))
		first := -1
		for _, i := range holders {
			if t, enough := frees(i, step); enough && (first < 0 || t.Before(at)) {
				at, first = t, i
			}
		}
		if first < 0 {
			break
		}
		counted[first] += step
		missing -= step
	}
	return at, missing == 0
}

// freedInQuota returns when the expiring reservations in quota i will have given its chain room for
// so many tokens.
func (n *Limiter) freedInQuota(c *balances, i int, key string, tokens int64) (at time.Time, ok bool) {
	l := c.limits[i]
	if c.held[i] == 0 { // the refunds repay a debt first. Held estimates, in contrast, take room in the chain even if their quota is overdrawn
		tokens += max(0, -c.levels[i]).Whole()
	}
	if tokens > (l.Effective() - l.Withheld - c.levels[i]).Whole() { // no refund raises a bucket above its capacity
		return at, false
	}
	if c.overflows[i] {
		key = limit.OverflowKey(key)
	}
	return n.freedBy(l, key, tokens)
}
