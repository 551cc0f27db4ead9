package crdt

import "time"

// A lockout is stored as a separate bucket, which refills a thousandth of a token each millisecond.
// The key is locked out until that bucket is full again. This way lockouts are replicated, stored,
// expired and erased like any other usage.

// MaxLockout is the longest lockout.
const MaxLockout = 365 * day

// LockRate is the refill rate of the buckets that hold lockouts.
var LockRate = Rate{1, uint64(time.Millisecond)}

// lockSlot is written by all nodes. Its N is the end of the lockout, in milliseconds of the refill
// clock. It merges by its maximum, so lockouts that start on several nodes at once do not add up.
var lockSlot = SlotID{Serial: 2}

// Lock starts a lockout at the refill-clock reading r. d must have LockRate.
func (b *Bucket) Lock(d *Definition, r Instant, length time.Duration) {
	b.Advance(d, r)
	s, _ := b.Slot(lockSlot)
	b.Filled = max(b.Filled, Milli(s.N), Milli(time.Duration(r).Milliseconds()))
	b.Raise(lockSlot, 0, int64(b.Filled)+length.Milliseconds()-s.N)
	b.Touched = b.Mark
}

// LockedFor returns the remaining duration of the lockout at the refill-clock reading r.
func (b *Bucket) LockedFor(d *Definition, r Instant) time.Duration {
	return time.Duration(max(0, -b.filledAt(d, r)-Milli(b.sum))) * time.Millisecond
}

// These notes describe the last provisional lockout.
var (
	provisionalSlot  = SlotID{Serial: 25} // lockSlot's N as of that lockout, so any later lockout makes the two differ
	provisionalSince = SlotID{Serial: 26} // when it began, in Unix milliseconds
)

// MarkProvisional records that the latest lockout began at a time when the key's plan may have been
// missing. It is for use within this module.
func MarkProvisional(b *Bucket, began time.Time) {
	b.raiseTo(provisionalSlot, b.lockEnd())
	b.raiseTo(provisionalSince, began.UnixMilli())
}

// ProvisionalSince returns the time that MarkProvisional has recorded for the latest lockout, or 0.
// It is for use within this module.
func ProvisionalSince(b *Bucket) Stamp {
	if b.timeOf(provisionalSlot) != b.lockEnd() {
		return 0
	}
	return StampAt(time.UnixMilli(b.timeOf(provisionalSince)))
}

// retrySlot records the latest time at which a denied client was told to retry, in milliseconds of
// the refill clock. P and N both hold twice that time, plus 1 while the client is still waiting,
// that is, until a request is allowed. Every change raises the value, so the slot merges by its
// maximum. It does not affect the lockout.
var retrySlot = SlotID{Serial: 9}

// Retry returns the reading that NoteRetry has recorded, or 0. waiting is false if EndWait has been
// called since.
func (b *Bucket) Retry() (at Instant, waiting bool) {
	s, _ := b.Slot(retrySlot)
	return retryClock.reading(s.P), s.P%2 == 1
}

// NoteRetry records in a lockout's bucket that a client was told at reading r to retry after wait.
// The bucket does not expire before the retry time. NoteRetry may also be called on an ordinary
// bucket, where delaying the expiry is its only effect.
func (b *Bucket) NoteRetry(d *Definition, r Instant, wait time.Duration) {
	b.Advance(d, r)
	s, _ := b.Slot(retrySlot)
	more := (max(s.P, 2*(time.Duration(r)+wait).Milliseconds()) | 1) - s.P
	b.Raise(retrySlot, more, more)
	b.Touched = b.Mark
}

// EndWait records that the key was allowed a request or was reset, and reports whether a client was
// waiting to retry.
func (b *Bucket) EndWait() bool {
	_, waiting := b.Retry()
	if waiting {
		b.Raise(retrySlot, 1, 1)
	}
	return waiting
}

// Reset clears all usage that this node knows of, or ends a lockout, and reports whether there was
// anything to clear. It raises Filled, which merges by its maximum, so simultaneous resets count
// once. Top-ups are kept.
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
