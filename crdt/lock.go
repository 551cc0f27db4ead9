package crdt

import "time"

// A lockout is stored as a bucket of its own, which refills a thousandth of a token each millisecond. The key is locked until that bucket is
// full again. So lockouts are replicated, stored, expired and erased like any other usage.

// MaxLockout is the longest lockout.
const MaxLockout = 365 * day

// LockRate is the refill rate of the buckets that hold lockouts.
var LockRate = Rate{1, uint64(time.Millisecond)}

// lockSlot is written by all nodes. Its N is the end of the lockout, in milliseconds of the refill clock. It merges by its maximum, so
// lockouts that start on several nodes at once do not add up.
var lockSlot = SlotID{Serial: 2}

// Lock starts a lockout at reading r. d must have LockRate.
func (b *Bucket) Lock(d *Definition, r Instant, length time.Duration) {
	b.Advance(d, r)
	s, _ := b.Slot(lockSlot)
	b.Filled = max(b.Filled, Milli(s.N), Milli(time.Duration(r).Milliseconds()))
	b.Raise(lockSlot, 0, int64(b.Filled)+length.Milliseconds()-s.N)
	b.Touched = b.Mark
}

// LockedFor returns what is left of a lockout at reading r.
func (b *Bucket) LockedFor(d *Definition, r Instant) time.Duration {
	return time.Duration(max(0, -b.filledAt(d, r)-Milli(b.sum))) * time.Millisecond
}

// Reset forgives all usage that this node knows of, or ends a lockout, and tells whether there was any. It raises Filled, which merges by its
// maximum, so simultaneous resets count once. Top-ups stay.
func (b *Bucket) Reset(d *Definition, r Instant) bool {
	if d.Stale(b) {
		return false
	}
	b.Advance(d, r)
	if !b.Forgive(0) {
		return false
	}
	b.Touched = b.Mark
	return true
}
