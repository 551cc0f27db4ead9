package limit

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/plan"
)

// Each plan that says something of a limit has a Limit of its own: the same buckets, with other numbers. No state depends on a capacity, so
// another plan converts nothing.

// byPlan is a limit with the numbers of each plan, which all of them share.
type byPlan struct {
	customers *plan.Customers
	limits    []*Limit // by plan.Customers.ID. The first has the numbers for everybody, and nil means the same
}

func (p *byPlan) at(id uint16) *Limit {
	if int(id) < len(p.limits) && p.limits[id] != nil {
		return p.limits[id]
	}
	return p.limits[0]
}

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

// Of is the limit with the numbers that hold for a bucket, and tells whether its customer is blocked. If the customer's plan has
// changed, it brings the bucket to the new numbers.
func (l *Limit) Of(key string, b *crdt.Bucket, c *Customer) (_ *Limit, blocked bool) {
	if l.plans != nil {
		if now := l.plans.customers.Changes(); now != 0 { // otherwise nobody has a plan
			if c.Asked != now {
				s := l.standing(key)
				l.plans.at(s.Plan).Adopt(b, l.plans.at(c.Plan))
				*c = Customer{s, now}
			}
			if blocked = c.Blocked; l.sizes == nil {
				return l.plans.at(c.Plan), blocked
			}
		}
	}
	if l.sizes != nil && l.size == (Size{}) {
		return l.sizedBy(key), blocked
	}
	return l, blocked
}

// For is the limit with the numbers that hold for a bucket's key.
func (l *Limit) For(key string) *Limit {
	switch {
	case l.sizes != nil:
		return l.sizedBy(key)
	case l.plans == nil:
		return l
	}
	return l.plans.at(l.standing(key).Plan)
}

// ForCustomer returns the limit with the numbers of the customer's plan, and whether the customer is blocked. parts are those of the
// normalized key, in the order of Keys.
func (l *Limit) ForCustomer(parts []string) (_ *Limit, blocked bool) {
	if l.PlanChanges() == 0 {
		return l, false
	}
	s := l.standingOf(parts)
	return l.plans.at(s.Plan), s.Blocked
}

// Default returns the limit with the numbers for customers without a plan.
func (l *Limit) Default() *Limit {
	if l.plans == nil || l.sizes != nil {
		return l
	}
	return l.plans.at(0)
}

// partsOf returns the parts of a bucket's key.
func (l *Limit) partsOf(key string) []string { return api.Values(l.Shown(key), len(l.Keys)) }

// standing is standingOf for a bucket's key.
func (l *Limit) standing(key string) (all plan.Standing) {
	if l.PlanChanges() == 0 || IsOverflow(key) {
		return all
	}
	return l.standingOf(l.partsOf(key))
}

// standingOf finds the plan that holds for a key: of several parts the last one whose plan has numbers for this limit. A block of any part holds.
func (l *Limit) standingOf(parts []string) (all plan.Standing) {
	for i, value := range slices.Backward(parts) {
		s := l.plans.customers.Of(l.Keys[i], value)
		all.Blocked = all.Blocked || s.Blocked
		if all.Plan == 0 && l.plans.at(s.Plan) != l.plans.at(0) {
			all.Plan = s.Plan
		}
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
		switch one := l.plans.customers.Look(l.Keys[i], value); {
		case one.Blocked != "":
			return one
		case c.Plan == "" && one.Plan != "" && (l.plan == "" || one.Plan == l.plan):
			c = one
		}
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
	for id := range max(len(l.plans.limits), len(was.plans.limits)) {
		if l.plans.at(uint16(id)).differs(was.plans.at(uint16(id))) {
			return true
		}
	}
	return false
}

func (l *Limit) differs(was *Limit) bool {
	return l.Window == crdt.NoWindow && l.Policy == was.Policy && (l.Rate != was.Rate || l.Capacity < was.Capacity)
}

// Adopt brings a bucket from the numbers of was to those of l. What has come back so far did so at the old rate. A key that used more
// than the new capacity is empty, and owes no more than before. What was used of a quota stays used, also if a slip lowers it for a moment.
func (l *Limit) Adopt(b *crdt.Bucket, was *Limit) {
	if l.differs(was) {
		b.Advance(&was.Definition, l.Reading())
		b.Forgive(l.Capacity + max(0, b.Used()-was.Capacity))
	}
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
