package plan

import (
	"container/heap"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// A block with an expiry ends without a write, because lookups compare its expiry with the wall
// clock. Tick then invalidates the lookups that buckets have cached, and marks the block as ended,
// so that its entry counts as a tombstone. An override expires only through Tick, so that a take
// does not have to read the clock.

// When many expiries are due at once, these bound how long Tick holds the lock, and how long it takes.
const (
	endsPerLock  = 1024
	locksPerTick = 32
)

// Tick processes the blocks and overrides that have expired, and restores them if the clock was set
// back. The node calls it on every tick. It must not be called concurrently.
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

// endDue marks expired blocks and overrides as ended. It handles at most endsPerLock*locksPerTick
// entries, and leaves the rest for the next Tick.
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

// HasExpired reports whether any block or override has ended since the node started. It takes no lock.
func (c *Customers) HasExpired() bool { return c.lastEnd.Load() != 0 }

// resume restores the blocks and overrides that were marked as ended but are valid again, because
// the clock has been set back.
func (c *Customers) resume() {
	c.lastEnd.Store(0)
	c.walk(1, func() int { return len(c.table.All) }, true, func(row uint32) bool {
		if e := c.table.All[row]; e.terms != nil && (e.terms.ended || e.hasEndedOverride()) {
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

// hasEnded reports whether a block has expired. It reads the clock only if the block has an expiry.
func (c *Customers) hasEnded(t ledger.Terms) bool {
	return t.Until != 0 && t.Ended(crdt.StampAt(c.Now()))
}

// isBlocked reports whether an entry has a block that has not expired. Caller holds the lock.
func (c *Customers) isBlocked(e *customer) bool {
	return e.hasBlock() && (e.terms == nil || !c.hasEnded(e.terms.Terms))
}

// isSetNow reports whether an account has a plan, or a block or an override that has not expired.
func (c *Customers) isSetNow(a ledger.Account) bool {
	if c.hasEnded(a.Block.Terms) {
		a.Block.Value = ""
	}
	if a.LastEnd() != 0 {
		a.EndOverrides(crdt.StampAt(c.Now()))
	}
	return a.IsSet()
}

// schedule marks an entry's expired block and overrides as ended, and adds the entry to the heap if
// it has a future expiry. Caller holds the lock.
func (c *Customers) schedule(e *customer) {
	t, now := e.terms, crdt.StampAt(c.Now())
	t.ended = t.Ended(now)
	t.asOf = now
	t.next = 0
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
