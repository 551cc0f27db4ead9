package crdt

import (
	"slices"
	"time"
)

// Two copies of a quota's bucket have the same history if they share a writer. Join is right only for those: it takes the larger of two resets,
// and the later of two generations. A copy with another history is added instead, and the bucket notes what was added from where.

// The serials of these slots. Their writer is the origin of a backup, or for ancestorSerial a writer of the first generation.
const (
	correctionSerial = topUps - 1 - iota // not a note: what Join would have got wrong
	ancestorSerial
	madeSerial     // the time of the latest backup, in Unix milliseconds
	addedSerial    // all increases of its usage
	removedSerial  // all decreases, and all estimates
	toppedUpSerial // its top-ups
)

// maxAncestors is more than one because nodes that use a new bucket at the same moment disagree on who was first.
const maxAncestors = 3

// Restored returns the bucket that has to be joined with b to restore a backup that was made at a time. Both are of the same window of a quota.
// If the key has no bucket, b has no slots and the first generation of that window.
//
// A backup with the history of b is returned as it is. Any other adds its usage and top-ups, less what earlier backups of its origin have added.
func (b *Bucket) Restored(backup *Bucket, made time.Time) Bucket {
	return b.RestoredLess(backup, made, Owed{})
}

// Owed is what the reservations in a backup have yet to refund to a bucket. A charge is negative.
type Owed struct {
	Ended Milli // by those that are not restored
	Open  Milli // by those that are
	Known Milli // what the latter owed in an earlier backup that was restored
}

// RestoredLess is Restored for a backup with estimates. Those that have ended are not added. Open ones are added but not noted: this cluster
// refunds them, so a later backup must not do that too.
func (b *Bucket) RestoredLess(backup *Bucket, made time.Time, owed Owed) Bucket {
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
	used, toppedUp := backup.Used()-estimates-note(addedSerial)+note(removedSerial), backup.ToppedUp()-note(toppedUpSerial)
	next := b.Clone()
	if later < 0 || later == 0 && used <= 0 {
		return next
	}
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

	// The slots are copied where they can be, so that they count once if the origin's data arrives in another way, as from a store that is back.
	if b.Gen == backup.Gen && !b.IsCompacted() && !backup.IsCompacted() {
		theirs := backup.Clone()
		if len(b.slots) > 0 { // what all nodes of the origin have written does not apply to this bucket
			theirs.PNCounter = backup.filter(func(s Slot) bool { return s.rules().restore == withTakes })
		}
		next.Join(&theirs)
		used, toppedUp = min(used, next.taken()-b.taken()+max(0, -owed.Ended)+note(removedSerial)), 0 // an estimate may have become usage
	}
	next.joinSlots(backup, func(s Slot) bool {
		fate := s.rules().restore
		return fate != withTakes && len(b.slots) == 0 || fate == ifUnsettled && made.Sub(time.UnixMilli(s.P)) < settledWithin
	})
	if toppedUp > 0 {
		next.Raise(SlotID{origin, correctionSerial | topUps}, int64(toppedUp), 0)
	}
	if wrong := int64(next.ToppedUp()-next.Filled-b.Used()-used) - next.sum; wrong != 0 {
		next.Raise(SlotID{origin, correctionSerial}, max(0, wrong), max(0, -wrong))
	}
	return next
}

// HasHistoryOf reports whether a restore joins a backup with b, instead of adding it.
func (b *Bucket) HasHistoryOf(backup *Bucket) bool {
	_, added := b.originOf(backup)
	return !added && (b.sharesWriter(backup) || b.untraced() && b.Gen >= backup.Gen)
}

// originOf returns the writer under which b notes a backup, and whether it has such notes already.
func (b *Bucket) originOf(backup *Bucket) (origin Writer, known bool) {
	restored, names := b.origins(), backup.names()
	for _, w := range restored {
		if slices.Contains(names, w) {
			return w, true
		}
	}
	if len(restored) > 0 && backup.untraced() && len(backup.origins()) == 0 && !b.untraced() {
		return restored[0], true // nothing tells, and one origin is more likely than two
	}
	return append(names, 1)[0], false
}

// origins returns those of the backups that were added to the bucket.
func (b *Bucket) origins() (all []Writer) {
	for _, s := range b.slots {
		if s.Writer != 0 && s.Serial == madeSerial {
			all = append(all, s.Writer)
		}
	}
	return all
}

// names returns what identifies the bucket as an origin: its writers. Once a backup was added to it, these may be another origin's, so it is
// named after that origin instead.
func (b *Bucket) names() (all []Writer) {
	origins := b.origins()
	if len(origins) == 0 {
		return b.writers()
	}
	for _, w := range origins {
		if name := Writer(Mix(uint64(w), madeSerial) | 1); !slices.Contains(origins, name) {
			all = append(all, name)
		}
	}
	return all
}

// writers returns the writers in the order of their slots, without the one that all nodes share.
func (b *Bucket) writers() (all []Writer) {
	seen := map[Writer]bool{0: true}
	for _, s := range b.slots {
		if !seen[s.Writer] {
			all, seen[s.Writer] = append(all, s.Writer), true
		}
	}
	return all
}

func (b *Bucket) sharesWriter(o *Bucket) bool {
	return slices.ContainsFunc(b.slots, func(s Slot) bool {
		return s.Writer != 0 && slices.ContainsFunc(o.slots, func(t Slot) bool { return t.Writer == s.Writer })
	})
}

// untraced reports whether an earlier release has begun a generation of the bucket, and kept no ancestors.
func (b *Bucket) untraced() bool {
	return b.Gen%Generations > 0 && !slices.ContainsFunc(b.slots, func(s Slot) bool { return s.Serial == ancestorSerial })
}

// noteAncestors notes the first writers of a quota before its first compaction removes their slots.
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

// taken returns all that was ever taken in this generation.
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
			kept.slots, kept.sum = append(kept.slots, s), kept.sum+s.P-s.N
		}
	}
	return kept
}
