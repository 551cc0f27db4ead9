package limit

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/key"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/plan"
)

// Each plan that says something of a limit has a Limit of its own: the same buckets, with other numbers. No state depends on a capacity, so
// another plan converts nothing.

// byPlan is a limit with the numbers of each plan, which all of them share.
type byPlan struct {
	customers *plan.Customers
	limits    []*Limit                                           // by plan.Customers.ID. The first has the numbers for everybody, and nil means the same
	tick      time.Duration                                      // of the refill clock
	withheld  func(p crdt.Policy, d time.Duration) time.Duration // see Registry.withheldFrom
	customs   customs
}

func (p *byPlan) at(id uint16) *Limit {
	if int(id) < len(p.limits) && p.limits[id] != nil {
		return p.limits[id]
	}
	return p.limits[0]
}

// has tells whether a plan has numbers for the limit.
func (p *byPlan) has(id uint16) bool { return p.at(id) != p.limits[0] }

// add adds a limit with the numbers of a plan.
func (p *byPlan) add(id uint16, l *Limit) {
	for len(p.limits) <= int(id) {
		p.limits = append(p.limits, nil)
	}
	l.plans, p.limits[id] = p, l
}

// Customer is what a bucket remembers of whose it is, until somebody's plan changes. So a take looks nobody up.
type Customer struct {
	plan.Standing
	Asked uint32 // plan.Customers.Changes when it was looked up; 0: nobody had a plan
}

// Varies tells whether numbers depend on the key. Otherwise a take need not ask Of.
func (l *Limit) Varies() bool { return l.plans != nil || l.sizes != nil }

// PlanChanges is another number after each change of somebody's plan. 0: there was none.
func (l *Limit) PlanChanges() uint32 {
	if l.plans == nil {
		return 0
	}
	return l.plans.customers.Changes()
}

// Of is the limit with the numbers that hold for a bucket, and tells whether its customer is blocked. It does not change the bucket.
func (l *Limit) Of(key string, b *crdt.Bucket, c *Customer) (_ *Limit, blocked bool) {
	if now := l.PlanChanges(); c.Asked != now {
		*c = Customer{l.standing(key), now}
	}
	var slots crdt.Milli
	if l.Window != crdt.NoWindow && !l.Stale(b) {
		slots = b.ToppedUp()
	}
	switch {
	case l.sizes != nil && l.size == (Size{}):
		return l.sizedBy(key), c.Blocked
	case l.sizes != nil || l.plans == nil:
		return l, c.Blocked
	case c.Flags&isCustom == 0 && slots == 0:
		return l.plans.at(c.Plan), c.Blocked
	}
	var room [maxParts]string
	return l.custom(c.Standing, key, l.appendParts(room[:0], key), slots), c.Blocked
}

const isCustom = plan.HasOverride | plan.HasGrant

// custom returns the limit with the numbers of a customer's plan, override and top-ups.
func (l *Limit) custom(s plan.Standing, key string, parts []string, slots crdt.Milli) *Limit {
	var override ledger.Override
	if s.Flags&plan.HasOverride != 0 {
		override = l.overrideOf(parts)
	}
	bought := topUps{slots: slots}
	if s.Flags&plan.HasGrant != 0 {
		bought.granted = l.plans.customers.Granted(l.Name, key, l.First)
	}
	return l.plans.at(s.Plan).with(override, bought)
}

// overrideOf returns the override that applies to a key.
func (l *Limit) overrideOf(parts []string) ledger.Override { return l.overrideAt(parts, 0) }

// overrideAt returns the override that applies to a key at a time; 0: now. The first customer that has numbers for this limit decides, as in
// standingOf.
func (l *Limit) overrideAt(parts []string, at crdt.Stamp) (o ledger.Override) {
	for i, value := range slices.Backward(parts) {
		stored, now := l.plans.customers.Override(l.Keys[i], value, l.Name)
		if o = stored.AsOf(cmp.Or(at, now)); o.IsSet() || l.plans.has(l.plans.customers.Of(l.Keys[i], value).Plan) {
			break
		}
	}
	return o
}

// For is the limit with the numbers that hold for a bucket's key, but for top-ups in the bucket's slots.
func (l *Limit) For(key string) *Limit {
	if l.sizes != nil {
		return l.sizedBy(key)
	}
	if l.PlanChanges() == 0 {
		return l.Default() // without splitting the key
	}
	var room [maxParts]string
	l, _ = l.ForCustomer(key, l.appendParts(room[:0], key))
	return l
}

// ForCustomer is For, and tells whether the customer is blocked. It goes by the parts of the normalized key, in the order of Keys, and leaves
// a sized limit as it is.
func (l *Limit) ForCustomer(key string, parts []string) (_ *Limit, blocked bool) {
	if l.PlanChanges() == 0 || IsOverflow(key) {
		return l.Default(), false
	}
	s := l.standingOf(key, parts)
	if l.sizes != nil {
		return l, s.Blocked
	}
	return l.custom(s, key, parts, 0), s.Blocked
}

// HasAccount tells whether a key's customer has a plan, an override or a grant. Such a key always gets a bucket of its own.
func (l *Limit) HasAccount(key string) bool { return Customer{Standing: l.standing(key)}.HasAccount() }

// HasAccount is Limit.HasAccount, as of the last call of Limit.Of.
func (c Customer) HasAccount() bool { return c.Flags&(plan.HasPlan|isCustom) != 0 }

// Slowest returns the limit in the plan that takes longest to refill a given amount. For a bucket's key whose plan is not known, it
// underestimates the refill.
func (l *Limit) Slowest(key string) *Limit {
	if l.sizes != nil || l.plans == nil {
		return l.For(key)
	}
	slowest := l.Default()
	for _, other := range l.plans.limits {
		if other != nil && slowest.Rate.Above(other.Rate) {
			slowest = other
		}
	}
	return slowest
}

// Default returns the limit with the numbers for customers without a plan.
func (l *Limit) Default() *Limit {
	if l.plans == nil || l.sizes != nil {
		return l
	}
	return l.plans.at(0)
}

const maxParts = key.MaxParts

// partsOf returns the parts of a bucket's key.
func (l *Limit) partsOf(bucket string) []string { return l.appendParts(nil, bucket) }

// appendParts appends the parts of a bucket's key to room.
func (l *Limit) appendParts(room []string, bucket string) []string {
	return key.Split(len(l.Keys), l.Shown(bucket), room)
}

// standing is standingOf for a bucket's key.
func (l *Limit) standing(key string) (all plan.Standing) {
	if l.PlanChanges() == 0 || IsOverflow(key) {
		return all
	}
	var room [maxParts]string
	return l.standingOf(key, l.appendParts(room[:0], key))
}

// standingOf finds the plan that holds for a key: of several parts the last one whose plan has numbers for this limit. A block of any part holds.
func (l *Limit) standingOf(key string, parts []string) (all plan.Standing) {
	for i, value := range slices.Backward(parts) {
		s := l.plans.customers.Of(l.Keys[i], value)
		all.Blocked, all.Flags = all.Blocked || s.Blocked, all.Flags|s.Flags
		if all.Plan == 0 && l.plans.has(s.Plan) {
			all.Plan = s.Plan
		}
	}
	all.Blocked = all.Blocked || l.networkBlock(parts).Blocked != ""
	if l.Window != crdt.NoWindow && l.plans.customers.Granted(l.Name, key, l.First) > 0 {
		all.Flags |= plan.HasGrant
	}
	return all
}

// Customer is who has the plan that holds for a key, or is blocked.
func (l *Limit) Customer(key string) crdt.Customer { return l.CustomerOf(l.partsOf(key)) }

// CustomerOf is Customer for the parts of a normalized key.
func (l *Limit) CustomerOf(parts []string) (c crdt.Customer) {
	if l.plans == nil {
		return c
	}
	for i, value := range slices.Backward(parts) {
		one := l.plans.customers.Look(l.Keys[i], value)
		if name, stored, _ := strings.Cut(one.Name, "="); stored != value && key.Parts(l.spec())[i].Hash {
			one.Name = name + "=" + value // the account is from before the key was hashed, and has the secret in its name
		}
		switch {
		case one.Blocked != "":
			return one
		case c.Plan == "" && one.Plan != "" && (l.plan == "" || one.Plan == l.plan):
			c = one
		}
	}
	if network := l.networkBlock(parts); network.Blocked != "" {
		return network
	}
	return c
}

// Blocked refuses a blocked customer.
func (l *Limit) Blocked(key string) error {
	if !l.standing(key).Blocked {
		return nil
	}
	c := l.Customer(key)
	return api.Blocked(c.Name, c.Blocked)
}

// Differs tells whether buckets have to be brought up to now before l holds instead of was, for some plan or for everybody.
func (l *Limit) Differs(was *Limit) bool {
	if l.plans == nil || was.plans == nil {
		return l.differs(was)
	}
	if l.Window == crdt.NoWindow && l.Policy == was.Policy && !slices.Equal(l.Keys, was.Keys) {
		return true // plans and overrides go by the names of the keys, so any bucket may get other numbers
	}
	for id := range uint16(max(len(l.plans.limits), len(was.plans.limits))) {
		// A plan that gains or loses its numbers changes which part of a key decides.
		if l.plans.at(id).differs(was.plans.at(id)) || l.Rate != (crdt.Rate{}) && l.plans.has(id) != was.plans.has(id) {
			return true
		}
	}
	return false
}

func (l *Limit) differs(was *Limit) bool {
	return l.Window == crdt.NoWindow && l.Policy == was.Policy && (l.Rate != was.Rate || l.Capacity < was.Capacity || l.Quota() != was.Quota() || l.Shadow && !was.Shadow)
}

// Adopt brings a bucket from the numbers of was to those of l. What has come back so far did so at the old rate. A key that used more
// than the new capacity is empty, and owes no more than before. What was used of a quota stays used, also if a slip lowers it for a moment.
func (l *Limit) Adopt(b *crdt.Bucket, was *Limit) {
	if l.differs(was) {
		b.Advance(&was.Definition, l.Reading())
		if was.Steps() { // its clock is ahead, and the step that it shows is owed. A mark at that step would stall the bucket
			b.Forgive(was.Capacity - b.LevelAt(&was.Definition, was.Reading()))
		}
		carryDebt(l, b, was.Capacity, was.Sliding > 0)
	}
}

// CarryDebt forgives usage of a token bucket whose capacity has become that of l, so that it owes no more than it did with its former capacity.
// It reports whether it has forgiven any. It is for use within this module.
func CarryDebt(l *Limit, b *crdt.Bucket, former crdt.Milli) bool {
	return carryDebt(l, b, former, b.HasCells())
}

// carryDebt is CarryDebt. If the cells of a sliding window hold the takes, its token bucket keeps only the debt. Otherwise it would go on denying
// at the new rate after those takes have left the window.
func carryDebt(l *Limit, b *crdt.Bucket, former crdt.Milli, cellsHoldTakes bool) bool {
	kept := max(0, b.Used()-former)
	if l.Sliding == 0 || !cellsHoldTakes {
		kept += l.Capacity
	}
	return b.Forgive(min(l.MostUsed(), kept))
}

// InPlan is the limit with the numbers of a plan, or itself if that says nothing of it.
func (l *Limit) InPlan(name string) *Limit {
	if l.plans == nil {
		return l
	}
	return l.plans.at(l.plans.customers.ID(name))
}

// Plan is whose numbers these are; "": everybody's.
func (l *Limit) Plan() string { return l.plan }
