package crdt

import (
	"time"

	"github.com/openclaw/edge/crdt/internal/sliding"
)

// Taken is the slot of one writer in a bucket, without the rest. After a take, that is all that nodes need if they know the slot. It has no
// credits and no refill: without the takes that they gave back, which the other node may not have heard of, these would make the bucket look
// fuller than it is.
type Taken struct {
	SlotID
	Gen     uint32
	N       int64
	Touched Instant
	Opened  bool // the slot is new, and can be added to a bucket that does not have it

	cells *sliding.Log // the writer's takes in a sliding window; may be nil
}

// Taken returns this node's slot; false if there is none.
func (b *Bucket) Taken() (t Taken, ok bool) { return b.TakenSince(0) }

// MarkSent records that gossip has collected this node's takes from a sliding window, at a time on gossip's own clock. It is for use within this module.
func (b *Bucket) MarkSent(at time.Duration) {
	if b.cells != nil {
		b.cells.MarkSent(at)
	}
}

// TakenSince is like Taken, but omits the cells whose takes were all marked as sent before the given time. It is for use within this module.
func (b *Bucket) TakenSince(since time.Duration) (t Taken, ok bool) {
	if b.own == 0 {
		return t, false
	}
	s := &b.slots[b.own-1]
	t = Taken{SlotID: s.SlotID, Gen: b.Gen, N: s.N, Touched: b.Touched}
	if b.cells != nil {
		t.cells = b.cells.TakenBy(uint64(s.Writer), since)
	}
	return t, true
}

// JoinTaken adds what another writer has taken. Only the whole bucket says how much of an old slot has come back. So b must know the slot, or
// the slot must be new: known tells whether that is so. b must have been advanced to the reading at which t was touched, or refill would count
// for the time before the take.
func (b *Bucket) JoinTaken(t *Taken) (learnt, known bool) {
	s := b.find(t.SlotID)
	if b.Gen != t.Gen || s == nil && (!t.Opened || !b.mayOpen(t.SlotID)) {
		return false, false
	}
	if s == nil {
		s = &b.slots[b.open(t.SlotID)-1]
	}
	if t.N > s.N {
		b.sum -= t.N - s.N
		s.N = t.N
		learnt = true
	}
	b.Touched = max(b.Touched, min(t.Touched, b.Mark))
	learntCells, _ := b.joinCells(t.cells)
	return learnt || learntCells, true
}

// Plausible tells whether b can be right with t. See Bucket.Plausible.
func (t *Taken) Plausible(d *Definition, r Instant, b *Bucket) bool {
	with, more := *b, t.N
	if s := b.find(t.SlotID); s != nil {
		more = max(0, t.N-s.N)
	} else if !t.Opened {
		more = 0 // it will not be joined
	}
	with.sum -= more
	with.Mark, with.cells = t.Touched, t.cells
	return with.Plausible(d, r)
}

// WithinBounds is Plausible for any capacity and rate. See Bucket.WithinBounds.
func (t *Taken) WithinBounds(quota bool, r Instant, b *Bucket) bool {
	return t.Plausible(widest(quota), r, b)
}
