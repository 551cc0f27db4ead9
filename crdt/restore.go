package crdt

import (
	"slices"
	"time"
)

// Two copies of a quota's bucket have the same history if they share a writer. Join is correct only
// for such copies, because it keeps just the larger of two resets and the later of two generations.
// The usage of a backup with a different history is added to the live bucket instead. The bucket
// then records how much was added from each origin (the cluster that made the backup), so that
// nothing is added twice.

// These are the serials of the slots that record restores. The slot's writer identifies the origin
// of a backup, except for ancestorSerial.
const (
	correctionSerial = topUps - 1 - iota // tokens, unlike the metadata below, that correct the usage where Join alone would get it wrong
	ancestorSerial                       // marks a writer that used the bucket before its first compaction
	madeSerial                           // the time of the origin's latest restored backup, in Unix milliseconds
	addedSerial                          // the sum of all increases of the origin's usage
	removedSerial                        // the sum of all decreases of the origin's usage, and of all reservation estimates
	toppedUpSerial                       // the origin's top-ups
)

// maxAncestors is how many of a bucket's first writers are remembered. One is not enough, because
// nodes that use a new bucket at the same moment disagree on who was first.
const maxAncestors = 3

// Owed holds the amounts that the reservations in a backup have yet to refund to a bucket. A
// pending charge is negative.
type Owed struct {
	Ended Milli // owed by reservations that are not restored
	Open  Milli // owed by reservations that are restored
	Known Milli // what the restored reservations owed in an earlier backup that was also restored
}

// Restored returns the bucket that the caller must join with b to restore backup, whose creation
// time is the parameter made. b and backup must belong to the same window of a quota. If the key
// has no live bucket, b must be an empty bucket in the first generation of that window. The
// result then uses the memory that b has for slots; see MoveInto.
//
// A backup that has the same history as b is returned unchanged if nothing is owed. Any other backup
// adds its usage and top-ups, minus what earlier backups from the same origin have already added.
//
// The backup's usage includes the estimates of reservations. Estimates of ended reservations are not
// added. Estimates of open reservations are added, but not recorded as usage from the origin: this
// cluster will refund them, so restoring a later backup must not refund them again.
func (b *Bucket) Restored(backup *Bucket, made time.Time, owed Owed) Bucket {
	origin, again := b.originOf(backup)
	if b.HasHistoryOf(backup) {
		next := b.Clone()
		next.Join(backup)
		if owed.Ended == 0 || next.Used() <= b.Used() {
			return *backup
		}
		less := min(owed.Ended, next.Used()-b.Used())
		next.Raise(SlotID{origin, correctionSerial}, int64(max(0, less)), int64(max(0, -less)))
		return next
	}
	note := func(serial uint32) Milli {
		s, _ := b.Slot(SlotID{origin, serial})
		return Milli(s.N)
	}
	later := Milli(made.UnixMilli()) - note(madeSerial)
	estimates := owed.Ended + owed.Open
	used := backup.Used() - estimates - note(addedSerial) + note(removedSerial)
	toppedUp := backup.ToppedUp() - note(toppedUpSerial)
	next := b.Clone()
	if later < 0 || later == 0 && used <= 0 {
		return next
	}
	if len(b.slots) == 0 {
		next.slots = b.slots
	}
	next.slots = slices.Grow(next.slots, len(backup.slots)+2) // 2 for madeSerial and addedSerial
	if !next.KeepsSurplus(made.UnixMilli()) {
		next.Discard()
	}
	before := next.Used() - next.Surplus() // the previous restore may have repeated a refund, which its record has yet to take back
	next.Mark, next.Touched = max(b.Mark, backup.Mark), max(b.Touched, backup.Touched)
	next.raiseNote(origin, madeSerial, later)
	next.raiseNote(origin, addedSerial, max(0, used)+max(0, estimates))
	next.raiseNote(origin, removedSerial, max(0, -used)+max(0, estimates))
	next.raiseNote(origin, toppedUpSerial, toppedUp)
	used = max(used, -b.Used()) // both clusters may have cleared the same usage, and a surplus would pay for later takes
	used += owed.Open
	if again {
		used -= owed.Known
	}

	// Copy the backup's slots where possible, so that they count once if the origin's data also
	// arrives another way, for example from a store that becomes reachable again.
	if b.Gen == backup.Gen && !b.IsCompacted() && !backup.IsCompacted() {
		theirs := *backup
		if len(b.slots) > 0 { // the origin's metadata slots, such as its last reset, do not apply to an existing bucket
			theirs.PNCounter = backup.filter(func(s Slot) bool { return s.rules().restore == withTakes })
		}
		next.Join(&theirs)
		used = min(used, next.taken()-b.taken()+max(0, -owed.Ended)+note(removedSerial)) // the bound allows for estimates that have become usage
		toppedUp = 0                                                                     // the join has copied the top-ups
	}
	next.joinSlots(backup, func(s Slot) bool {
		fate := s.rules().restore
		isForNewKey := fate != withTakes && len(b.slots) == 0
		return fate == always || isForNewKey || fate == ifUnsettled && made.Sub(time.UnixMilli(s.P)) < settledWithin
	})
	if toppedUp > 0 {
		next.Raise(SlotID{origin, correctionSerial | topUps}, int64(toppedUp), 0)
	}
	if wrong := int64(next.ToppedUp()-next.Filled-before-used) - next.sum; wrong != 0 {
		next.Raise(SlotID{origin, correctionSerial}, max(0, wrong), max(0, -wrong))
	}
	return next
}

// HasHistoryOf reports whether b and backup have the same history, in which case a restore joins
// them instead of adding the backup's usage.
func (b *Bucket) HasHistoryOf(backup *Bucket) bool {
	mayShare := b.sharesWriter(backup) || b.untraced() && b.Gen >= backup.Gen
	if !mayShare {
		return false
	}
	_, added := b.originOf(backup)
	return !added
}

// originOf returns the writer ID under which b records restores of backup, and whether b already
// has records under that ID.
func (b *Bucket) originOf(backup *Bucket) (origin Writer, known bool) {
	restored := b.origins()
	names := backup.appendNames(make([]Writer, 0, fewSlots))
	for _, w := range restored {
		if slices.Contains(names, w) {
			return w, true
		}
	}
	if len(restored) > 0 && backup.untraced() && len(backup.origins()) == 0 && !b.untraced() {
		return restored[0], true // the origin cannot be identified, and a single origin is more likely than two
	}
	return append(names, 1)[0], false
}

// origins returns the origins of the backups that were added to the bucket.
func (b *Bucket) origins() (all []Writer) {
	for _, s := range b.slots {
		if s.Writer != 0 && s.Serial == madeSerial {
			all = append(all, s.Writer)
		}
	}
	return all
}

// appendNames appends the IDs that identify the bucket as the origin of a backup, possibly with
// duplicates. Normally these are its writers. Once a backup has been added to the bucket, its
// writers may belong to that backup's origin, so the IDs are derived from a hash of that origin.
func (b *Bucket) appendNames(all []Writer) []Writer {
	origins := b.origins()
	if len(origins) == 0 {
		for _, s := range b.slots {
			if s.Writer != 0 {
				all = append(all, s.Writer)
			}
		}
		return all
	}
	for _, w := range origins {
		if name := Writer(Mix(uint64(w), madeSerial) | 1); !slices.Contains(origins, name) {
			all = append(all, name)
		}
	}
	return all
}

// writers returns the bucket's distinct writers in slot order, without writer 0, which all nodes share.
func (b *Bucket) writers() (all []Writer) {
	seen := map[Writer]bool{0: true}
	for _, s := range b.slots {
		if !seen[s.Writer] {
			seen[s.Writer] = true
			all = append(all, s.Writer)
		}
	}
	return all
}

func (b *Bucket) sharesWriter(o *Bucket) bool {
	return slices.ContainsFunc(b.slots, func(s Slot) bool {
		return s.Writer != 0 && slices.ContainsFunc(o.slots, func(t Slot) bool { return t.Writer == s.Writer })
	})
}

// untraced reports whether the bucket's history is unknown, because an earlier release compacted it
// into a new generation without recording its first writers (see noteAncestors).
func (b *Bucket) untraced() bool {
	return b.Gen%Generations > 0 && !slices.ContainsFunc(b.slots, func(s Slot) bool { return s.Serial == ancestorSerial })
}

// noteAncestors records in b the earliest writers of the given bucket, which is the quota's bucket
// before any compaction, so that the quota's history can still be recognized after its first
// compaction has removed their slots.
func (b *Bucket) noteAncestors(first *Bucket) {
	writers := first.writers()
	for _, w := range writers[:min(len(writers), maxAncestors)] {
		b.raiseNote(w, ancestorSerial, 1)
	}
}

func (b *Bucket) raiseNote(w Writer, serial uint32, by Milli) {
	if by > 0 {
		b.Raise(SlotID{w, serial}, int64(by), int64(by))
	}
}

// taken returns the sum of all takes in the slots of individual writers, without subtracting credits.
func (b *Bucket) taken() (sum Milli) {
	for _, s := range b.slots {
		if s.Writer != 0 && !s.IsNote() {
			sum += Milli(s.N)
		}
	}
	return sum
}

func (c *PNCounter) filter(keep func(Slot) bool) (kept PNCounter) {
	for _, s := range c.slots {
		if keep(s) {
			kept.slots = append(kept.slots, s)
			kept.sum += s.P - s.N
		}
	}
	return kept
}
