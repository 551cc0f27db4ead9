package limiter

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// A spending chain is a list of quotas that are spent in order (see crdt.Definition.Then). A
// request has a single Ask for the whole chain, whose Limit is the first quota. A take reads the
// levels of all quotas, splits the cost into one share per quota, and takes the shares atomically,
// as it does for a group.

// Chain holds the additional results of an Ask whose limit starts a spending chain. The Level and
// the waits of such an Ask describe the whole chain. The arrays have one element per quota, in the
// order of limit.InForce.AppendChain.
type Chain struct {
	Spent              [crdt.MaxChain]int64 // the tokens taken from each quota
	Former             *api.Spent           // for a retry or a refund: the shares of quotas that a config edit has removed from the chain
	Capacity, ToppedUp crdt.Milli           // sums over all quotas; Capacity includes the top-ups
	WarnsAt            [crdt.MaxChain]uint8 // see Decision.WarnsAt
	Overflow           [crdt.MaxChain]bool  // the quota's tokens were taken from an overflow bucket
	Unlimited          bool                 // at least one quota is unlimited
	RenewsFirst        uint8                // the index of the quota whose window ends first; 0 if none renews
	Summed             bool                 // the result describes the whole chain; false for a credit, top-up or reset of one quota

	// IsEstimate says that the cost is a reservation's estimate, and not usage. The result does not
	// keep it.
	IsEstimate bool

	// ReachesStrict means that the request needs tokens from a strict quota, and permits this node
	// to take them. A take that reaches a strict quota while the flag is false only sets the flag
	// and takes nothing, so that the caller can forward the request to the leader.
	ReachesStrict bool
}

// IsChain reports whether an ask follows a spending chain.
func (a *Ask) IsChain() bool { return a.Limit.Then != "" && !a.Exempt }

// involvesChain reports whether an ask starts a spending chain, or names the last quota of one that
// has open estimates.
func (n *Limiter) involvesChain(asks []Ask) bool {
	for i := range asks {
		if a := &asks[i]; a.Limit.Then != "" || n.earlierMayHold(a.Limit, a.Key) {
			return true
		}
	}
	return false
}

// exceedsChain reports whether an ask's cost exceeds the total capacity of its chain, and if so,
// fills in the ask's result. It is always false if the chain has a prepaid quota, which is one with
// a base capacity of 0.
func (n *Limiter) exceedsChain(a *Ask) bool {
	c := n.balancesOf(a)
	rest := max(1, a.Cost)
	for _, l := range c.limits[:c.n] {
		rest -= l.Effective().Whole()
		if l.Base() == 0 || rest <= 0 {
			return false
		}
	}
	ReadChain(n, a)
	return true
}

// drawnChain tracks one chain during drawChains. ask is the index of its Ask in the request, and
// parts[from:to] are the asks for its shares.
type drawnChain struct {
	balances
	ask, from, to int
	shares        [crdt.MaxChain]int64 // zero if the chain does not cover the cost
}

// maxSplits is the maximum number of attempts to split and take one request. An attempt is repeated
// only if a concurrent take has drained one of the quotas.
const maxSplits = 100

// drawChains implements DrawHere for a request that includes spending chains. If a concurrent take
// changes a level between splitting the cost and taking the shares, it splits the cost again.
func (n *Limiter) drawChains(asks []Ask) bool {
	for i := range asks {
		if n.needsLock(&asks[i]) {
			n.estimates.Lock()
			defer n.estimates.Unlock()
			return n.locked.drawChains(asks)
		}
	}
	parts := make([]Ask, 0, crdt.MaxChain)
	chains := make([]drawnChain, 0, 1)
	for try := 1; ; try++ {
		parts, chains = n.splitAll(asks, parts[:0], chains[:0])
		if parts == nil {
			return false
		}
		ok := n.drawBuckets(parts)
		if !ok && try < maxSplits && lostRace(parts, chains) {
			continue
		}
		plain := parts
		for i := range asks {
			if asks[i].Limit.Then == "" {
				asks[i] = plain[0]
				asks[i].reportHeldRoom()
				plain = plain[1:]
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

// splitAll appends to the slice parts the asks that have no spending chain, followed by one ask for
// each quota's share of the other asks. It describes each chain in the slice chains. It returns nil
// slices if the request has to go to the leader of strict limits.
func (n *Limiter) splitAll(asks, parts []Ask, chains []drawnChain) ([]Ask, []drawnChain) {
	for i := range asks {
		if a := &asks[i]; a.Limit.Then == "" {
			parts = append(parts, a.leaving(n.heldRoom(a.Limit, a.Key)))
		}
	}
	for i := range asks {
		a := &asks[i]
		if a.Limit.Then == "" {
			continue
		}
		a.capCost()
		chains = append(chains, drawnChain{ask: i, from: len(parts)})
		c := &chains[len(chains)-1]
		takesNothing := a.Blocked || a.Exempt || a.TooLarge
		if takesNothing {
			c.balances = n.balancesOf(a)
		} else {
			c.balances = n.spendableBalances(a, parts)
		}
		c.deduct(a.Key, parts)
		n.readEstimates(&c.balances, a, parts)
		shares, fits, strict := c.decide(max(1, a.Cost), a.Chain.IsEstimate)
		switch {
		case takesNothing:
			parts = append(parts, *a)
		case strict && !a.Chain.ReachesStrict && !deniedOutright(asks):
			a.Chain.ReachesStrict = true
			return nil, nil
		case !fits: // the first quota denies and counts the request, even if its own tokens would cover the cost
			parts = append(parts, a.leaving(c.limits[0].Effective()))
		default:
			for k, share := range shares[:c.n] {
				c.shares[k] = share
				if share > 0 {
					parts = append(parts, Ask{Key: a.Key, Decision: Decision{Limit: c.limits[k], Cost: min(share, a.Cost)}, overdraft: c.held[k]})
				}
			}
		}
		c.to = len(parts)
	}
	return parts, chains
}

// lostRace reports whether a draw was denied only because buckets have lost tokens since they were
// read.
func lostRace(parts []Ask, chains []drawnChain) bool {
	if len(chains) == 0 || slices.ContainsFunc(parts[:chains[0].from], func(a Ask) bool { return !a.Allowed }) {
		return false
	}
	for i := range chains {
		c := &chains[i]
		wasCovered := c.shares != [crdt.MaxChain]int64{}
		deniedForOtherReason := func(a Ask) bool {
			mayHaveRaced := wasCovered && a.hasBucket && !a.Blocked
			return !a.Allowed && !mayHaveRaced
		}
		if slices.ContainsFunc(parts[c.from:c.to], deniedForOtherReason) {
			return false
		}
	}
	return true
}

// gather combines the results of a chain's shares into the result of its ask. The parameter taken
// says whether the request as a whole was allowed.
func (n *Limiter) gather(a *Ask, c *drawnChain, parts []Ask, taken bool) {
	a.Allowed = true
	a.Chain.Spent = [crdt.MaxChain]int64{}
	a.Chain.Overflow = [crdt.MaxChain]bool{}
	for i := range parts {
		p := &parts[i]
		a.Allowed = a.Allowed && p.Allowed
		a.Blocked = a.Blocked || p.Blocked
		a.Undecided = a.Undecided || p.Undecided
		a.Shared = a.Shared || p.Shared && len(parts) == 1
		for k, l := range c.limits[:c.n] {
			if taken && !p.Exempt && l.Series == p.Limit.Series {
				a.Chain.Spent[k] = p.Cost
				a.Chain.Overflow[k] = p.Shared && !p.Untaken
				c.levels[k] = p.Level
			}
		}
	}
	n.conclude(a, &c.balances)
}

// ReadChain sets the level, the sums and the waits of an ask from its chain.
func ReadChain(n *Limiter, a *Ask) {
	c := n.readBalances(a)
	n.conclude(a, &c)
}

// readBalances is balancesOf with the open estimates.
func (n *Limiter) readBalances(a *Ask) balances {
	if n.needsLock(a) {
		n.estimates.Lock()
		defer n.estimates.Unlock()
		n = n.locked
	}
	c := n.balancesOf(a)
	n.readEstimates(&c, a, nil)
	return c
}

// conclude sets the level, the sums, the warnings and the waits of an ask from the balances of its
// chain.
func (n *Limiter) conclude(a *Ask, c *balances) {
	a.Limit = c.limits[0]
	a.Level, _ = c.remaining()
	a.Chain = Chain{Spent: a.Chain.Spent, Overflow: a.Chain.Overflow, Former: a.Chain.Former, Summed: true, ReachesStrict: a.Chain.ReachesStrict}
	var resetsFirst *Limit
	for i, l := range c.limits[:c.n] {
		a.Chain.Capacity += l.Effective()
		a.Chain.ToppedUp += l.ToppedUp()
		a.Chain.Unlimited = a.Chain.Unlimited || l.Unlimited
		if !a.Exempt {
			a.Chain.WarnsAt[i] = l.WarnsAt(c.levels[i])
		}
		if renews(l) && (resetsFirst == nil || l.End().Before(resetsFirst.End())) {
			resetsFirst = l
			a.Chain.RenewsFirst = uint8(i)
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

// noteChainWarning makes Decision.WarnsAt describe the chain, for Go callers that get only the
// Decision.
func (a *Ask) noteChainWarning() {
	a.ofChain = a.Chain.Summed
	a.chainWarnsAt = slices.Max(a.Chain.WarnsAt[:])
}

// renews reports whether a quota gets new tokens when its window ends.
func renews(l *Limit) bool { return l.Window != crdt.Lifetime && l.Base() > 0 }

// ChargeReachesStrict reports whether the charge of an ask would reach a strict quota of its chain.
func ChargeReachesStrict(n *Limiter, a *Ask) bool {
	if !a.IsChain() {
		return false
	}
	c := n.spendableBalances(a, nil)
	_, strict := c.split(a.Cost)
	return strict
}

// ChargeChain splits an ask's cost over its spending chain, and charges the shares to this node's
// buckets.
func (n *Limiter) ChargeChain(a *Ask) {
	if n.needsLock(a) {
		n.estimates.Lock()
		defer n.estimates.Unlock()
		n = n.locked
	}
	n.charging.Lock()
	defer n.charging.Unlock()
	c := n.spendableBalances(a, nil)
	n.readEstimates(&c, a, nil)
	_, strict := c.split(a.Cost)
	payers := c.confirmed()
	shares, _ := payers.split(a.Cost)
	for i, l := range c.limits[:c.n] {
		_, a.Chain.Overflow[i] = n.AdjustAt(l, a.Key, shares[i])
	}
	a.Chain.Spent = shares
	a.Chain.ReachesStrict = a.Chain.ReachesStrict || strict
}

// predictChain is Predict for an ask with a chain.
func (n *Limiter) predictChain(a *Ask) {
	c := n.readBalances(a)
	_, fits, strict := c.decide(1, false)
	_, available := n.Coordinates()
	a.Undecided = strict && !available
	a.Allowed = !a.Undecided && fits
	n.conclude(a, &c)
	if !a.Allowed {
		a.RetryAfter = a.ResetAfter
	}
}

// AppendFollowers appends an ask for each later quota of the chains in asks.
func (n *Limiter) AppendFollowers(dst, asks []Ask) []Ask {
	for i := range asks {
		if a := &asks[i]; a.IsChain() {
			for _, l := range n.InForce().AppendChain(make([]*Limit, 0, crdt.MaxChain), a.Limit)[1:] {
				dst = append(dst, Ask{Key: a.Key, Decision: Decision{Limit: l}})
			}
		}
	}
	return dst
}
