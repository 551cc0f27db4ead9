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

// retrySlot records the latest time at which a denied client was told to retry, in milliseconds of the refill clock. P and N are both twice that
// time, plus 1 until a request is allowed. Each change raises them, so the slot merges by its maximum, and it does not affect the lockout.
var retrySlot = SlotID{Serial: 9}

// Retry returns the reading that NoteRetry has recorded, or 0. waiting is false if EndWait has been called since.
func (b *Bucket) Retry() (at Instant, waiting bool) {
	s, _ := b.Slot(retrySlot)
	return retryClock.reading(s.P), s.P%2 == 1
}

// NoteRetry records in the bucket of a lockout that a client was told at reading r to retry after a wait. The bucket does not expire before then,
// which is the only effect on any other bucket.
func (b *Bucket) NoteRetry(d *Definition, r Instant, wait time.Duration) {
	b.Advance(d, r)
	s, _ := b.Slot(retrySlot)
	more := (max(s.P, 2*(time.Duration(r)+wait).Milliseconds()) | 1) - s.P
	b.Raise(retrySlot, more, more)
	b.Touched = b.Mark
}

// EndWait records that the key was served or reset, and tells whether a client was waiting.
func (b *Bucket) EndWait() bool {
	_, waiting := b.Retry()
	if waiting {
		b.Raise(retrySlot, 1, 1)
	}
	return waiting
}

// Reset forgives all usage that this node knows of, or ends a lockout, and tells whether there was any. It raises Filled, which merges by its
// maximum, so simultaneous resets count once. Top-ups stay.
func (b *Bucket) Reset(d *Definition, r Instant) bool {
	if d.Stale(b) {
		return false
	}
	b.Advance(d, r)
	hadCells := b.cells.Reset()
	if !b.Forgive(0) && !hadCells {
		return false
	}
	b.Touched = b.Mark
	return true
}
