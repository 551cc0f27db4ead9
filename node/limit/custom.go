package limit

import (
	"strings"
	"sync"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
)

// A customer with an override or a top-up has a Limit with numbers of its own. Customers with the same numbers share it.

// topUps is what a customer has bought in the present window.
type topUps struct {
	granted crdt.Milli // by grants. It is a part of Limit.Capacity
	slots   crdt.Milli // in the bucket's slots, where older nodes keep top-ups. The bucket adds it to its level by itself
}

// Effective returns the capacity with all top-ups: the most that a take may cost, and what headers and warnings go by.
func (l *Limit) Effective() crdt.Milli { return l.Capacity + l.topUps.slots }

// Base returns the capacity of the override, the plan or the limit, without top-ups.
func (l *Limit) Base() crdt.Milli { return l.Capacity - l.topUps.granted }

// ToppedUp returns the sum of the top-ups in the present window.
func (l *Limit) ToppedUp() crdt.Milli { return l.topUps.granted + l.topUps.slots }

// numbers is what makes one custom limit differ from another.
type numbers struct {
	plan *Limit
	Size
	topUps
	expires bool
}

// customs is the custom limits that were needed lately.
type customs struct {
	mu sync.RWMutex
	by map[numbers]*Limit
}

// maxCustoms bounds those of one limit, at some 700 bytes each. With more, they are made anew.
const maxCustoms = 50_000

// with returns a plan's limit with an override and top-ups.
func (l *Limit) with(o ledger.Override, bought topUps) *Limit {
	n := numbers{l, Size{l.configured(), l.Rate}, bought, o.Until != 0}
	switch {
	case o.Special == ledger.Unlimited:
		n.Capacity = crdt.Unlimited
	case o.Special == ledger.Zero || o.Capacity > 0:
		n.Capacity = min(o.Capacity, l.LargestCapacity()) // the limit may have got a shorter window
	}
	if o.Rate != (crdt.Rate{}) && l.RefillRate() != (crdt.Rate{}) { // the limit may have become a quota
		n.Rate = o.Rate
	}
	if n == (numbers{plan: l, Size: Size{l.configured(), l.Rate}}) {
		return l
	}
	c := &l.plans.customs
	c.mu.RLock()
	known := c.by[n]
	c.mu.RUnlock()
	if known != nil {
		return known
	}
	custom := *l
	custom.Rate, custom.topUps, custom.derived = n.Rate, bought, new(derivedValues)
	custom.expires = n.expires
	custom.setCapacity(n.Capacity)
	custom.Capacity += bought.granted
	custom.Withheld, custom.Early, custom.Idle = custom.withheld(), custom.early(l.plans.tick), custom.IdleTTL()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil || len(c.by) >= maxCustoms {
		c.by = map[numbers]*Limit{}
	}
	c.by[n] = &custom
	return &custom
}

// Erasure returns the merged tombstones of the customers in a bucket's key. Its At is 0 for most.
func (l *Limit) Erasure(key string) (all ledger.Erasure) {
	if l.plans == nil || !l.plans.customers.HasErased() || IsOverflow(key) {
		return all
	}
	if i := strings.LastIndexByte(key, 0); i > 0 && l.sizes == nil { // a rate follows the key, from when callers sized the limit
		key = key[:i]
	}
	for i, value := range l.partsOf(key) {
		e := l.plans.customers.Erasure(l.Keys[i], value)
		all.Merge(&e)
	}
	return all
}
