package crdt

// Several nodes can refund one reservation, and one of them corrects that later. The correction is exact only if no refund has stopped at zero
// and no surplus was discarded. These notes of a quota say when its usage may be negative for that reason. They hold Unix milliseconds.
var (
	lastCredit   = SlotID{Serial: 20} // the last credit that may have given back an estimate, or that nobody would correct
	surplusSince = SlotID{Serial: 21} // when the latest of those reservations was made
	surplusUntil = SlotID{Serial: 22} // when the last of them is forgotten
)

// NoteCredit records the time of a credit after which a surplus may be permanent.
func (b *Bucket) NoteCredit(at int64) { b.noteTime(lastCredit, at) }

// CreditedAt returns the time of the last such credit or of the last reset, or 0.
func (b *Bucket) CreditedAt() int64 { return max(b.timeOf(lastCredit), b.ResetAt()) }

// KeepSurplus records that a change for a record with this lifetime may be a duplicate.
func (b *Bucket) KeepSurplus(since, until int64) {
	b.noteTime(surplusSince, since)
	b.noteTime(surplusUntil, until)
}

// KeepsSurplus reports whether a surplus is going to be corrected, and so must not be discarded.
func (b *Bucket) KeepsSurplus(now int64) bool {
	return now <= b.timeOf(surplusUntil) && b.CreditedAt() < b.timeOf(surplusSince)
}

// Surplus returns by how much more has been given back than was taken.
func (b *Bucket) Surplus() Milli { return max(0, b.Filled+Milli(b.sum)-b.ToppedUp()) }

// CreditInFull is Credit for a bucket that has been advanced, and does not stop at zero. It leaves Touched alone.
func (b *Bucket) CreditInFull(d *Definition, n Milli, id SlotID) {
	touched := b.Touched
	b.claim(d, id)
	b.raise(int64(n), 0)
	b.Touched = touched
}

func (b *Bucket) timeOf(note SlotID) int64 {
	s, _ := b.Slot(note)
	return s.P
}

func (b *Bucket) noteTime(note SlotID, at int64) {
	b.raiseNote(note.Writer, note.Serial, Milli(at-b.timeOf(note)))
}
