package plan

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// Len is how many records a node has.
type Len struct{ Customers, Grants, Tombstones int }

// Len returns the current numbers of records, which Most, MostGrants and MostTombstones limit.
func (c *Customers) Len() Len {
	c.table.RLock()
	defer c.table.RUnlock()
	return Len{c.live, len(c.grants.rows), c.tombstones()}
}

func (c *Customers) tombstones() int {
	return max(0, len(c.table.All)-1) - len(c.free) - c.live + len(c.erasures.rows)
}

// PerPlan counts the customers of each plan.
func (c *Customers) PerPlan() map[string]int {
	counts := map[string]int{}
	c.table.Walk(func(_ uint32, e *customer) {
		if e.Plan != "" {
			counts[e.Plan]++
		}
	})
	return counts
}

// Page lists the customers that have a plan or a block. The parameter from is the table index at
// which to start, and most is the page size. The result next is the index at which to continue, or
// 0 if there are no more.
func (c *Customers) Page(from uint32, most int) (page []crdt.Customer, next uint32) {
	accounts, next := c.Select(from, most, func(a *ledger.Account) bool { return a.Plan.Value != "" || a.Block.Value != "" })
	for i := range accounts {
		page = append(page, summary(&accounts[i]))
	}
	return page, next
}

// Select is like Page, but returns the accounts that have a plan, a block or an override and for
// which keep returns true. keep must not call c.
func (c *Customers) Select(from uint32, most int, keep func(*ledger.Account) bool) (page []ledger.Account, next uint32) {
	var a ledger.Account
	next = c.walk(from, func() int { return len(c.table.All) }, false, func(row uint32) bool {
		e := c.table.All[row]
		if a = c.current(e); !a.IsSet() || !keep(&a) {
			return true
		}
		if len(page) == most {
			return false
		}
		page = append(page, a)
		return true
	})
	return page, next
}

// walk calls visit for each table index in the range [from, end()). It holds the lock, exclusively
// if the parameter writes is true, and releases it briefly after every 256 indexes. It returns the
// index for which visit returned false, or 0.
func (c *Customers) walk(from uint32, end func() int, writes bool, visit func(row uint32) bool) uint32 {
	const atOnce = 256
	lock := c.table.RLocker()
	if writes {
		lock = &c.table
	}
	lock.Lock()
	defer lock.Unlock()
	for row := max(1, from); int(row) < end(); row++ {
		if !visit(row) {
			return row
		}
		if row%atOnce == 0 {
			lock.Unlock()
			lock.Lock() //nolint:staticcheck // the lock was released so that waiting takes can run
		}
	}
	return 0
}
