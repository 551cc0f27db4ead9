package crdt

import "cmp"

// A top-up allows a key to use more than the capacity of a quota, until the window ends. It is a credit in a slot of its own. So a node that does not
// know top-ups sees that less is used, and allows as much.

// topUps marks the serial of a slot with top-ups.
const topUps = 1 << 31

// TopUp allows n more in the present window, at reading r. id is the slot that a Take would open.
func (b *Bucket) TopUp(d *Definition, r Instant, n Milli, id SlotID) {
	b.Advance(d, r)
	id = b.inRound(id)
	id.Serial |= topUps
	b.Raise(id, int64(n), 0)
	b.Touched = b.Mark
}

// Opener returns the slot that a Take would have opened in place of this one.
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

// left returns what may be taken if all slots and the refill add up to sum.
func (b *Bucket) left(d *Definition, sum Milli) Milli {
	left := d.Capacity - d.Withheld
	if sum <= 0 && d.Withheld == 0 {
		return left + sum
	}
	more := b.ToppedUp()
	if more > 0 && d.Withheld > 0 { // the other side of the partition may spend the same share of it
		left -= Milli(float64(more) / float64(d.Capacity) * float64(d.Withheld))
	}
	return left + min(more, sum)
}

// keepTopUps copies the top-ups into a new generation. Nodes that begin the same generation choose the same slot, so that they count once.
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
