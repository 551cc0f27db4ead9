package crdt

import "time"

// The end of a lockout is a reading of its cluster's clock, so a restore cannot join two lockouts.
// These notes recognize a lockout that came from a backup, which later backups may therefore end.
var (
	lockCopiedAt = SlotID{1, madeSerial}  // when that backup was made, in Unix milliseconds
	lockCopiedAs = SlotID{1, addedSerial} // the value of lockSlot after the restore; a lockout that starts here exceeds it
)

// lockDrift is how far two restores of the same lockout may disagree about its end.
const lockDrift = time.Second

// RestoredLock is like Bucket.Restored, for a lockout at reading r. live is empty if the key has no
// bucket. It is for use within this module.
//
// A lockout that came from a backup follows later backups. Otherwise the backup's lockout applies
// only if the key is not locked out now, and has not been reset since that lockout began. The live
// count of escalation steps then stays, unless there is none, or the backup's lockout applies and
// has a higher count.
func RestoredLock(live, backup *Bucket, made time.Time, r Instant) Bucket {
	d := &Definition{Rate: LockRate}
	next := live.Clone()
	ours, theirs := live.LockedFor(d, r), backup.LockedFor(d, r)
	ourSteps, _ := live.Steps(r)
	steps, remembered := backup.Steps(r)
	isCopy := live.lockEnd() > 0 && live.lockEnd() == live.timeOf(lockCopiedAs)
	switch {
	case len(live.slots) == 0:
		next = backup.Clone()
	case isCopy && (made.UnixMilli() < live.timeOf(lockCopiedAt) || backup.lockEnd() == 0):
		return next
	case isCopy && (ours > 0 || backup.Touched >= live.Touched):
		next.copyLock(d, r, backup)
		if steps+ourSteps > 0 && (steps != ourSteps || next.Used() != live.Used()) {
			next.SetSteps(r, steps, max(remembered, stepMemory))
		}
	case theirs > 0 && ours == 0 && backup.Touched > live.Touched:
		next.copyLock(d, r, backup)
		if steps > 0 {
			next.SetSteps(r, max(steps, ourSteps), remembered)
		}
	default:
		if steps > 0 && !live.HasSteps() {
			next.SetSteps(r, steps, remembered)
		}
		return next
	}
	next.Touched = max(live.Touched, backup.Touched) // the next backup may have a change from before this restore
	next.noteTime(lockCopiedAt, made.UnixMilli())
	next.noteTime(lockCopiedAs, next.lockEnd())
	return next
}

func (b *Bucket) lockEnd() int64 {
	s, _ := b.Slot(lockSlot)
	return s.N
}

// copyLock makes the lockout end when that of another bucket does, and copies whether a client
// waits to retry.
func (b *Bucket) copyLock(d *Definition, r Instant, from *Bucket) {
	left := from.LockedFor(d, r)
	ours := b.LockedFor(d, r)
	if left == 0 {
		b.Reset(d, r)
	} else if ours == 0 || (left-ours).Abs() > lockDrift {
		b.Lock(d, r, left)
	}
	if retry, waiting := from.Retry(); waiting {
		b.NoteRetry(d, r, time.Duration(retry-r))
	} else {
		b.EndWait()
	}
}
