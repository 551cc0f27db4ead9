package crdt

import (
	"math"
	"slices"
)

// A quota's bucket is compacted by folding: old slots are added to a total and removed, without
// losing concurrent changes on other nodes. Its slots belong to numbered periods, and compactions
// alternate between two steps:
//
//  1. Start a period. Each writer that learns of the period stops using its slot, and opens a new
//     one whose serial is tagged with the period.
//  2. Fold the earlier periods, which no longer change: add their slots to foldedTakes and
//     foldedTopUps, and remove them.
//
// Join folds both copies up to the same period first. Their totals then cover the same periods and
// merge by their maximum, so nothing counts twice. Nothing is lost either, as long as one copy has
// all of the periods that are folded.
//
// A bucket that a release up to d343fc4 has stored can count usage twice, if that release merged it
// with a copy from before the fold. Join repairs it. The slots that such a release opened after the
// first fold have no tag, and are never folded.
var (
	foldSteps    = SlotID{Serial: 16} // a note (see reserved_slots.go) with the number of compaction steps so far
	foldWitness  = SlotID{Serial: 17} // a note with the hash of period 0's oldest slot, to detect that folded slots have returned; see hasWitness
	foldedTakes  = SlotID{Serial: 18}
	foldedTopUps = SlotID{Serial: topUps}
)

// Once a bucket has started a compaction period (step 1 above), each new slot records its period in
// SlotID.Serial, so that a merge can tell whether the slot has already been folded. The 32 bits of
// such a "tagged" serial are, from the highest:
//
//	1 bit     set if the slot holds top-ups
//	2 bits    always binary 10, which marks the serial as tagged
//	13 bits   the low bits of the period's number
//	16 bits   the low bits of the serial that the writer would use without a tag
const (
	tagMask, tagged = 3 << 29, 2 << 29
	periodShift     = 16
	periodMask      = 1<<13 - 1

	// openPeriods is the number of periods whose slots a bucket can hold at once: the period that
	// is about to be folded, the current period, and the next period, whose slots can arrive on
	// their own (see Taken) before the bucket has started it.
	openPeriods = 3
)

// periodOf returns these values for slots that belong to no open period.
const alreadyFolded, neverFolded = -1, math.MaxInt64

// Folds reports whether Regenerate compacts the bucket by folding its slots instead of starting a
// new generation. That is the case for quotas. Callers must not fold a bucket while any member runs
// release d343fc4 or an earlier one.
func (b *Bucket) Folds() bool { return b.IsQuota() }

// IsCompacted reports whether a quota's bucket has begun a fold or a second generation.
func (b *Bucket) IsCompacted() bool { return b.Gen%Generations > 0 || b.foldStep() > 0 }

// DeadSlots returns how many slots a compaction would save. That is the number of take and top-up
// slots that it would remove, minus one for each live writer among them, because such a writer
// opens a new slot.
func (b *Bucket) DeadSlots(live []Writer) (dead int) {
	seen := make([]bool, len(live))
	folded := b.foldedPeriods()
	relapsed := b.hasWitness()
	for _, s := range b.slots {
		if s.periodOf(folded, relapsed) == neverFolded {
			continue
		}
		if i := slices.Index(live, s.Writer); i >= 0 && !seen[i] {
			seen[i] = true
		} else {
			dead++
		}
	}
	return dead
}

func (b *Bucket) foldStep() int64 {
	if !b.Folds() {
		return 0
	}
	s, _ := b.Slot(foldSteps)
	return s.P
}

func (b *Bucket) foldedPeriods() int64 { return b.foldStep() / 2 }

// inPeriod returns the ID under which a writer opens a slot in the current period.
func (b *Bucket) inPeriod(id SlotID) SlotID {
	if period := (b.foldStep() + 1) / 2; period > 0 {
		id.Serial = tagged | uint32(period&periodMask)<<periodShift | id.Serial&(1<<periodShift-1)
	}
	return id
}

// periodOf returns the period that a slot belongs to, or alreadyFolded or neverFolded. folded is
// the number of periods that the bucket has folded, and relapsed is the result of hasWitness.
func (id SlotID) periodOf(folded int64, relapsed bool) int64 {
	hasTag := id.Serial&tagMask == tagged
	ahead := (int64(id.Serial>>periodShift) - folded) & periodMask
	switch {
	case id.Writer == 0 || id.Serial&^topUps >= toppedUpSerial: // a reserved slot, whose ID stays in use across periods
		return neverFolded
	case hasTag && ahead < openPeriods:
		return folded + ahead
	case folded == 0:
		return 0
	case hasTag || relapsed:
		return alreadyFolded
	}
	return neverFolded
}

// mayOpen reports whether a slot that a peer has sent without the rest of its bucket may be added
// to b. That requires that b can determine the slot's period, and that the period has certainly not
// been folded, because a folded slot would count twice.
func (b *Bucket) mayOpen(id SlotID) bool {
	period := id.periodOf(b.foldedPeriods(), true)
	return !b.Folds() || period > 0 || period == 0 && id.Serial&tagMask != tagged
}

func (id SlotID) hash() int64 { return int64(Mix(uint64(id.Writer), uint64(id.Serial))) & maxMilli }

// hasWitness reports whether the slot recorded in foldWitness is in the bucket again. If so, a node
// of an older release has merged the already folded slots of period 0 back in.
func (b *Bucket) hasWitness() bool {
	witness, ok := b.Slot(foldWitness)
	return ok && slices.ContainsFunc(b.slots, func(s Slot) bool { return s.hash() == witness.P })
}

// fold performs the next compaction step. An odd step starts a period, and an even step folds the
// earlier periods.
func (b *Bucket) fold() {
	if !b.IsCompacted() {
		b.noteAncestors(b)
	}
	step := b.foldStep() + 1
	oldest := slices.IndexFunc(b.slots, func(s Slot) bool { return s.periodOf(0, false) == 0 })
	if step == 2 && oldest >= 0 { // this step folds period 0
		b.addToTotal(foldWitness, b.slots[oldest].hash(), b.slots[oldest].hash())
	}
	*b, _ = b.atStep(step)
}

// atStep returns the bucket advanced to a compaction step, which must be at least b.foldStep(). It
// also drops already folded slots that a node of an older release has merged back in. If nothing
// changes, the result shares its slots with b.
func (b *Bucket) atStep(step int64) (next Bucket, changed bool) {
	more := step - b.foldStep()
	folded := b.foldedPeriods()
	relapsed := b.hasWitness()
	goes := func(s Slot) bool { return s.periodOf(folded, relapsed) < step/2 }
	if more == 0 && !slices.ContainsFunc(b.slots, goes) {
		return *b, false
	}
	next = Bucket{Gen: b.Gen, Filled: b.Filled, Mark: b.Mark, Touched: b.Touched, PNCounter: b.filter(func(s Slot) bool { return !goes(s) })}
	next.addToTotal(foldSteps, more, more)
	for _, s := range b.slots {
		switch {
		case !goes(s) || s.periodOf(folded, relapsed) == alreadyFolded:
		case s.rules().compaction == summedAsTopUp:
			next.addToTotal(foldedTopUps, s.P, s.N)
		default:
			next.addToTotal(foldedTakes, s.P, s.N)
		}
	}
	return next, true
}

// addToTotal is like Raise, but caps the slot's values at the maximum that decoders accept.
func (b *Bucket) addToTotal(id SlotID, p, n int64) {
	s, _ := b.Slot(id)
	b.Raise(id, min(p, maxMilli-s.P), min(n, maxMilli-s.N))
}

// joinCounters is PNCounter.Join for two buckets of one generation, either of which may have been
// folded.
func (b *Bucket) joinCounters(o *Bucket) (learnt, lacks bool) {
	step := max(b.foldStep(), o.foldStep())
	if step == 0 {
		return b.PNCounter.Join(&o.PNCounter, math.MaxInt)
	}
	var changed bool
	*b, changed = b.atStep(step)
	theirs, _ := o.atStep(step)
	learnt, lacks = b.PNCounter.Join(&theirs.PNCounter, math.MaxInt)
	return learnt || changed, lacks || o.foldStep() < step
}
