package crdt

// LastReset identifies the slot that records the last reset of a bucket. P and N both hold the
// wall-clock time of the reset in Unix milliseconds, so the slot does not affect the level and
// merges by its maximum. A reservation made before that time must not be refunded, because the
// reset has already cleared its estimate.
var LastReset = SlotID{Serial: 8}

// ResetAt returns the time of the last reset in Unix milliseconds, or 0.
func (b *Bucket) ResetAt() int64 {
	s, _ := b.Slot(LastReset)
	return s.P
}

// NoteReset records a reset at a time in Unix milliseconds. The recorded time always increases,
// even if the clock was set back.
func (b *Bucket) NoteReset(at int64) {
	more := max(1, at-b.ResetAt())
	b.Raise(LastReset, more, more)
	b.Touched = b.Mark
}
