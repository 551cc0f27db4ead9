package crdt

import "cmp"

// A top-up allows a key to use more than the capacity of a quota, until the window ends. It is
// stored as a credit in a separate slot. A node that does not support top-ups therefore sees a
// lower usage, and allows the same amount.

// topUps is the bit that is set in the serial of a slot that holds top-ups.
const topUps = 1 << 31

// TopUp adds a top-up of n to the current window, at reading r. id is the slot ID that would be
// passed to Take.
func (b *Bucket) TopUp(d *Definition, r Instant, n Milli, id SlotID) {
	b.Advance(d, r)
	id = b.inPeriod(id)
	id.Serial |= topUps
	b.Raise(id, int64(n), 0)
	b.Touched = b.Mark
}

// Opener returns the slot's ID without the top-up bit. For a top-up slot, that is the ID under
// which the same writer records takes.
func (s *Slot) Opener() SlotID { return SlotID{s.Writer, s.Serial &^ topUps} }

// ToppedUp returns the sum of all top-ups in this window.
func (b *Bucket) ToppedUp() (sum Milli) {
	for i := range b.slots {
		if b.slots[i].Serial >= topUps {
			sum += Milli(b.slots[i].P)
		}
	}
	return sum
}

// left returns the amount that may be taken, given sum, which is the refill plus all credits minus
// all takes.
func (b *Bucket) left(d *Definition, sum Milli) Milli {
	left := d.Capacity - d.Withheld
	if sum <= 0 && d.Withheld == 0 {
		return left + sum
	}
	more := b.ToppedUp()
	if more > 0 && d.Withheld > 0 { // in a partition, the same fraction of the top-ups is withheld as of the capacity
		left -= Milli(float64(more) / float64(d.Capacity) * float64(d.Withheld))
	}
	return left + min(more, sum)
}

// keepTopUps copies the top-ups into a new generation. Nodes that begin the same generation choose
// the same slot, so that the top-ups count once.
func (b *Bucket) keepTopUps(old *Bucket) {
	var first *Slot
	for i := range old.slots {
		s := &old.slots[i]
		if s.rules().compaction == summedAsTopUp && (first == nil || cmp.Or(cmp.Compare(s.Writer, first.Writer), cmp.Compare(s.Serial, first.Serial)) < 0) {
			first = s
		}
	}
	if first != nil {
		b.Raise(first.SlotID, int64(old.ToppedUp()), 0)
	}
}
