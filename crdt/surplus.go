package crdt

// Several nodes can refund the same reservation, and one of them later corrects the duplicate. The
// correction is exact only if no refund was capped at zero usage and no surplus (negative usage)
// was discarded in between. These metadata slots in a quota's bucket record how long a surplus must
// therefore be kept. They hold Unix milliseconds.
var (
	lastCredit   = SlotID{Serial: 20} // time of the last credit that no node will correct; see NoteCredit
	surplusSince = SlotID{Serial: 21} // when the latest reservation that may be refunded twice was made
	surplusUntil = SlotID{Serial: 22} // when the last such reservation is forgotten
)

// NoteCredit records the time of a credit that no node will correct. A surplus (negative usage) may
// come from that credit and not from a duplicate refund, so KeepsSurplus returns false for
// reservations that were made up to this time.
func (b *Bucket) NoteCredit(at int64) { b.noteTime(lastCredit, at) }

// CreditedAt returns the later of the times recorded by NoteCredit and NoteReset, in Unix
// milliseconds, or 0 if there is none.
func (b *Bucket) CreditedAt() int64 { return max(b.timeOf(lastCredit), b.ResetAt()) }

// KeepSurplus records that another node may apply the same refund or charge, so a surplus must be
// kept for the correction. The parameters are the times at which the reservation was made and at
// which it will be forgotten, both in Unix milliseconds.
func (b *Bucket) KeepSurplus(since, until int64) {
	b.noteTime(surplusSince, since)
	b.noteTime(surplusUntil, until)
}

// KeepsSurplus reports whether a surplus (negative usage) is going to be corrected, and so must not
// be discarded.
func (b *Bucket) KeepsSurplus(now int64) bool {
	return now <= b.timeOf(surplusUntil) && b.CreditedAt() < b.timeOf(surplusSince)
}

// Surplus returns the amount by which credits exceed takes, or 0.
func (b *Bucket) Surplus() Milli { return max(0, b.Filled+Milli(b.sum)-b.ToppedUp()) }

// CreditInFull is like Credit, but credits all of n even if the usage becomes negative, and does
// not update Touched. The bucket must have been advanced.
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
