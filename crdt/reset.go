package crdt

// LastReset names the slot that records the last reset of a bucket: P and N are both its time of day, in Unix milliseconds. So it adds nothing to
// the level, and merges by its maximum. It tells which reservations have lost their estimates.
var LastReset = SlotID{Serial: 8}

// ResetAt returns the time of the last reset in Unix milliseconds, or 0.
func (b *Bucket) ResetAt() int64 {
	s, _ := b.Slot(LastReset)
	return s.P
}

// NoteReset records a reset at a time in Unix milliseconds. Each reset gets a later time than the one before, whatever the clock says.
func (b *Bucket) NoteReset(at int64) {
	more := max(1, at-b.ResetAt())
	b.Raise(LastReset, more, more)
	b.Touched = b.Mark
}
