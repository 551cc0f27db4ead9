package limiter

import (
	"slices"
	"sync"

	"github.com/openclaw/edge/crdt"
)

// An open estimate holds room in a whole spending chain, but does not decide which quota pays for
// other usage. So usage is split by what confirmed usage has left of each quota, and can overdraw a
// quota by the estimates in it.

// Estimates tells a limiter what open reservations hold in the quotas of spending chains. While it
// is locked, no reservation changes a bucket.
type Estimates interface {
	sync.Locker
	// MayHold reports whether a key has estimates in the chain that starts at first, and that chain
	// is split by confirmed usage. It needs no lock.
	MayHold(first *Limit, key string) bool
	// MayPassOn reports whether a key has estimates in the quota l that later quotas pay for if
	// they no longer fit. It needs no lock.
	MayPassOn(l *Limit, key string) bool
	// Held returns the estimates in one quota. The caller holds the lock.
	Held(l *Limit, key string) crdt.Milli
	// Reserved returns the estimates of the open reservations on a bucket, and Keys the keys that
	// may have some. Neither needs the lock.
	Reserved(l *Limit, key string) crdt.Milli
	Keys(l *Limit) []string
}

// UseEstimates gives the limiter the estimates in its spending chains, before its first use. It
// returns a view for callers that have locked them.
func (n *Limiter) UseEstimates(e Estimates) (locked *Limiter) {
	n.estimates = e
	n.locked = &Limiter{shared: n.shared, store: n.store, freedBy: n.freedBy, estimates: e}
	return n.locked
}

// WithoutEstimates returns how much of a bucket's excess over its capacity is a debt.
func (n *Limiter) WithoutEstimates(l *Limit, key string, excess crdt.Milli) crdt.Milli {
	if excess == 0 || !n.mayPassOn(l) {
		return excess
	}
	return max(0, excess-n.estimates.Reserved(l, key))
}

// mayPassOn reports whether a later quota pays for the estimates that no longer fit into l, so that
// they are no debt.
func (n *Limiter) mayPassOn(l *Limit) bool { return l.Then != "" && n.estimates != nil }

// passedOn returns those estimates by series and key, for a walk over the buckets, which cannot
// look them up under a shard's lock.
func (n *Limiter) passedOn(limits []*Limit) map[uint32]map[string]crdt.Milli {
	all := map[uint32]map[string]crdt.Milli{}
	for _, l := range limits {
		if !n.mayPassOn(l) {
			continue
		}
		all[l.Series] = map[string]crdt.Milli{}
		for _, key := range n.estimates.Keys(l) {
			all[l.Series][key] = n.estimates.Reserved(l, key)
		}
	}
	return all
}

// needsLock reports whether the caller must lock n.estimates and continue with n.locked, so that an
// ask's buckets and estimates match.
func (n *Limiter) needsLock(a *Ask) bool {
	if n.locked == nil || a.Exempt && a.Limit.Then == "" {
		return false
	}
	chain := n.InForce().AppendChain(make([]*Limit, 0, crdt.MaxChain), a.Limit)
	return a.Limit.Then != "" && n.estimates.MayHold(a.Limit, a.Key) || n.earlierMayHold(chain[len(chain)-1], a.Key)
}

// readEstimates adds the open estimates to the balances. Those in a quota that covers the cost
// anyway do not matter. The asks in paid belong to the same request, and are paid first.
func (n *Limiter) readEstimates(c *balances, a *Ask, paid []Ask) {
	if isLocked := n.estimates != nil && n.locked == nil; !isLocked {
		return
	}
	if n.estimates.MayHold(a.Limit, a.Key) {
		for i, l := range c.limits[:c.n] {
			if c.levels[i].Whole() < max(1, a.Cost) || l.Expires() {
				c.held[i] = n.estimates.Held(l, a.Key)
			}
		}
	}
	n.readHeldRoom(c, a.Key, paid)
}

// confirmed returns the balances as they would be without open estimates.
func (c *balances) confirmed() balances {
	without := balances{n: c.n, limits: c.limits}
	for i := range c.n {
		without.levels[i] = c.levels[i] + c.held[i]
	}
	return without
}

// overdrawn returns how much of the estimates in quota i no longer fits there. That much needs room
// in the other quotas.
func (c *balances) overdrawn(i int) crdt.Milli { return min(c.held[i], max(0, -c.levels[i])) }

// remaining returns what confirmed usage has left of all quotas, minus all estimates, and how much
// of that is overdrawn.
func (c *balances) remaining() (left, overdrawn crdt.Milli) {
	overdrawn = c.heldOutside
	for i := range c.n {
		left += max(0, c.levels[i])
		overdrawn += c.overdrawn(i)
	}
	return max(0, left-overdrawn), overdrawn
}

// decide splits a cost, and reports whether the chain allows it, and whether only the leader of
// strict limits can tell. An estimate is placed where tokens are left, and usage where confirmed
// usage has left some.
func (c *balances) decide(cost int64, isEstimate bool) (shares [crdt.MaxChain]int64, fits, strict bool) {
	shares, _ = c.split(cost)
	_, strict = c.split(cost + c.heldInFirst.Whole())
	left, overdrawn := c.remaining()
	isUnlimited := slices.ContainsFunc(c.limits[:c.n], func(l *Limit) bool { return l.Unlimited })
	hasEstimates := c.held != [crdt.MaxChain]crdt.Milli{} || c.heldOutside > 0
	if hasEstimates && left.Whole() < cost && !isUnlimited {
		_, strict = c.split(cost + overdrawn.Whole())
		return shares, false, strict
	}
	if isEstimate {
		return shares, c.covers(&shares), strict
	}
	payers := c.confirmed()
	shares, _ = payers.split(cost)
	return shares, payers.covers(&shares), strict
}
