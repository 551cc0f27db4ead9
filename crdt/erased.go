package crdt

import "time"

// Erased names the slot that records an erasure of the bucket's customer: P and N are both its reading of the refill clock, in milliseconds. So
// it adds nothing to the level, and merges by its maximum. With it, a node that has not heard of the erasure yet does not merge an erased copy
// of the bucket with a later one.
var Erased = SlotID{Serial: 1}

// ErasedBefore returns the reading before which copies of the bucket are erased, or 0.
func (b *Bucket) ErasedBefore() Instant {
	s, _ := b.Slot(Erased)
	return Instant(s.P) * Instant(time.Millisecond)
}

// NoteErasure records that copies which were last used before reading r are erased.
func (b *Bucket) NoteErasure(r Instant) {
	if more := int64(r-b.ErasedBefore()) / int64(time.Millisecond); more > 0 {
		b.Raise(Erased, more, more)
	}
}
