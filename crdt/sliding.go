package crdt

import (
	"cmp"
	"fmt"
	"time"

	"github.com/openclaw/edge/crdt/internal/sliding"
)

// A sliding window is a token bucket that refills its capacity once per window, plus a log of
// recent takes: its cells. The level is the lower of what the two allow. The cells keep a node from
// exceeding the capacity in any window. The token bucket repays what several nodes have allowed
// together before they knew of each other's takes.
//
// The bucket follows the refill clock, so partitions affect it like any other. The cells follow the
// time of day. On the refill clock, which stalls and then catches up, a take could leave the window
// moments after it was made.
//
// The exported names in this file are for use within this module.

// slidingProblem returns why the definition of a sliding window is invalid, or "".
func (d *Definition) slidingProblem() string {
	hasOtherKind := d.Rate != Rate{} || d.MaxRate != Rate{} || d.Window != NoWindow || d.InFlight
	switch {
	case d.Sliding == 0:
		return ""
	case IntervalOf(d.Sliding) == Interval{}:
		return "a sliding window must be whole seconds from 1s to 3650d"
	case hasOtherKind || d.Backup != nil || d.WarnBelow > 0:
		return "a sliding window cannot have a refill rate, a fixed window, in_flight, sized_by, backup or warn_below"
	case d.Capacity != Unlimited && d.Capacity > d.LargestCapacity():
		return fmt.Sprintf("a sliding window allows at most %d tokens per second", MaxRate)
	}
	return ""
}

// LargestCapacity returns the largest capacity that the limit's window allows. Sliding and short
// windows refill, so MaxRate bounds them.
func (d *Definition) LargestCapacity() Milli {
	if d.Sliding > 0 {
		return min(MaxCapacity, MaxRate*Token*Milli(d.Sliding/time.Second))
	}
	return d.Interval().MaxCapacity()
}

// TimeOfDay is the clock for a sliding window's cells, the entries in its log of recent takes.
type TimeOfDay interface {
	// Precise returns the present time, and whether it can be trusted. While it cannot, no cell
	// expires.
	Precise() (now time.Time, known bool)
}

// cellTime returns the current time on the clock that the log of takes uses. That is d.TimeOfDay
// or, if it is nil, the refill-clock reading r.
func (d *Definition) cellTime(r Instant) (now time.Duration, known bool) {
	if d.TimeOfDay == nil {
		return time.Duration(r), true
	}
	t, known := d.TimeOfDay.Precise()
	return time.Duration(min(max(0, t.UnixNano()), int64(maxInstant))), known
}

func (d *Definition) slidingWindow() sliding.Window { return sliding.Window(d.Sliding) }

// HasCells reports whether a sliding window has used the bucket. That stays true after its cells
// have expired.
func (b *Bucket) HasCells() bool { return b.cells != nil }

// InWindow returns the tokens that were in the sliding window at the last Advance or take.
func (b *Bucket) InWindow() Milli { return Milli(b.cells.Total()) }

// CellsHash returns a hash of the sliding window's log of takes, or 0 if the log is empty.
func (b *Bucket) CellsHash() uint64 { return b.cells.Hash() }

// LastingCellsHash is like CellsHash, but leaves out the takes that expire within the given
// duration. It returns 0 unless d is a sliding window.
func (b *Bucket) LastingCellsHash(d *Definition, after time.Duration) uint64 {
	if d.Sliding == 0 || b.cells == nil {
		return 0
	}
	now, _ := d.cellTime(b.Mark)
	lasting := b.cells.Clone()
	lasting.Expire(d.slidingWindow(), now+after)
	return lasting.Hash()
}

// inWindowAt returns the sum of the cells that count now. It returns 0 unless d is a sliding window.
func (b *Bucket) inWindowAt(d *Definition, r Instant) Milli {
	if d.Sliding == 0 || b.cells == nil {
		return 0
	}
	now, known := d.cellTime(r)
	if !known {
		return b.InWindow()
	}
	return Milli(b.cells.Used(d.slidingWindow(), now))
}

// capLevel reduces the level of the token bucket to at most the capacity minus the tokens in the
// sliding window.
func (b *Bucket) capLevel(d *Definition, r Instant, level Milli) Milli {
	if d.Sliding == 0 {
		return level
	}
	return min(level, d.Capacity-b.inWindowAt(d, r))
}

// expireCells drops the cells that have left the window, and returns the result of cellTime. If a
// config edit has turned the limit into a token bucket, the cells stay for the limit's idle time,
// so that they count again if the edit is reverted.
func (b *Bucket) expireCells(d *Definition, r Instant) (now time.Duration) {
	now, known := d.cellTime(r)
	keptFor := cmp.Or(d.Sliding, time.Duration(d.Idle))
	if b.cells != nil && known && keptFor > 0 {
		b.cells.Expire(sliding.Window(keptFor), now)
	}
	return now
}

// cellWriter returns the ID under which this node writes to the log of takes. That is the ID of
// this node's slot, or id if the node has no slot yet.
func (b *Bucket) cellWriter(id SlotID) sliding.Writer {
	if b.own > 0 {
		id = b.slots[b.own-1].SlotID
	}
	return sliding.Writer{Run: uint64(id.Writer), Serial: id.Serial}
}

// addToCells adds a take to the sliding window's log. The caller has just counted it in this node's
// slot.
func (b *Bucket) addToCells(d *Definition, now time.Duration, n Milli) {
	if n == 0 {
		return
	}
	if b.cells == nil {
		b.cells = new(sliding.Log)
	}
	b.cells.Add(d.slidingWindow(), now, b.cellWriter(SlotID{}), int64(n))
}

// BeforeTake is what UndoTake needs to know of a bucket's state before the take.
type BeforeTake struct {
	touched  Instant
	lastTake time.Duration
	hadCells bool
}

// BeforeTake returns the state for an UndoTake of the next take.
func (b *Bucket) BeforeTake() BeforeTake { return BeforeTake{b.Touched, b.cells.Last(), b.HasCells()} }

// UndoTake is like Undo, but also removes the take from a sliding window's log.
func (b *Bucket) UndoTake(d *Definition, n Milli, before BeforeTake) {
	if !before.hadCells { // HasCells decides where a bucket is stored, and an undone take does not have it saved again
		b.cells = nil
	} else if d.Sliding > 0 && !b.cells.IsEmpty() {
		b.cells.Undo(b.cellWriter(SlotID{}), int64(n), before.lastTake)
	}
	b.Undo(n, before.touched)
}

// creditNewest gives back up to n of the newest takes in the cells, and returns how much. The
// bucket must have been advanced.
func (b *Bucket) creditNewest(d *Definition, n Milli, id SlotID) Milli {
	if d.Sliding == 0 || b.InWindow() == 0 || n <= 0 {
		return 0
	}
	b.Touched = b.Mark
	return Milli(b.cells.RefundNewest(b.cellWriter(id), int64(n)))
}

// PastTake is a take from a sliding window that is being refunded.
type PastTake struct {
	At     time.Time
	Amount Milli
}

func (t PastTake) inCells(now time.Duration) sliding.Take {
	return sliding.Take{At: min(now, time.Duration(t.At.UnixNano())), Tokens: int64(t.Amount)}
}

// CreditTake is like Credit, but refunds one particular take from a sliding window. It gives back
// nothing if the take has left the window.
func (b *Bucket) CreditTake(d *Definition, r Instant, t PastTake, id SlotID) Milli {
	b.Advance(d, r)
	now := b.expireCells(d, r)
	w, take := d.slidingWindow(), t.inCells(now)
	if take.HasLeft(w, now) {
		return 0
	}
	if outsideCells := b.Used() - b.InWindow(); outsideCells >= Token && !b.cells.Has(w, take.At) { // the limit was a token bucket at the take
		return b.creditTokens(d, min(t.Amount, outsideCells), id)
	}
	if b.cells == nil {
		return 0
	}
	given := Milli(b.cells.Refund(w, now, b.cellWriter(id), take))
	if given > 0 {
		b.creditTokens(d, given, id)
		b.Touched = b.Mark
	}
	return given
}

// RechargeTake reverses a duplicate refund in a sliding window's log of takes, as TakeBack does in
// the bucket's slots. If t.At is the zero time, it reverses a duplicate credit.
func (b *Bucket) RechargeTake(d *Definition, r Instant, t PastTake, id SlotID) {
	if b.cells == nil || t.Amount <= 0 {
		return
	}
	now := b.expireCells(d, r)
	if t.At.IsZero() {
		b.cells.RechargeNewest(b.cellWriter(id), int64(t.Amount))
	} else {
		b.cells.Recharge(d.slidingWindow(), now, b.cellWriter(id), t.inCells(now))
	}
}

// OmitTake removes a take from the cells of a bucket in a backup, before that is restored. It does
// not change the token bucket.
func (b *Bucket) OmitTake(t PastTake) { b.cells.Omit(t.inCells(time.Duration(maxInstant))) }

// SlidingWaits returns how long it takes until a sliding window has room for an amount, and until
// it is empty, if nothing else is taken meanwhile. r is the present reading. An amount above the
// capacity stands for several takes in a row, each of which is made as early as possible.
func (b *Bucket) SlidingWaits(d *Definition, r Instant, amount Milli) (fits, empty time.Duration) {
	if d.Capacity == 0 || amount <= 0 {
		return 0, 0
	}
	const maxWait = 50 * 365 * day
	now, _ := d.cellTime(r)
	fullWindows, rest := (amount-1)/d.Capacity, (amount-1)%d.Capacity+1
	fits = b.cells.Wait(d.slidingWindow(), now, int64(d.Capacity-rest))
	fits += min(time.Duration(fullWindows), maxWait/d.Sliding) * d.Sliding
	empty = b.cells.UntilEmpty(d.slidingWindow(), now)

	level := b.left(d, b.filledAt(d, r)+Milli(b.sum))
	return max(fits, b.untilRefilled(d, r, amount-level)), max(empty, b.untilRefilled(d, r, d.Capacity-level))
}

// untilRefilled returns how long after reading r the token bucket has refilled an amount.
func (b *Bucket) untilRefilled(d *Definition, r Instant, amount Milli) time.Duration {
	if amount <= 0 {
		return 0
	}
	// Refill is rounded down from the clock's zero, so counting from there gives the exact time.
	return d.Rate.Time(d.Rate.Fill(0, max(r, b.Mark))+amount) - time.Duration(r)
}

// joinCells merges a peer's log of takes, which may be nil. Unlike the slots, the log is merged
// even if compaction has put the two copies of the bucket in different generations.
func (b *Bucket) joinCells(theirs *sliding.Log) (learned, lacks bool) {
	if theirs.IsEmpty() {
		return false, !b.cells.IsEmpty()
	}
	if b.cells == nil {
		b.cells = new(sliding.Log)
	}
	return b.cells.Join(theirs)
}

// CopyCells merges the cells of o into b.
func (b *Bucket) CopyCells(o *Bucket) { b.joinCells(o.cells) }

// CellBytes returns the heap that the cells of a bucket's sliding window need. It is for use within
// this module.
func CellBytes(b *Bucket) int64 { return b.cells.Bytes() }
