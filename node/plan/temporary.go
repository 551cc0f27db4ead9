package plan

import (
	"container/heap"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
)

// A block with an expiry ends without a write. Lookups compare its expiry with the time of day. Tick does the rest: it invalidates what buckets
// have cached, and marks the block as ended, so that its entry counts as a tombstone.

// endsPerTick bounds how long Tick holds the lock when many blocks end at once.
const endsPerTick = 1024

// Tick follows each step of the time of day. It must not be called concurrently.
func (c *Customers) Tick() {
	next, last := crdt.Stamp(c.nextEnd.Load()), crdt.Stamp(c.lastEnd.Load())
	if next == 0 && last == 0 {
		return
	}
	switch now := crdt.StampAt(c.Now()); {
	case now < last:
		c.resumeBlocks()
	case next != 0 && next <= now:
		c.endBlocks(now)
	}
}

// endBlocks marks some of the blocks that are due as ended.
func (c *Customers) endBlocks(now crdt.Stamp) {
	c.table.Lock()
	defer c.table.Unlock()
	for n := 0; n < endsPerTick && len(c.temporary) > 0 && c.temporary[0].terms.Ended(now); n++ {
		c.refresh(c.temporary[0])
	}
	c.Invalidate()
}

// resumeBlocks brings back the blocks that ended by a clock that has been set back since.
func (c *Customers) resumeBlocks() {
	c.lastEnd.Store(0)
	c.walk(1, func() int { return len(c.table.All) }, true, func(place uint32) bool {
		if e := c.table.All[place]; e.terms != nil && e.terms.ended {
			c.refresh(e)
		}
		return true
	})
	c.Invalidate()
}

// refresh decides again whether an entry's block has ended. Caller holds the lock.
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

// isSetNow tells whether an account has more than tombstones and a block that has ended.
func (c *Customers) isSetNow(a ledger.Account) bool {
	if c.hasEnded(a.Block.Terms) {
		a.Block.Value = ""
	}
	return a.IsSet()
}

// schedule marks a block as ended, or notes when it will end. Caller holds the lock.
func (c *Customers) schedule(e *customer) {
	switch e.terms.ended = c.hasEnded(e.terms.Terms); {
	case e.terms.ended:
		c.lastEnd.Store(max(c.lastEnd.Load(), uint64(e.terms.Until)))
	case e.terms.Until != 0:
		heap.Push(&c.temporary, e)
		c.nextEnd.Store(uint64(c.temporary.next()))
	}
}

// unschedule undoes schedule. Caller holds the lock.
func (c *Customers) unschedule(e *customer) {
	if e.terms.Until != 0 && !e.terms.ended {
		heap.Remove(&c.temporary, e.terms.index)
		c.nextEnd.Store(uint64(c.temporary.next()))
	}
}

// temporaryBlocks is a heap of the entries whose blocks will end, with the earliest first.
type temporaryBlocks []*customer

// next returns the earliest expiry, or 0.
func (h *temporaryBlocks) next() crdt.Stamp {
	if len(*h) == 0 {
		return 0
	}
	return (*h)[0].terms.Until
}

func (h *temporaryBlocks) Len() int           { return len(*h) }
func (h *temporaryBlocks) Less(i, j int) bool { return (*h)[i].terms.Until < (*h)[j].terms.Until }

func (h *temporaryBlocks) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].terms.index, all[j].terms.index = i, j
}

func (h *temporaryBlocks) Push(x any) {
	e := x.(*customer)
	e.terms.index, *h = len(*h), append(*h, e)
}

func (h *temporaryBlocks) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
