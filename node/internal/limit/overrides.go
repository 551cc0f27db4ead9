package limit

import (
	"strings"
	"sync"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// A customer with an override or a top-up gets a custom variant of the Limit. Customers with the
// same capacity, rate and top-ups share one variant.

// topUps holds the top-ups of a customer in the current window, by where they are stored.
type topUps struct {
	granted crdt.Milli // stored as grants in the customer's account; included in Limit.Capacity
	slots   crdt.Milli // stored in the bucket's slots by Limiter.TopUp, or by an earlier release; the bucket includes them in its level
}

// Effective returns the capacity including all top-ups. It is the highest cost that a take may
// have, and the basis of response headers and warnings.
func (l *Limit) Effective() crdt.Milli { return l.Capacity + l.topUps.slots }

// Base returns the capacity of the override, the plan or the limit, without top-ups.
func (l *Limit) Base() crdt.Milli { return l.Capacity - l.topUps.granted }

// ToppedUp returns the sum of the top-ups in the present window.
func (l *Limit) ToppedUp() crdt.Milli { return l.topUps.granted + l.topUps.slots }

// numbers is the cache key of a custom variant.
type numbers struct {
	plan *Limit
	Size
	topUps
	expires bool
}

// customs caches the recently used custom variants of one limit.
type customs struct {
	mu sync.RWMutex
	by map[numbers]*Limit
}

// maxCustoms is the maximum number of cached custom variants of one limit, at about 700 bytes each.
// When the cache is full, it is cleared.
const maxCustoms = 50_000

// with returns the variant of l, a plan's limit, that has an override and top-ups applied. It
// returns l if they change nothing.
func (l *Limit) with(o ledger.Override, bought topUps) *Limit {
	n := numbers{l, Size{l.configured(), l.Rate}, bought, o.Until != 0}
	switch {
	case o.Special == ledger.Unlimited:
		n.Capacity = crdt.Unlimited
	case o.Special == ledger.Zero || o.Capacity > 0:
		n.Capacity = min(o.Capacity, l.LargestCapacity()) // the window may have been shortened since the override was set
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
	custom.Rate = n.Rate
	custom.topUps = bought
	custom.derived = new(derivedValues)
	custom.expires = n.expires
	custom.setCapacity(n.Capacity)
	custom.Capacity += bought.granted
	custom.Withheld = custom.withheld()
	custom.bridgeTicks()
	custom.Idle = custom.IdleTTL()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil || len(c.by) >= maxCustoms {
		c.by = map[numbers]*Limit{}
	}
	c.by[n] = &custom
	return &custom
}

// Erasure returns the merged tombstones of the customers in a bucket key. Its At is 0 if none of
// them was erased.
func (l *Limit) Erasure(key string) (all ledger.Erasure) {
	if l.plans == nil || !l.plans.customers.HasErased() || IsOverflow(key) {
		return all
	}
	if i := strings.LastIndexByte(key, 0); i > 0 && l.sizes == nil { // strip a rate suffix left from when the limit was caller-sized
		key = key[:i]
	}
	for i, value := range l.partsOf(key) {
		e := l.plans.customers.Erasure(l.Keys[i], value)
		all.Merge(&e)
	}
	return all
}
