package plan

import (
	"container/heap"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
)

// A block with an expiry ends without a write. Lookups compare its expiry with the time of day. Tick does the rest: it invalidates what buckets
// have cached, and marks the block as ended, so that its entry counts as a tombstone. An override ends with Tick alone, so that a take
// reads no clock.

// When many expiries are due at once, these bound how long Tick holds the lock, and how long it takes.
const (
	endsPerLock  = 1024
	locksPerTick = 32
)

// Tick follows each step of the time of day. It must not be called concurrently.
func (c *Customers) Tick() {
	next, last := crdt.Stamp(c.nextEnd.Load()), crdt.Stamp(c.lastEnd.Load())
	if next == 0 && last == 0 {
		return
	}
	switch now := crdt.StampAt(c.Now()); {
	case now < last:
		c.resume()
	case next != 0 && next <= now:
		c.endDue(now)
	}
}

// endDue marks the blocks and overrides that are due as ended, or some of them.
func (c *Customers) endDue(now crdt.Stamp) {
	for i, more := 0, true; more && i < locksPerTick; i++ {
		c.table.Lock()
		n := 0
		for ; n < endsPerLock && len(c.temporary) > 0 && c.temporary.next() <= now; n++ {
			c.refresh(c.temporary[0])
		}
		c.Invalidate()
		c.table.Unlock()
		more = n == endsPerLock
	}
}

// HasExpired tells whether any block or override has ended since the node started. It takes no lock.
func (c *Customers) HasExpired() bool { return c.lastEnd.Load() != 0 }

// resume brings back the blocks and overrides that ended by a clock that has been set back since.
func (c *Customers) resume() {
	c.lastEnd.Store(0)
	c.walk(1, func() int { return len(c.table.All) }, true, func(place uint32) bool {
		if e := c.table.All[place]; e.terms != nil && (e.terms.ended || e.hasEndedOverride()) {
			c.refresh(e)
		}
		return true
	})
	c.Invalidate()
}

// refresh decides again which of an entry's block and overrides have ended. Caller holds the lock.
func (c *Customers) refresh(e *customer) {
	c.leave(e)
	c.enter(e)
}

// hasEnded reads the clock only for a block with an expiry.
func (c *Customers) hasEnded(t ledger.Terms) bool {
	return t.Until != 0 && t.Ended(crdt.StampAt(c.Now()))
}

// isBlocked tells whether an entry has a block that is in force. Caller holds the lock.
func (c *Customers) isBlocked(e *customer) bool {
	return e.hasBlock() && (e.terms == nil || !c.hasEnded(e.terms.Terms))
}

// isSetNow tells whether an account has more than tombstones and values that have ended.
func (c *Customers) isSetNow(a ledger.Account) bool {
	if c.hasEnded(a.Block.Terms) {
		a.Block.Value = ""
	}
	if a.LastEnd() != 0 {
		a.EndOverrides(crdt.StampAt(c.Now()))
	}
	return a.IsSet()
}

// schedule marks what has ended of an entry, and notes its next expiry. Caller holds the lock.
func (c *Customers) schedule(e *customer) {
	t, now := e.terms, crdt.StampAt(c.Now())
	t.ended, t.asOf, t.next = t.Ended(now), now, 0
	note := func(until crdt.Stamp) {
		if until <= now {
			c.lastEnd.Store(max(c.lastEnd.Load(), uint64(until)))
		} else if t.next == 0 || until < t.next {
			t.next = until
		}
	}
	note(t.Until)
	for _, o := range e.account().Overrides {
		note(o.Until)
	}
	if t.next != 0 {
		heap.Push(&c.temporary, e)
		c.nextEnd.Store(uint64(c.temporary.next()))
	}
}

// unschedule undoes schedule. Caller holds the lock.
func (c *Customers) unschedule(e *customer) {
	if e.terms.next != 0 {
		heap.Remove(&c.temporary, e.terms.index)
		c.nextEnd.Store(uint64(c.temporary.next()))
	}
}

// expiries is a heap of the entries that have a next expiry, with the earliest first.
type expiries []*customer

// next returns the earliest expiry, or 0.
func (h *expiries) next() crdt.Stamp {
	if len(*h) == 0 {
		return 0
	}
	return (*h)[0].terms.next
}

func (h *expiries) Len() int           { return len(*h) }
func (h *expiries) Less(i, j int) bool { return (*h)[i].terms.next < (*h)[j].terms.next }

func (h *expiries) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].terms.index, all[j].terms.index = i, j
}

func (h *expiries) Push(x any) {
	e := x.(*customer)
	e.terms.index, *h = len(*h), append(*h, e)
}

func (h *expiries) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
