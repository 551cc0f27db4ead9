package limit

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Each plan that configures a limit gets its own Limit, a variant that uses the same buckets with a
// different capacity and rate. Buckets store usage and not a capacity, so they need no conversion
// when a customer changes plans.

// byPlan holds the variants of one limit for all plans. All variants point to the same byPlan.
type byPlan struct {
	customers *plan.Customers
	limits    []*Limit                                           // indexed by plan ID; index 0 is the default, which also applies for nil entries
	withheld  func(p crdt.Policy, d time.Duration) time.Duration // see Registry.withheldFrom
	clients   []clientSize                                       // of all limits in the set
	customs   customs
	linked    atomic.Pointer[[]*Limit] // the other quotas of the limit's spending chains; see linkChains
}

func (p *byPlan) at(id uint16) *Limit {
	if int(id) < len(p.limits) && p.limits[id] != nil {
		return p.limits[id]
	}
	return p.limits[0]
}

// has reports whether the plan with this ID configures the limit.
func (p *byPlan) has(id uint16) bool { return p.at(id) != p.limits[0] }

// add registers l as the variant for the plan with this ID.
func (p *byPlan) add(id uint16, l *Limit) {
	for len(p.limits) <= int(id) {
		p.limits = append(p.limits, nil)
	}
	p.limits[id] = l
	l.plans = p
}

// Customer caches the account status of a bucket's customer in the bucket, so that a take needs no
// account lookup. The cache is valid until any account changes.
type Customer struct {
	plan.Standing
	Asked uint32 // the value of PlanChanges at the time of the lookup
}

// PlanChanges returns a counter that changes whenever cached account lookups become invalid. It
// returns 0 as long as no customer has an account.
func (l *Limit) PlanChanges() uint32 {
	if l.plans == nil {
		return 0
	}
	return l.plans.customers.Changes()
}

// Of returns the variant of the limit that applies to bucket b, with the customer's plan, override
// and top-ups, and reports whether the customer is blocked. It refreshes the cache c if that is out
// of date, and does not change b.
func (l *Limit) Of(key string, b *crdt.Bucket, c *Customer) (_ *Limit, blocked bool) {
	if now := l.PlanChanges(); c.Asked != now {
		*c = Customer{l.standingInChain(key), now}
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

// custom returns the variant of the limit for a customer's plan, override and top-ups. slots is the
// sum of the top-ups stored in the bucket's slots.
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

// overrideAt returns the override that applies to a key at a given time, or now if at is 0. As in
// standingOf, the last part of the key whose override or plan configures this limit takes precedence.
func (l *Limit) overrideAt(parts []string, at crdt.Stamp) (o ledger.Override) {
	for i, value := range slices.Backward(parts) {
		stored, now := l.plans.customers.Override(l.Keys[i], value, l.Name)
		o = stored.AsOf(cmp.Or(at, now))
		if o.IsSet() || l.plans.has(l.plans.customers.Of(l.Keys[i], value).Plan) {
			break
		}
	}
	return o
}

// For returns the variant of the limit that applies to a bucket key. Unlike Of, it does not read
// the bucket, so it omits top-ups that are stored in the bucket's slots.
func (l *Limit) For(key string) *Limit {
	if l.sizes != nil {
		return l.sizedBy(key)
	}
	if l.PlanChanges() == 0 {
		return l.Default() // avoids the cost of splitting the key
	}
	var room [maxParts]string
	l, _ = l.ForCustomer(key, l.appendParts(room[:0], key))
	return l
}

// ForCustomer is like For, and also reports whether the customer is blocked. It identifies the
// customer by parts, the parts of the normalized key in the order of Keys. It returns a
// caller-sized limit unchanged.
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

// HasAccount reports whether a key's customer has a plan, an override or a grant. The grant may be
// for any quota of the limit's spending chains. Such a key always gets its own bucket, never an
// overflow bucket.
func (l *Limit) HasAccount(key string) bool {
	return Customer{Standing: l.standingInChain(key)}.HasAccount()
}

// HasAccount is like Limit.HasAccount, but uses the status that the last call of Limit.Of has cached.
func (c Customer) HasAccount() bool { return c.Flags&(plan.HasPlan|isCustom|hasLinkedGrant) != 0 }

// Slowest returns the plan variant with the lowest refill rate. Using it for a key whose plan is
// not known never overestimates the refill that a plan gives.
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

// Default returns the variant of the limit for customers without a plan.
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

// standing is like standingOf, but splits the bucket key itself.
func (l *Limit) standing(key string) (all plan.Standing) {
	if l.PlanChanges() == 0 || IsOverflow(key) {
		return all
	}
	var room [maxParts]string
	return l.standingOf(key, l.appendParts(room[:0], key))
}

// standingOf combines the account status of all parts of a key. The plan is that of the last part
// whose plan configures this limit. The key is blocked if any part is blocked.
func (l *Limit) standingOf(key string, parts []string) (all plan.Standing) {
	for i, value := range slices.Backward(parts) {
		s := l.plans.customers.Of(l.Keys[i], value)
		all.Blocked = all.Blocked || s.Blocked
		all.Flags |= s.Flags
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

// Customer returns the blocked customer among the parts of a key, or if there is none, the customer
// whose plan applies. It returns the zero value if there is neither.
func (l *Limit) Customer(key string) crdt.Customer { return l.CustomerOf(l.partsOf(key)) }

// CustomerOf is like Customer, but takes the parts of a normalized key.
func (l *Limit) CustomerOf(parts []string) (c crdt.Customer) {
	if l.plans == nil {
		return c
	}
	for i, value := range slices.Backward(parts) {
		one := l.plans.customers.Look(l.Keys[i], value)
		name, stored, _ := strings.Cut(one.Name, "=")
		if stored != value && key.Parts(l.KeySpec)[i].Hash {
			one.Name = name + "=" + value // the account predates hashing of this key, so its name contains the secret; show the hash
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

// Blocked returns an error if the key's customer is blocked, and otherwise nil.
func (l *Limit) Blocked(key string) error {
	if !l.standing(key).Blocked {
		return nil
	}
	return api.Blocked(l.Customer(key).Name)
}

// Differs reports whether existing buckets must be adjusted with Adopt before l replaces was,
// because the default variant or that of any plan has changed.
func (l *Limit) Differs(was *Limit) bool {
	if l.plans == nil || was.plans == nil {
		return l.differs(was)
	}
	if l.Window == crdt.NoWindow && l.Policy == was.Policy && !slices.Equal(l.Keys, was.Keys) {
		return true // plans and overrides are looked up by key name, so any bucket's capacity and rate may change
	}
	for id := range uint16(max(len(l.plans.limits), len(was.plans.limits))) {
		// If a plan starts or stops configuring the limit, a different part of a composite key may
		// determine the plan.
		if l.plans.at(id).differs(was.plans.at(id)) || l.Rate != (crdt.Rate{}) && l.plans.has(id) != was.plans.has(id) {
			return true
		}
	}
	return false
}

// differs is Differs for a single variant.
func (l *Limit) differs(was *Limit) bool {
	if l.Window != crdt.NoWindow || l.Policy != was.Policy {
		return false
	}
	entersShadow := l.Shadow && !was.Shadow
	changesWindow := l.Quota() != was.Quota() || l.Sliding != was.Sliding // it sets the rate of each override
	changesRate := l.Rate != was.Rate || l.MostRate() != was.MostRate()   // overflow buckets refill at the highest rate that callers may supply
	return changesRate || l.Capacity < was.Capacity || changesWindow || entersShadow
}

// Adopt adjusts a bucket whose limit changes from was to l. It first refills the bucket up to now
// at the old rate. If the key has used more than the new capacity, the bucket becomes empty, but
// its debt does not grow. A quota's usage is never changed, so it survives a capacity that is
// briefly lowered by mistake.
func (l *Limit) Adopt(b *crdt.Bucket, was *Limit) {
	if l.differs(was) {
		at := l.Reading()
		if !was.Steps() { // the clock of a new short window may be behind
			at = max(at, was.Reading())
		}
		b.Advance(&was.Definition, at)
		// A short window refills a whole window in advance (see stepClock), and the bucket is owed
		// that refill. Forgive the amount directly. Advancing b.Mark to the step instead would put
		// it ahead of the refill clock, and stop the refill until that clock has caught up.
		if was.Steps() {
			b.Forgive(was.Capacity - b.LevelAt(&was.Definition, was.Reading()))
		}
		carryDebt(l, b, was.Capacity, was.Sliding > 0 && (l.Capacity != was.Capacity || l.Sliding != was.Sliding))
	}
}

// CarryDebt adjusts a token bucket whose capacity has changed from former to that of l. It forgives
// as much usage as is needed to keep the bucket's debt from growing, and reports whether it forgave
// any.
func (l *Limit) CarryDebt(b *crdt.Bucket, former crdt.Milli) bool {
	return carryDebt(l, b, former, b.HasCells() && former != l.Capacity)
}

// carryDebt implements CarryDebt. cellsHoldTakes means that the usage is also recorded in a sliding
// window's log of takes. If l is a sliding window too, its token bucket then keeps only the debt.
// Otherwise the token bucket would go on denying at the new rate after those takes have left the
// window.
func carryDebt(l *Limit, b *crdt.Bucket, former crdt.Milli, cellsHoldTakes bool) bool {
	kept := max(0, b.Used()-former)
	if l.Sliding == 0 || !cellsHoldTakes {
		kept += l.Capacity
	}
	return b.Forgive(min(l.MostUsed(), kept))
}

// InPlan returns the variant of the limit for the named plan, or the default variant if the plan
// does not configure the limit.
func (l *Limit) InPlan(name string) *Limit {
	if l.plans == nil {
		return l
	}
	return l.plans.at(l.plans.customers.ID(name))
}

// Plan returns the name of the plan that this variant belongs to, or "" for the default variant.
func (l *Limit) Plan() string { return l.plan }
