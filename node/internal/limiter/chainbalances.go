package limiter

import "github.com/openclaw/edge/crdt"

// balances holds the levels of one key in all quotas of a chain. n is the number of quotas.
type balances struct {
	n      int
	limits [crdt.MaxChain]*Limit // each quota, with the plan or override of the key's customer applied
	levels [crdt.MaxChain]crdt.Milli
	held   [crdt.MaxChain]crdt.Milli // the open estimates that the levels lack; see readEstimates

	overflows [crdt.MaxChain]bool // the level is that of an overflow bucket

	heldInFirst crdt.Milli // the room that estimates in earlier quotas need in the first one
	heldOutside crdt.Milli // the room in the chain that is needed by estimates which the field held lacks
}

func (n *Limiter) balancesOf(a *Ask) (c balances) {
	c.n = len(n.store.InForce().AppendChain(c.limits[:0], a.Limit))
	n.store.ReadChain(c.limits[:c.n], c.levels[:], a.Key)
	return c
}

// spendableBalances is balancesOf for an ask that is about to be paid. If an overflow bucket will
// pay for a quota, that bucket's level counts. The asks in earlier belong to the same request, and
// are paid first.
func (n *Limiter) spendableBalances(a *Ask, earlier []Ask) balances {
	c := n.balancesOf(a)
	rest := max(1, a.Cost)
	for i := range earlier {
		if earlier[i].Key == a.Key {
			rest += earlier[i].Cost
		}
	}
	for i := 0; i < c.n && rest > 0; i++ { // stop early, so that no bucket is evicted for a quota that pays nothing
		if level, overflows := n.store.OverflowLevel(c.limits[i], a.Key); overflows {
			c.levels[i] = level
			c.overflows[i] = true
		}
		rest -= c.left(i)
	}
	return c
}

// left returns the whole tokens left in quota i, including those that a partition withholds. It
// returns 0 for a quota in debt.
func (c *balances) left(i int) int64 {
	if c.limits[i].Unlimited {
		return crdt.MaxUsed + 1
	}
	return max(0, c.levels[i]+c.limits[i].Withheld).Whole()
}

// split divides a cost among the quotas in order, and assigns whatever does not fit to the last
// one. It also reports whether it reached a strict quota. A share can include tokens that a
// partition withholds, so that the take is denied instead of being paid for by a later quota.
func (c *balances) split(cost int64) (shares [crdt.MaxChain]int64, strict bool) {
	for i := 0; i < c.n && cost > 0; i++ {
		shares[i] = min(cost, c.left(i))
		if i == c.n-1 {
			shares[i] = cost
		}
		cost -= shares[i]
		strict = strict || c.limits[i].Strict
	}
	return shares, strict
}

// covers reports whether every quota can pay its share now.
func (c *balances) covers(shares *[crdt.MaxChain]int64) bool {
	for i, l := range c.limits[:c.n] {
		if shares[i] > 0 && !l.Unlimited && shares[i] > c.levels[i].Whole() {
			return false
		}
	}
	return true
}

// deduct lowers the levels by what the other asks of the same request will take from the same
// buckets. It ignores an ask whose cost does not fit, because that ask takes nothing.
func (c *balances) deduct(key string, others []Ask) {
	for i := range others {
		other := &others[i]
		if other.Key != key || other.Exempt {
			continue
		}
		for k := range c.n {
			if c.limits[k].Series == other.Limit.Series && other.Cost <= (c.levels[k]+other.overdraft).Whole() {
				c.levels[k] -= crdt.Milli(other.Cost) * crdt.Token
			}
		}
	}
}
