package crdt

import "iter"

// A bucket's key holds only values, such as acme. The limit supplies the names, such as org, that
// turn them into customers. If a config edit changes those names, the bucket records its customers
// as owners, so that erasing one of them still erases the bucket. Each owner is stored in a note (a
// metadata slot, see reserved_slots.go). A bucket has no owners if its limit's key was never edited.
//
//	serial  001 | the upper 29 bits of Owner.Tag
//	P, N    the lower 21 bits of Owner.Tag | Owner.Claim (32 bits)
const (
	ownerSerial = 1 << 29 // owners use the serials from ownerSerial to 2*ownerSerial-1
	tagLowBits  = 21

	// OwnerTagBits is the length of Owner.Tag.
	OwnerTagBits = 29 + tagLowBits
)

// ownedTakes is the metadata slot that stores the value of sumOfTakes at the last call of MarkOwned.
var ownedTakes = SlotID{Serial: 32}

// Owner is a customer that a bucket has recorded. It is for use within this module.
type Owner struct {
	Tag   uint64 // a hash of the customer's name and value
	Claim uint32 // merges by its maximum; its meaning is up to the caller
}

func (id SlotID) isOwner() bool { return id.Writer == 0 && id.Serial/ownerSerial == 1 }

// Owners returns the customers that AddOwner has recorded.
func (b *Bucket) Owners() iter.Seq[Owner] {
	return func(yield func(Owner) bool) {
		for _, s := range b.slots {
			if s.isOwner() && !yield(Owner{uint64(s.Serial%ownerSerial)<<tagLowBits | uint64(s.P>>32), uint32(s.P)}) {
				return
			}
		}
	}
}

// AddOwner records a customer, or raises the Claim of one that is already recorded.
func (b *Bucket) AddOwner(o Owner) {
	b.raiseTo(SlotID{Serial: ownerSerial | uint32(o.Tag>>tagLowBits)}, int64(o.Tag%(1<<tagLowBits))<<32|int64(o.Claim))
}

// MarkOwned records that all takes so far were made by the bucket's Owners.
func (b *Bucket) MarkOwned() { b.raiseTo(ownedTakes, b.sumOfTakes()) }

// IsOwned reports whether there has been no take, lockout or compaction since MarkOwned.
func (b *Bucket) IsOwned() bool {
	s, isMarked := b.Slot(ownedTakes)
	return isMarked && s.P == b.sumOfTakes()
}

// sumOfTakes returns a positive number that grows with each take. IsOwned compares it instead of
// the time in Touched, which changes when the bucket moves to another refill clock.
func (b *Bucket) sumOfTakes() (sum int64) {
	for _, s := range b.slots {
		if !s.IsNote() {
			sum = (sum + s.N) % (1 << 53)
		}
	}
	return sum + 1
}

func (b *Bucket) raiseTo(note SlotID, value int64) {
	if s, _ := b.Slot(note); value > s.P {
		b.Raise(note, value-s.P, value-s.P)
	}
}
