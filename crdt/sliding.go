package crdt

import (
	"fmt"
	"time"

	"github.com/openclaw/edge/crdt/internal/sliding"
)

// A sliding window is a token bucket that refills its capacity once per window, plus a log of recent takes: its cells. The level is the lower of
// what the two allow. The cells keep a node from exceeding the capacity in any window. The token bucket repays what several nodes have allowed
// together before they knew of each other's takes.
//
// The exported names in this file are for use within this module.

// slidingSince is the first gossip version that enforces sliding windows and decodes their cells.
const slidingSince = 9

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

// LargestCapacity returns the largest capacity that the limit's window allows. Sliding and short windows refill, so MaxRate bounds them.
func (d *Definition) LargestCapacity() Milli {
	if d.Sliding > 0 {
		return min(MaxCapacity, MaxRate*Token*Milli(d.Sliding/time.Second))
	}
	return d.Interval().MaxCapacity()
}

// SlidingTick returns how often the refill clock has to tick for a sliding window.
func (d *Definition) SlidingTick() time.Duration { return d.slidingWindow().Tick() }

func (d *Definition) slidingWindow() sliding.Window { return sliding.Window(d.Sliding) }

// HasCells reports whether a sliding window has used the bucket. That stays true after its cells have expired.
func (b *Bucket) HasCells() bool { return b.cells != nil }

// InWindow returns the sum of the cells at the last Advance or take.
func (b *Bucket) InWindow() Milli { return Milli(b.cells.Total()) }

// CellsHash returns a hash of all cells, which is 0 if there are none.
func (b *Bucket) CellsHash() uint64 { return b.cells.Hash() }

// CellsHashAt is CellsHash without the cells that have expired at reading r. It returns 0 unless d is a sliding window.
func (b *Bucket) CellsHashAt(d *Definition, r Instant) uint64 {
	if d.Sliding == 0 || b.cells == nil {
		return 0
	}
	live := b.cells.Clone()
	live.Expire(d.slidingWindow(), time.Duration(r))
	return live.Hash()
}

// inWindowAt returns the sum of the cells at reading r. It returns 0 unless d is a sliding window.
func (b *Bucket) inWindowAt(d *Definition, r Instant) Milli {
	if d.Sliding == 0 {
		return 0
	}
	return Milli(b.cells.Used(d.slidingWindow(), time.Duration(r)))
}

// capLevel reduces the level of the token bucket to what the cells allow at reading r.
func (b *Bucket) capLevel(d *Definition, r Instant, level Milli) Milli {
	if d.Sliding == 0 {
		return level
	}
	return min(level, d.Capacity-b.inWindowAt(d, r))
}

// expireCells drops the cells that have left the window. After an edit to a token bucket, they stay for its idle time, so that a revert finds them.
func (b *Bucket) expireCells(d *Definition, r Instant) {
	switch {
	case d.Sliding > 0:
		b.cells.Expire(d.slidingWindow(), time.Duration(r))
	case d.Idle > 0:
		b.cells.Expire(sliding.Window(d.Idle), time.Duration(r))
	}
}

// cellWriter returns the writer under which this node changes cells: that of its slot, or id if it has none.
func (b *Bucket) cellWriter(id SlotID) sliding.Writer {
	if b.own > 0 {
		id = b.slots[b.own-1].SlotID
	}
	return sliding.Writer{Run: uint64(id.Writer), Serial: id.Serial}
}

// addToCells records a take that this node's slot has just paid for.
func (b *Bucket) addToCells(d *Definition, r Instant, n Milli) {
	if n == 0 {
		return
	}
	if b.cells == nil {
		b.cells = new(sliding.Log)
	}
	b.cells.Expire(d.slidingWindow(), time.Duration(r))
	b.cells.Add(d.slidingWindow(), time.Duration(b.Mark), b.cellWriter(SlotID{}), int64(n))
}

// UndoTake is Undo for any kind of limit.
func (b *Bucket) UndoTake(d *Definition, n Milli, touched Instant) {
	if d.Sliding > 0 {
		b.cells.Undo(b.cellWriter(SlotID{}), int64(n), time.Duration(touched))
	}
	b.Undo(n, touched)
}

// creditNewest gives back up to n of the newest takes in the cells, and returns how much. The bucket must have been advanced.
func (b *Bucket) creditNewest(d *Definition, n Milli, id SlotID) Milli {
	if d.Sliding == 0 || b.InWindow() == 0 || n <= 0 {
		return 0
	}
	b.Touched = b.Mark
	return Milli(b.cells.RefundNewest(b.cellWriter(id), int64(n)))
}

// PastTake is a take from a sliding window that is being refunded.
type PastTake struct {
	Age    time.Duration // how long before the present reading it was made
	Amount Milli
}

func (t PastTake) before(r Instant) sliding.Take {
	return sliding.Take{At: time.Duration(r) - max(0, t.Age), Tokens: int64(t.Amount)}
}

// CreditTake is Credit for one take from a sliding window. It gives back nothing if the take has left the window.
func (b *Bucket) CreditTake(d *Definition, r Instant, t PastTake, id SlotID) Milli {
	b.Advance(d, r)
	if b.cells == nil {
		return 0
	}
	given := Milli(b.cells.Refund(d.slidingWindow(), time.Duration(r), b.cellWriter(id), t.before(r)))
	if given > 0 {
		b.creditTokens(d, given, id)
		b.Touched = b.Mark
	}
	return given
}

// RechargeTake is the part of TakeBack that concerns the cells of a sliding window: it counts a take again that was refunded twice.
func (b *Bucket) RechargeTake(d *Definition, r Instant, t PastTake, id SlotID) {
	if b.cells != nil && t.Amount > 0 {
		b.cells.Recharge(d.slidingWindow(), time.Duration(r), b.cellWriter(id), t.before(r))
	}
}

// SlidingWait returns how long after reading r a sliding window has room for an amount, if nothing else is taken meanwhile. An amount above the
// capacity stands for several takes in a row, each of which is made as early as possible.
func (b *Bucket) SlidingWait(d *Definition, r Instant, amount Milli) time.Duration {
	if d.Capacity == 0 || amount <= 0 {
		return 0
	}
	const maxWait = 50 * 365 * day
	fullWindows, rest := (amount-1)/d.Capacity, (amount-1)%d.Capacity+1
	wait := b.cells.Wait(d.slidingWindow(), time.Duration(r), int64(d.Capacity-rest))
	wait += min(time.Duration(fullWindows), maxWait/d.Sliding) * d.Sliding
	if missing := amount - b.left(d, b.filledAt(d, r)+Milli(b.sum)); missing > 0 {
		// Refill is rounded down from the clock's zero, so counting from there gives the exact time.
		refilled := d.Rate.Time(d.Rate.Fill(0, max(r, b.Mark)) + missing)
		wait = max(wait, refilled-time.Duration(r))
	}
	return wait
}

// joinCells merges the cells of a peer, which may be nil. Unlike slots, cells do not belong to a generation.
func (b *Bucket) joinCells(theirs *sliding.Log) (learned, lacks bool) {
	if theirs.IsEmpty() {
		return false, !b.cells.IsEmpty()
	}
	if b.cells == nil {
		b.cells = new(sliding.Log)
	}
	return b.cells.Join(theirs)
}

// KeepNewestCells prepares a bucket from a backup for a join with a live bucket that lacks only so much of its usage. The cells of the two cannot be
// matched, because Rebase has moved those of the backup. So only the newest ones are kept, under a writer that is unique to the backup.
func (b *Bucket) KeepNewestCells(missing Milli, made time.Time) {
	if b.cells != nil {
		b.cells = b.cells.Newest(int64(missing), sliding.Writer{Run: uint64(made.UnixNano())})
	}
}

// CopyCells merges the cells of o into b.
func (b *Bucket) CopyCells(o *Bucket) { b.joinCells(o.cells) }
