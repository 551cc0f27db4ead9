package plan

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// Standing summarizes a customer's account for rate limit decisions.
type Standing struct {
	Plan    uint16 // the plan's ID; 0 if the customer has no plan
	Blocked bool
	Flags   Flags
}

// Flags indicates which further records of a customer a limit has to look up.
type Flags uint8

// The flags.
const (
	HasPlan Flags = 1 << iota // set even if the plan defines nothing for a given limit
	HasOverride
	HasGrant // the key has a top-up; set by package limit, as top-ups belong to buckets
	WasErased
	HadOverride // the customer has an override that has expired
)

// Changes returns a counter that changes whenever a record changes. Callers may cache the results
// of lookups while it stays the same. It is 0 until there is a record.
func (c *Customers) Changes() uint32 { return c.changes.Load() }

// Invalidate advances Changes, so that callers discard their cached lookups. Call it when the
// definitions of the plans have changed.
func (c *Customers) Invalidate() {
	if c.changes.Add(1) == 0 {
		c.changes.Add(1)
	}
}

// Of returns the Standing of the customer key=value, where value is normalized as limits count it.
// It does not consider blocked networks; see NetworkBlock.
func (c *Customers) Of(key, value string) (s Standing) {
	who := ledger.WhoIs(key, value)
	c.table.RLock()
	defer c.table.RUnlock()
	if c.erasures.get(who) != nil {
		s.Flags |= WasErased
	}
	if e := c.at(who); e != nil {
		s.Plan, s.Blocked = e.plan, c.isBlocked(e)
		if e.Plan != "" {
			s.Flags |= HasPlan
		}
		if e.hasOverride() {
			s.Flags |= HasOverride
		}
		if e.hasEndedOverride() {
			s.Flags |= HadOverride
		}
	}
	return s
}

// Override returns a customer's override of a limit, even if it has expired, and the time against
// which to check its expiry. It does not allocate.
func (c *Customers) Override(key, value, limit string) (o ledger.Override, asOf crdt.Stamp) {
	who := ledger.WhoIs(key, value)
	c.table.RLock()
	defer c.table.RUnlock()
	if e := c.at(who); e != nil {
		a := e.account()
		return a.Override(limit), e.asOf()
	}
	return o, 0
}

// at returns a customer's entry, or nil if there is none. Caller holds the lock.
func (c *Customers) at(who ledger.Who) *customer {
	if row := c.rowOf(who); row != 0 {
		return c.table.All[row]
	}
	return nil
}

// Look returns a customer's plan and block.
func (c *Customers) Look(key, value string) crdt.Customer {
	a := c.Account(key, value)
	return summary(&a)
}

// summary returns an account's plan and block.
func summary(a *ledger.Account) crdt.Customer {
	return crdt.Customer{Name: a.Name, Plan: a.Plan.Value, Blocked: a.Block.Value, At: max(a.Plan.At, a.Block.At)}
}

// current returns an entry's account, in which an expired block or override appears as removed.
// Caller holds the lock.
func (c *Customers) current(e *customer) ledger.Account {
	a := e.account()
	if !c.isBlocked(e) {
		a.Block.Value, a.Block.Terms = "", ledger.Terms{}
	}
	a.EndOverrides(e.asOf())
	if a.Literal { // the name may hold a secret that looks like a hash, and callers would show it as one
		c.dropSecret(&a)
	}
	return a
}

// Account returns all that is known of a customer. A block or an override that has ended appears as
// removed.
func (c *Customers) Account(key, value string) ledger.Account {
	who := ledger.WhoIs(key, value)
	c.table.RLock()
	defer c.table.RUnlock()
	if e := c.at(who); e != nil {
		return c.current(e)
	}
	return ledger.Account{Name: key + "=" + value}
}
