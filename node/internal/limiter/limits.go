package limiter

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter/hotkeys"
)

// What the answers of a Limiter refer to.
type (
	Limit = limit.Limit
	Top   = hotkeys.Top
)

// apply puts a set in force. It may come from this node's file or from a peer. If buckets have to be adapted to new capacities or rates, it walks over
// all of them, while takes go on.
func (n *Limiter) apply(set *crdt.Set) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	old := n.store.InForce()
	next, err := n.registry.Apply(set, old)
	if err != nil {
		return err
	}
	for _, l := range next.All {
		if was := old.Find(l.Name); was != nil {
			l.Offered = n.granted(was)
		}
	}
	n.store.Activate(next, n.following.Load() == 0) // the cluster's buckets have been under a peer's limits all along
	n.warnMissing()
	return nil
}

// roll starts the quota windows that are due. A node that does not know the time yet starts none, but a share from before its restart ends
// with its window.
func (n *Limiter) roll() {
	now, corrections := n.clock.Tick()
	n.store.InForce().Step(now)
	mayRoll := n.clock.Known() || corrections == 0 && n.resumed.Load()
	if !mayRoll || !n.mu.TryLock() {
		return // new limits are being applied; the next call does it
	}
	defer n.mu.Unlock()
	old := n.store.InForce()
	if next, err := n.registry.Roll(old, n.corrections != corrections); err == nil { // their names and zones are known
		if n.corrections = corrections; next != old {
			n.store.Roll(next)
		}
	}
}

// ResumeShares lets a node that was away only briefly spend what its previous run could. The
// map is from limit.ShareOf, and must not change.
func (n *Limiter) ResumeShares(shares map[string]float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.registry.Shares = shares
	n.resumed.Store(true)
	old := n.store.InForce()
	if next, err := n.registry.Roll(old, true); err == nil && next != old { // their names and zones are known
		n.store.Roll(next)
	}
}

// granted is what refill has offered on this node since it caught up, before the cap: what the
// clock jumped before, as the node heard of it, was offered by others.
func (n *Limiter) granted(l *Limit) crdt.Milli {
	if !n.CaughtUp() {
		return 0
	}
	return l.Offered + l.MostRate().Fill(max(l.Since, n.began[l.Policy]), l.LastTick())
}

// InForce returns the current set of limits, which is immutable. A reload can come between any two calls of Find, Named or Limits, so a request that
// needs more than one lookup makes them all in one set.
func (n *Limiter) InForce() *limit.InForce {
	f := n.store.InForce()
	if n.afterRead != nil {
		n.afterRead()
	}
	return f
}

// Edition is that of the limits in force.
func (n *Limiter) Edition() crdt.Edition { return n.InForce().Set.Edition }

// Find is the limit of a name that is in force; nil: there is none.
func (n *Limiter) Find(name string) *Limit { return n.InForce().Find(name) }

// Named is the limits that a name stands for: those of a group, or one. nil: none.
func (n *Limiter) Named(name string) []*Limit { return n.InForce().Named(name) }

// Limits is the limits in force, and their version.
func (n *Limiter) Limits() ([]*Limit, uint64) {
	f := n.InForce()
	return slices.Clone(f.All), f.Set.Edition.Version()
}

// Uses tells whether a limit in force has this policy.
func (n *Limiter) Uses(p crdt.Policy) bool {
	return slices.ContainsFunc(n.InForce().All, func(l *Limit) bool { return l.Policy == p })
}

// MaxInFlight is how many calls this side of a partition may run at once.
func (n *Limiter) MaxInFlight(l *Limit) int64 {
	// A starting node takes missing members for a new partition, in whose first seconds even an open limit has only a share.
	staysOpen := l.Policy == crdt.Open && n.resumed.Load() && !n.CaughtUp()
	if l.Unlimited || l.Strict || staysOpen {
		return l.Capacity.Whole()
	}
	return int64(n.refill.State.Load().Spendable(l.Policy, l.Capacity) / crdt.Token)
}

// Plans is the names of the plans that are in force, sorted.
func (n *Limiter) Plans() []string { return n.InForce().Plans }

// HasPlan tells whether a plan is in force.
func (n *Limiter) HasPlan(name string) bool {
	_, ok := slices.BinarySearch(n.Plans(), name)
	return ok
}

// warnMissing says which plans are not in the new limits any more, though customers have them.
func (n *Limiter) warnMissing() {
	if n.registry.Customers == nil {
		return
	}
	for name, customers := range n.registry.Customers.PerPlan() {
		if !n.HasPlan(name) {
			n.log.Warn("plans: a plan that is still assigned to customers is no longer in the config; they get the default limits", "plan", name, "customers", customers)
		}
	}
}

// KeyNames is what limits count by.
func (n *Limiter) KeyNames() (names []string) {
	for _, l := range n.InForce().All {
		names = append(names, l.Keys...)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// Counted is what limits count a customer by: of an API key its hash, and of an address its network. Limits may differ in that.
// A network that contains several clients stays a network, without its host bits.
func (n *Limiter) Counted(key, value string) (values []string, err error) {
	for _, l := range n.InForce().All {
		for i, name := range l.Keys {
			if !strings.EqualFold(name, key) {
				continue
			}
			counted, err := l.CountedValue(i, value)
			if err != nil {
				return nil, err
			}
			values = append(values, counted)
		}
	}
	if len(values) == 0 {
		return nil, api.Refuse("no limit is keyed by %.64s (available keys: %s)", api.Redact(key), strings.Join(n.KeyNames(), ", "))
	}
	return slices.Compact(slices.Sorted(slices.Values(values))), nil
}
