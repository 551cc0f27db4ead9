package crdt

import (
	"slices"
	"time"
)

// Most slots count the takes and credits of one writer. The others are reserved, and reservedSlots says what happens to each of them.
//
// A note is a reserved slot whose P and N are equal. So it adds nothing to the usage and merges by its maximum, and nodes that do not know it
// pass it on.

// reservedSlot is a row of reservedSlots.
type reservedSlot struct {
	serial     uint32
	perWriter  bool // there is one for any number of writers. Otherwise all nodes share one, of writer 0
	clock      slotClock
	retention  retention
	compaction compactionFate
	restore    restoreFate
}

const shared, perWriter = false, true

var reservedSlots = []reservedSlot{
	{Discarded.Serial, shared, noClock, notRetained, summed, withTakes},
	{lockSlot.Serial, shared, noClock, notRetained, summed, ifKeyIsNew}, // only its distance from Filled counts
	{Erased.Serial, shared, erasureClock, notRetained, copied, ifKeyIsNew},
	{LastReset.Serial, shared, wallClock, whileReserved, copied, ifUnsettled},
	{retrySlot.Serial, shared, retryClock, untilItsTime, copied, ifKeyIsNew},
	{stepSlot.Serial, shared, stepClock, untilIdleAfter, copied, ifKeyIsNew},

	{lastCredit.Serial, shared, wallClock, notRetained, copied, ifUnsettled},
	{surplusSince.Serial, shared, wallClock, notRetained, copied, ifKeyIsNew},
	{surplusUntil.Serial, shared, wallClock, notRetained, copied, ifKeyIsNew},

	{lastEpoch.Serial, shared, wallClock, notRetained, copied, ifKeyIsNew},
	{uint32(markedReset), shared, wallClock, notRetained, copied, ifKeyIsNew},
	{uint32(MarkWarned), shared, noClock, notRetained, copied, ifKeyIsNew},
	{uint32(MarkExhausted), shared, noClock, notRetained, copied, ifKeyIsNew},
	{uint32(MarkBought), shared, noClock, notRetained, copied, ifKeyIsNew},
	{uint32(MarkClosed), shared, wallClock, notRetained, copied, ifKeyIsNew},

	{asideSince, shared, wallClock, notRetained, dropped, ifKeyIsNew},
	{asideUntil, shared, wallClock, notRetained, dropped, ifKeyIsNew},
	{asideCapacity, shared, noClock, notRetained, dropped, ifKeyIsNew},
	{asideMeaning, shared, noClock, notRetained, dropped, ifKeyIsNew},
	{asideKeyNames, shared, noClock, notRetained, dropped, ifKeyIsNew},
	{asideTaken, shared, noClock, notRetained, dropped, ifKeyIsNew},

	{foldSteps.Serial, shared, noClock, notRetained, dropped, withTakes},
	{foldWitness.Serial, shared, noClock, notRetained, dropped, withTakes},
	{foldedTakes.Serial, shared, noClock, notRetained, summed, withTakes},
	{foldedTopUps.Serial, shared, noClock, notRetained, summedAsTopUp, withTakes},

	{correctionSerial, perWriter, noClock, notRetained, summed, withTakes},
	{ancestorSerial, perWriter, noClock, notRetained, copied, withTakes},
	{madeSerial, perWriter, wallClock, notRetained, copied, withTakes},
	{addedSerial, perWriter, noClock, notRetained, copied, withTakes},
	{removedSerial, perWriter, noClock, notRetained, copied, withTakes},
	{toppedUpSerial, perWriter, noClock, notRetained, copied, withTakes},
	{topUps, perWriter, noClock, notRetained, summedAsTopUp, withTakes}, // and all higher serials
}

// slotClock is the clock of the time in a slot.
type slotClock uint8

const (
	noClock      slotClock = iota
	wallClock              // the time of day, which is the same in all clusters
	retryClock             // the refill clock, as retrySlot encodes it
	stepClock              // the refill clock, as stepSlot encodes it
	erasureClock           // the refill clock. It must equal the reading in a tombstone, so Rebase removes the slot instead of estimating it
)

// retention is how long a slot keeps a bucket that is full and idle. The bucket of a quota lasts as long as its window.
type retention uint8

const (
	notRetained    retention = iota
	untilItsTime             // see Definition.Expired
	untilIdleAfter           // and the limit's idle time, to outlast older copies that have a later time
	whileReserved            // while a reservation from before its time can be open: see Bucket.RetainedAt
)

// compactionFate is what a new generation does with a slot. A fold keeps all reserved slots, except the top-ups of writers.
type compactionFate uint8

const (
	summed        compactionFate = iota // into the usage
	summedAsTopUp                       // into one slot of top-ups
	copied                              // a note
	dropped                             // a note that is only true of the slots that it came with
)

// restoreFate is when Restored takes a slot from a backup with another history.
type restoreFate uint8

const (
	withTakes   restoreFate = iota // if it copies the slots of takes
	ifKeyIsNew                     // if there is no live bucket, whose own record would be overwritten
	ifUnsettled                    // also if reservations from before its time are restored, as they must refund nothing
)

const (
	reservedAtMost = time.Hour + time.Minute // longer than any reservation stays open
	settledWithin  = 2 * time.Hour           // longer than any reservation can wait for its settlement
)

// The serials of the note on a stored bucket that a config edit has set aside.
const asideSince, asideUntil, asideCapacity, asideMeaning, asideKeyNames, asideTaken = 3, 4, 5, 6, 7, 10

// AsideSlots returns the slots of the note on a stored bucket that a config edit has set aside. They hold, in this order: the time of the edit,
// the time of expiry, the capacity, the meaning of a lockout, a hash of the key names, and a checksum of the takes.
func AsideSlots() [6]SlotID {
	return [...]SlotID{{0, asideSince}, {0, asideUntil}, {0, asideCapacity}, {0, asideMeaning}, {0, asideKeyNames}, {0, asideTaken}}
}

// rules returns the slot's row of reservedSlots. A slot of takes has the zero value.
func (id SlotID) rules() reservedSlot {
	if id.Writer != 0 && id.Serial < toppedUpSerial {
		return reservedSlot{}
	}
	for _, row := range reservedSlots {
		if row.serial == min(id.Serial, topUps) && row.perWriter == (id.Writer != 0) {
			return row
		}
	}
	return reservedSlot{restore: ifKeyIsNew} // of a later release
}

// IsNote reports whether a slot records something other than tokens.
func (id SlotID) IsNote() bool {
	fate := id.rules().compaction
	return fate == copied || fate == dropped
}

// reading returns the reading of the refill clock in the value of a slot with retryClock or stepClock.
func (c slotClock) reading(value int64) Instant {
	if c == stepClock {
		return unpackSteps(value).until
	}
	return Instant(value/2) * Instant(time.Millisecond)
}

// shifted returns the value of a slot with its reading of the refill clock moved, if it has one that can be.
func (c slotClock) shifted(value int64, by Instant) int64 {
	switch c {
	case retryClock:
		return 2*time.Duration(max(0, c.reading(value)+by)).Milliseconds() + value%2
	case stepClock:
		s := unpackSteps(value)
		s.until += by
		return s.pack()
	default:
		return value
	}
}

// Rebase moves the bucket to another refill clock, which reads to when the bucket's own reads from. It removes the record of an erasure, which
// the caller has to note again from the tombstone.
func (b *Bucket) Rebase(from, to Instant) {
	b.Mark, b.Touched = b.Mark.Rebase(from, to), b.Touched.Rebase(from, to)
	b.shiftNotes(to-from, retryClock, stepClock)
	b.removeNotes(erasureClock)
}

func (b *Bucket) shiftNotes(by Instant, clocks ...slotClock) {
	for i, s := range b.slots {
		if clock := s.rules().clock; s.P == s.N && slices.Contains(clocks, clock) {
			value := clock.shifted(s.P, by)
			b.slots[i].P, b.slots[i].N = value, value
		}
	}
}

func (b *Bucket) removeNotes(clocks ...slotClock) {
	own, hasOwn := b.Taken()
	b.slots = slices.DeleteFunc(b.slots, func(s Slot) bool { return s.P == s.N && slices.Contains(clocks, s.rules().clock) })
	if hasOwn {
		b.own = b.open(own.SlotID)
	}
}

// RetainedAt reports whether the bucket has a note that is still needed at a time of day. Such a bucket must be neither evicted nor expired, even
// if it is full. Definition.Expired checks the notes that go by the refill clock.
func (b *Bucket) RetainedAt(now time.Time) bool {
	return slices.ContainsFunc(b.slots, func(s Slot) bool {
		return s.rules().retention == whileReserved && now.UnixMilli()-s.P < reservedAtMost.Milliseconds()
	})
}

// retains is RetainedAt for a reading of the refill clock.
func (d *Definition) retains(b *Bucket, r Instant) bool {
	return slices.ContainsFunc(b.slots, func(s Slot) bool {
		switch row := s.rules(); row.retention {
		case untilItsTime:
			return r < row.clock.reading(s.P)
		case untilIdleAfter:
			return max(0, r-d.Idle) < row.clock.reading(s.P)
		default:
			return false
		}
	})
}

// joinSlots merges the slots of o that match.
func (b *Bucket) joinSlots(o *Bucket, match func(Slot) bool) {
	for _, s := range o.slots {
		if match(s) {
			mine, _ := b.Slot(s.SlotID)
			b.Raise(s.SlotID, max(0, s.P-mine.P), max(0, s.N-mine.N))
		}
	}
}
