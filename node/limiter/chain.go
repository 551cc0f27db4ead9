package limiter

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// A spending chain is one Ask, that of its first quota. A take reads all its quotas, splits the cost, and draws the shares as it would a group.

// Chain is the result of an Ask whose limit has Then. The Level and the waits of that Ask are those of the whole chain. Arrays are in the order of
// limit.InForce.AppendChain. It is for use within this module.
type Chain struct {
	Spent              [crdt.MaxChain]int64
	Former             *api.Spent           // in a replay or a refund: the shares of quotas that an edit has taken out of the chain
	Capacity, ToppedUp crdt.Milli           // sums; the capacity includes the top-ups
	WarnsAt            [crdt.MaxChain]uint8 // see Decision.WarnsAt
	Unlimited          bool                 // one of the quotas is
	RenewsFirst        uint8                // the position of the quota that renews first, or 0
	Summed             bool                 // the result describes the chain; that of a credit, a top-up or a reset describes one quota

	// ReachesStrict says that the request needs a strict quota, and permits this node to use it. A call that has to set it does nothing else.
	ReachesStrict bool
}

// IsChain reports whether an ask follows a spending chain.
func (a *Ask) IsChain() bool { return a.Limit.Then != "" && !a.Exempt }

func hasChain(asks []Ask) bool {
	for i := range asks {
		if asks[i].Limit.Then != "" {
			return true
		}
	}
	return false
}

// balances is what the quotas of a chain have left for one key.
type balances struct {
	n      int
	limits [crdt.MaxChain]*Limit // with the customer's numbers
	levels [crdt.MaxChain]crdt.Milli
}

func (n *Limiter) balancesOf(a *Ask) (c balances) {
	c.n = len(n.store.InForce().AppendChain(c.limits[:0], a.Limit))
	n.store.ReadChain(c.limits[:c.n], c.levels[:], a.Key)
	return c
}

// left returns the whole tokens of a quota, including those that a partition withholds. A debt counts as none.
func (c *balances) left(i int) int64 {
	if c.limits[i].Unlimited {
		return crdt.MaxUsed + 1
	}
	return max(0, c.levels[i]+c.limits[i].Withheld).Whole()
}

// split divides a cost in order, and puts the rest on the last quota. It reports whether it has reached a strict one. A share can include
// withheld tokens, so that its take is denied instead of being paid for.
func (c *balances) split(cost int64) (shares [crdt.MaxChain]int64, strict bool) {
	for i := 0; i < c.n && cost > 0; i++ {
		shares[i] = min(cost, c.left(i))
		if i == c.n-1 {
			shares[i] = cost
		}
		cost, strict = cost-shares[i], strict || c.limits[i].Strict
	}
	return shares, strict
}

func (c *balances) covers(shares *[crdt.MaxChain]int64) bool {
	for i, l := range c.limits[:c.n] {
		if shares[i] > 0 && !l.Unlimited && shares[i] > c.levels[i].Whole() {
			return false
		}
	}
	return true
}

// deduct removes what other asks of the same request take from the same buckets. One that does not fit takes nothing.
func (c *balances) deduct(key string, others []Ask) {
	for i := range others {
		for k := 0; k < c.n && others[i].Key == key && !others[i].Exempt; k++ {
			if c.limits[k].Series == others[i].Limit.Series && others[i].Cost <= c.levels[k].Whole() {
				c.levels[k] -= crdt.Milli(others[i].Cost) * crdt.Token
			}
		}
	}
}

// exceedsChain reports whether a cost is above the capacity of a whole chain. It never is with a prepaid quota.
func (n *Limiter) exceedsChain(a *Ask) bool {
	c, rest := n.balancesOf(a), max(1, a.Cost)
	for _, l := range c.limits[:c.n] {
		if rest -= l.Effective().Whole(); l.Base() == 0 || rest <= 0 {
			return false
		}
	}
	n.conclude(a, &c)
	return true
}

// drawnChain is where the shares of an ask are among the parts of a draw.
type drawnChain struct {
	balances
	ask, from, to int
	shares        [crdt.MaxChain]int64 // zero if the chain does not cover the cost
}

// maxSplits bounds the attempts of one take. Each failed one means that another take has emptied a quota.
const maxSplits = 100

// drawChains is DrawHere for asks with chains. If another take gets in between the split and the draw, it splits again.
func (n *Limiter) drawChains(asks []Ask) bool {
	parts, chains := make([]Ask, 0, crdt.MaxChain), make([]drawnChain, 0, 1)
	for try := 1; ; try++ {
		if parts, chains = n.splitAll(asks, parts[:0], chains[:0]); parts == nil {
			return false
		}
		ok := n.drawBuckets(parts)
		if !ok && try < maxSplits && lostRace(parts, chains) {
			continue
		}
		plain := parts
		for i := range asks {
			if asks[i].Limit.Then == "" {
				asks[i], plain = plain[0], plain[1:]
			}
		}
		for i := range chains {
			c := &chains[i]
			n.gather(&asks[c.ask], c, parts[c.from:c.to], ok)
		}
		if !ok {
			n.noteDenials(asks)
		}
		return ok
	}
}

// splitAll appends the asks without a chain to parts, and then the shares of the others. It returns nil if they need the coordinator.
func (n *Limiter) splitAll(asks, parts []Ask, chains []drawnChain) ([]Ask, []drawnChain) {
	for i := range asks {
		if asks[i].Limit.Then == "" {
			parts = append(parts, asks[i])
		}
	}
	for i := range asks {
		a := &asks[i]
		if a.Limit.Then == "" {
			continue
		}
		a.capCost()
		chains = append(chains, drawnChain{balances: n.balancesOf(a), ask: i, from: len(parts)})
		c := &chains[len(chains)-1]
		c.deduct(a.Key, parts)
		switch shares, strict := c.split(max(1, a.Cost)); {
		case a.Blocked || a.Exempt || a.TooLarge:
			parts = append(parts, *a)
		case strict && !a.Chain.ReachesStrict && !deniedOutright(asks):
			a.Chain.ReachesStrict = true
			return nil, nil
		case !c.covers(&shares): // the first quota denies it, and counts the denial
			parts = append(parts, *a)
		default:
			for k, share := range shares[:c.n] {
				c.shares[k] = share
				if share > 0 {
					parts = append(parts, Ask{Key: a.Key, Decision: Decision{Limit: c.limits[k], Cost: min(share, a.Cost)}})
				}
			}
		}
		c.to = len(parts)
	}
	return parts, chains
}

// lostRace reports whether a draw was denied only because buckets have lost tokens since they were read.
func lostRace(parts []Ask, chains []drawnChain) bool {
	if slices.ContainsFunc(parts[:chains[0].from], func(a Ask) bool { return !a.Allowed }) {
		return false
	}
	for i := range chains {
		c := &chains[i]
		if slices.ContainsFunc(parts[c.from:c.to], func(a Ask) bool {
			return !a.Allowed && (c.shares == [crdt.MaxChain]int64{} || !a.hasBucket || a.Shared || a.Blocked)
		}) {
			return false
		}
	}
	return true
}

// gather sets the result of a chain from those of its shares.
func (n *Limiter) gather(a *Ask, c *drawnChain, parts []Ask, taken bool) {
	a.Allowed, a.Chain.Spent = true, [crdt.MaxChain]int64{}
	for i := range parts {
		p := &parts[i]
		a.Allowed, a.Blocked, a.Undecided = a.Allowed && p.Allowed, a.Blocked || p.Blocked, a.Undecided || p.Undecided
		a.Shared = a.Shared || p.Shared && len(parts) == 1
		for k, l := range c.limits[:c.n] {
			if taken && !p.Exempt && l.Series == p.Limit.Series {
				a.Chain.Spent[k], c.levels[k] = p.Cost, p.Level
			}
		}
	}
	n.conclude(a, &c.balances)
}

// ReadChain sets the level, the sums and the waits of an ask from its chain. It is for use within this module.
func ReadChain(n *Limiter, a *Ask) {
	c := n.balancesOf(a)
	n.conclude(a, &c)
}

func (n *Limiter) conclude(a *Ask, c *balances) {
	a.Limit, a.Level, a.Chain = c.limits[0], 0, Chain{Spent: a.Chain.Spent, Former: a.Chain.Former, Summed: true, ReachesStrict: a.Chain.ReachesStrict}
	var resetsFirst *Limit
	for i, l := range c.limits[:c.n] {
		a.Level += max(0, c.levels[i])
		a.Chain.Capacity, a.Chain.ToppedUp = a.Chain.Capacity+l.Effective(), a.Chain.ToppedUp+l.ToppedUp()
		a.Chain.Unlimited = a.Chain.Unlimited || l.Unlimited
		if !a.Exempt {
			a.Chain.WarnsAt[i] = l.WarnsAt(c.levels[i])
		}
		if renews(l) && (resetsFirst == nil || l.End().Before(resetsFirst.End())) {
			resetsFirst, a.Chain.RenewsFirst = l, uint8(i)
		}
	}
	a.noteChainWarning()
	a.ResetAfter, a.RetryAfter = api.Never, api.Never
	switch {
	case a.Allowed:
		a.RetryAfter = 0
		if resetsFirst != nil {
			a.ResetAfter = n.untilReset(resetsFirst)
		}
	case a.Blocked || a.TooLarge:
	case a.Undecided:
		a.ResetAfter, a.RetryAfter = time.Second, time.Second
	default:
		n.waitForChain(a, c)
	}
}

// noteChainWarning makes Decision.WarnsAt describe the chain, for Go callers that get only the Decision.
func (a *Ask) noteChainWarning() {
	a.ofChain, a.chainWarnsAt = a.Chain.Summed, slices.Max(a.Chain.WarnsAt[:])
}

func renews(l *Limit) bool { return l.Window != crdt.Lifetime && l.Base() > 0 }

// ChargeReachesStrict reports whether the charge of an ask would reach a strict quota of its chain. It is for use within this module.
func ChargeReachesStrict(n *Limiter, a *Ask) bool {
	if !a.IsChain() {
		return false
	}
	c := n.balancesOf(a)
	_, strict := c.split(a.Cost)
	return strict
}

// ChargeChain charges this node's buckets for an ask with a chain. It is for use within this module.
func ChargeChain(n *Limiter, a *Ask) {
	if a.Blocked && a.Limit.Exempts(a.Key) { // a blocked ask is never marked as exempt
		return
	}
	n.charging.Lock()
	defer n.charging.Unlock()
	c := n.balancesOf(a)
	shares, strict := c.split(a.Cost)
	for i, l := range c.limits[:c.n] {
		n.AdjustAt(l, a.Key, shares[i])
	}
	a.Chain.Spent, a.Chain.ReachesStrict = shares, a.Chain.ReachesStrict || strict
}

// predictChain is Predict for an ask with a chain.
func (n *Limiter) predictChain(a *Ask) {
	c := n.balancesOf(a)
	shares, strict := c.split(1)
	_, available := n.Coordinates()
	a.Undecided = strict && !available
	a.Allowed = !a.Undecided && c.covers(&shares)
	n.conclude(a, &c)
	if !a.Allowed {
		a.RetryAfter = a.ResetAfter
	}
}

// AppendFollowers appends an ask for each later quota of the chains in asks. It is for use within this module.
func AppendFollowers(n *Limiter, dst, asks []Ask) []Ask {
	for i := range asks {
		if a := &asks[i]; a.IsChain() {
			for _, l := range n.InForce().AppendChain(make([]*Limit, 0, crdt.MaxChain), a.Limit)[1:] {
				dst = append(dst, Ask{Key: a.Key, Decision: Decision{Limit: l}})
			}
		}
	}
	return dst
}
