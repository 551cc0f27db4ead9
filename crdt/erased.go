package crdt

import "time"

// Erased identifies the slot that records when the bucket's customer was erased. P and N both hold
// the refill-clock reading of the erasure, in milliseconds, so the slot does not affect the level
// and merges by its maximum. It keeps a node that has not yet received the erasure from merging an
// erased copy of the bucket with a newer copy.
var Erased = SlotID{Serial: 1}

// ErasedBefore returns the refill-clock reading before which copies of the bucket are erased, or 0.
func (b *Bucket) ErasedBefore() Instant {
	s, _ := b.Slot(Erased)
	return Instant(s.P) * Instant(time.Millisecond)
}

// NoteErasure records that copies which were last used before the refill-clock reading r are erased.
func (b *Bucket) NoteErasure(r Instant) {
	if more := int64(r-b.ErasedBefore()) / int64(time.Millisecond); more > 0 {
		b.Raise(Erased, more, more)
	}
}
