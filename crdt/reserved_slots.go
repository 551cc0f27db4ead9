package crdt

import (
	"slices"
	"time"
)

// Most slots count the takes and credits of one writer. The others are reserved for special
// purposes, and the table reservedSlots defines how each of them is treated when a bucket expires,
// is compacted, is restored or moves to another clock.
//
// A note is a reserved slot that stores metadata, such as a time, in both P and N. Because they are
// equal, a note does not affect the usage. It merges by its maximum, and nodes that do not know it
// still pass it on.

// reservedSlot is a row of reservedSlots.
type reservedSlot struct {
	serial     uint32
	perWriter  bool // each writer can have such a slot; otherwise all nodes share one slot, with writer 0
	clock      slotClock
	retention  retention
	compaction compactionFate
	restore    restoreFate
}

const shared, perWriter = false, true

var reservedSlots = []reservedSlot{
	// These come first, because every restored quota has some.
	{correctionSerial, perWriter, noClock, notRetained, summed, withTakes},
	{ancestorSerial, perWriter, noClock, notRetained, copied, withTakes},
	{madeSerial, perWriter, wallClock, notRetained, copied, withTakes},
	{addedSerial, perWriter, noClock, notRetained, copied, withTakes},
	{removedSerial, perWriter, noClock, notRetained, copied, withTakes},
	{toppedUpSerial, perWriter, noClock, notRetained, copied, withTakes},
	{topUps, perWriter, noClock, notRetained, summedAsTopUp, withTakes}, // and all higher serials

	{Discarded.Serial, shared, noClock, notRetained, summed, withTakes},
	{lockSlot.Serial, shared, noClock, notRetained, summed, ifKeyIsNew}, // noClock, as the time left is relative to Bucket.Filled
	{Erased.Serial, shared, erasureClock, notRetained, copied, ifKeyIsNew},
	{LastReset.Serial, shared, wallClock, whileReserved, copied, ifUnsettled},
	{retrySlot.Serial, shared, retryClock, untilItsTime, copied, ifKeyIsNew},
	{provisionalSlot.Serial, shared, noClock, notRetained, dropped, ifKeyIsNew},
	{provisionalSince.Serial, shared, wallClock, notRetained, dropped, ifKeyIsNew},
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

	{ownerSerial, shared, noClock, notRetained, copied, always}, // see isOwner
	{ownedTakes.Serial, shared, noClock, notRetained, dropped, ifKeyIsNew},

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
}

// slotClock identifies the clock that measures the time stored in a slot.
type slotClock uint8

const (
	noClock      slotClock = iota
	wallClock              // the time of day, which is the same in all clusters
	retryClock             // the refill clock, as retrySlot encodes it
	stepClock              // the refill clock, as stepSlot encodes it
	erasureClock           // the refill clock; the value must equal that in the customer's erasure record, so Rebase removes it instead of converting it
)

// retention says for how long a slot keeps a full, idle bucket from expiring. It does not matter
// for a quota, whose bucket lasts as long as its window.
type retention uint8

const (
	notRetained    retention = iota
	untilItsTime             // until the time in the slot; see Definition.Expired
	untilIdleAfter           // until that time plus the limit's idle time, so that an outdated copy with a later time cannot take its place
	whileReserved            // while a reservation made before the time in the slot can still be open; see Bucket.RetainedAt
)

// compactionFate says what happens to a slot when the bucket starts a new generation. A fold, in
// contrast, keeps all reserved slots except the top-ups of individual writers.
type compactionFate uint8

const (
	summed        compactionFate = iota // added to the new generation's usage
	summedAsTopUp                       // added to a single top-up slot
	copied                              // a note that is copied unchanged
	dropped                             // a note that is discarded, because it only describes the slots of its own generation
)

// restoreFate says when Restored copies a slot from a backup that has a different history than the
// live bucket.
type restoreFate uint8

const (
	withTakes   restoreFate = iota // whenever the slots of takes are copied
	ifKeyIsNew                     // only if the key has no live bucket, because the copy would overwrite that bucket's own value
	ifUnsettled                    // like ifKeyIsNew, and also if the backup may hold reservations from before the slot's time, to block their refunds
	always                         // in every case, because the slot describes the usage that the restore adds
)

const (
	reservedAtMost = time.Hour + time.Minute // longer than any reservation stays open
	settledWithin  = 2 * time.Hour           // longer than any reservation can wait for its settlement
)

// These are the serials of the notes on a stored bucket that a config edit has set aside, that is,
// kept inactive in case the edit is reverted.
const asideSince, asideUntil, asideCapacity, asideMeaning, asideKeyNames, asideTaken = 3, 4, 5, 6, 7, 10

// AsideSlots returns the metadata slots of a stored bucket that a config edit has set aside for a
// possible revert. They hold, in this order: the time of the edit, the time of expiry, the
// capacity, a variant (the start of a quota's window, or the identity of the limit that a lockout
// belongs to), a hash of the key names, and a checksum of the takes.
func AsideSlots() [6]SlotID {
	return [...]SlotID{{0, asideSince}, {0, asideUntil}, {0, asideCapacity}, {0, asideMeaning}, {0, asideKeyNames}, {0, asideTaken}}
}

// rules returns the slot's row in reservedSlots, or the zero value for an ordinary slot that counts
// takes.
func (id SlotID) rules() reservedSlot {
	if id.Writer != 0 && id.Serial < toppedUpSerial {
		return reservedSlot{}
	}
	if id.isOwner() {
		id.Serial = ownerSerial
	}
	serial := min(id.Serial, topUps)
	for i := range reservedSlots {
		if row := &reservedSlots[i]; row.serial == serial && row.perWriter == (id.Writer != 0) {
			return *row
		}
	}
	return reservedSlot{restore: ifKeyIsNew} // a reserved slot that a later release has added
}

// IsNote reports whether a slot records something other than tokens.
func (id SlotID) IsNote() bool {
	fate := id.rules().compaction
	return fate == copied || fate == dropped
}

// reading decodes the refill-clock reading from the value of a slot. c must be retryClock or stepClock.
func (c slotClock) reading(value int64) Instant {
	if c == stepClock {
		return unpackSteps(value).until
	}
	return Instant(value/2) * Instant(time.Millisecond)
}

// shifted returns a slot's value with the refill-clock reading in it moved by the given offset. For
// clocks other than retryClock and stepClock, it returns the value unchanged.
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

// Rebase converts the bucket's times to another refill clock. The parameters from and to are
// simultaneous readings of the old and the new clock. Rebase removes the record of an erasure, so
// the caller must call NoteErasure again with the reading from the customer's erasure record.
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

// RetainedAt reports whether the bucket has a note (a metadata slot) that is still needed at the
// wall-clock time now. Such a bucket must be neither evicted nor expired, even if it is full.
// Definition.Expired checks the notes whose times are on the refill clock.
func (b *Bucket) RetainedAt(now time.Time) bool {
	return slices.ContainsFunc(b.slots, func(s Slot) bool {
		return s.rules().retention == whileReserved && now.UnixMilli()-s.P < reservedAtMost.Milliseconds()
	})
}

// retains is like RetainedAt, but checks the metadata slots whose times are on the refill clock, at
// reading r.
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

// joinSlots merges into b those slots of o for which match returns true.
func (b *Bucket) joinSlots(o *Bucket, match func(Slot) bool) {
	for _, s := range o.slots {
		if match(s) {
			mine, _ := b.Slot(s.SlotID)
			b.Raise(s.SlotID, max(0, s.P-mine.P), max(0, s.N-mine.N))
		}
	}
}
