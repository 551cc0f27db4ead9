// Package sliding counts the tokens that were taken in a sliding window. It has no clock or lock:
// callers pass the time, counted from any fixed start.
//
// A Log divides time into steps of about a 32nd of the window. A step with takes has a cell, which
// counts until one window after its last take. So a token counts for at least one window, and for
// at most 33/32 of one.
//
// A Log is a CRDT. Every field of a cell changes in one direction only, and Join takes the furthest
// value of each.
package sliding

import (
	"cmp"
	"math"
	"slices"
	"time"
	"unsafe"
)

// Log is the recent usage of one key. The zero value is empty. Methods that only read also accept nil.
//
// Takes and gossip mostly change the newest cells, so only those are kept as structs, and the
// others are packed. Only TakenBy does not pack its result, which is short-lived.
type Log struct {
	cells []cell  // the newest cells, in ascending order of start; empty only if the log is
	older *packed // the cells before them; nil if there are none
}

// cell is the usage of one step.
type cell struct {
	start   time.Duration // the start of the step; it identifies the cell
	first   time.Duration // the time of the first take
	last    time.Duration // the time of the last take
	cleared int64         // tokens that resets have cleared
	net     int64         // tokens taken minus tokens refunded, summed over all shares
	shares  []share       // in ascending order of writer

	// sent is when gossip collected this node's last take in the cell, by gossip's own clock. It is
	// local to the node, and is 0 without such a take.
	sent time.Duration
}

// notSent is the value of cell.sent for a take that gossip has not collected yet.
const notSent = math.MaxInt64

// Writer identifies the owner of a share. Only that owner raises it.
type Writer struct {
	Run    uint64 // identifies a node process; it changes with each restart
	Serial uint32 // changes when that process has lost its copy of the bucket, and so must start a new share
}

// share is one writer's part of a cell.
type share struct {
	writer          Writer
	taken, refunded int64
}

// maxShare is the amount above which a writer starts a new cell, so that repeated takes and refunds
// cannot overflow a share.
const maxShare = 1 << 55

func (w Writer) compare(o Writer) int {
	return cmp.Or(cmp.Compare(w.Run, o.Run), cmp.Compare(w.Serial, o.Serial))
}

// count returns what the cell contributes to the window. It is never negative, so a duplicate
// refund cannot pay for other cells.
func (c *cell) count() int64 { return max(0, c.net-c.cleared) }

// shareOf returns a writer's share, and adds it if it is missing.
func (c *cell) shareOf(w Writer) *share {
	i := 0
	for ; i < len(c.shares); i++ {
		if c.shares[i].writer == w {
			return &c.shares[i]
		}
		if c.shares[i].writer.compare(w) > 0 {
			break
		}
	}
	c.shares = slices.Insert(grow(c.shares, 1), i, share{writer: w})
	return &c.shares[i]
}

// raise adds to a share of the cell.
func (c *cell) raise(s *share, taken, refunded int64) {
	s.taken += taken
	s.refunded += refunded
	c.net += taken - refunded
}

func sumOf(cells []cell) (sum int64) {
	for i := range cells {
		sum += cells[i].count()
	}
	return sum
}

// IsEmpty reports whether the log has no cells.
func (l *Log) IsEmpty() bool { return l == nil || len(l.cells) == 0 }

// Total returns the sum of all cells, including those that Expire would drop.
func (l *Log) Total() (sum int64) {
	if l == nil {
		return 0
	}
	if l.older != nil {
		sum = l.older.total
	}
	return sum + sumOf(l.cells)
}

// Last returns the time of the last take, or 0 if the log is empty.
func (l *Log) Last() time.Duration {
	if l.IsEmpty() {
		return 0
	}
	return l.cells[len(l.cells)-1].last
}

// bounds returns which cells count at the time now. A cell whose last take is not after cutoff has
// left the window. A cell that starts after horizon is more than a window in the future, so it is
// from a wrong clock, and would otherwise deny the key until that time has come.
func (w Window) bounds(now time.Duration) (cutoff, horizon time.Duration) {
	return now - w.lifetime(), now + time.Duration(w)
}

// isCurrent reports whether the log has cells and all of them count, which is the usual case.
func (l *Log) isCurrent(cutoff, horizon time.Duration) bool {
	if l == nil || len(l.cells) == 0 || l.cells[len(l.cells)-1].start > horizon {
		return false
	}
	if l.older != nil {
		return l.older.oldest.last > cutoff
	}
	return l.cells[0].last > cutoff
}

// live returns the index range of l.cells that counts. Cells leave the window in order, so none
// does while a packed cell counts.
func (l *Log) live(cutoff, horizon time.Duration, packedCounts bool) (from, to int) {
	to = len(l.cells)
	for to > 0 && l.cells[to-1].start > horizon {
		to--
	}
	for !packedCounts && from < to && l.cells[from].last <= cutoff {
		from++
	}
	return from, to
}

// Used returns the tokens that are in the window at the time now.
func (l *Log) Used(w Window, now time.Duration) int64 {
	cutoff, horizon := w.bounds(now)
	if l == nil || l.isCurrent(cutoff, horizon) {
		return l.Total()
	}
	s, used, _ := l.older.skip(cutoff)
	from, to := l.live(cutoff, horizon, s.exists())
	if s.exists() && l.older.newest > horizon {
		for used = 0; s.start <= horizon; s = l.older.after(s) {
			used += s.count
		}
	}
	return used + sumOf(l.cells[from:to])
}

// Wait returns how long it takes from now until Used is at most the given amount, which must not be
// negative.
func (l *Log) Wait(w Window, now time.Duration, most int64) (wait time.Duration) {
	cutoff, horizon := w.bounds(now)
	used := l.Total()
	if !l.isCurrent(cutoff, horizon) {
		used = l.Used(w, now)
	} else if p := l.older; p != nil && used > most && used-p.oldest.count <= most { // the usual denial
		return p.oldest.last - cutoff
	}
	if used <= most {
		return 0
	}
	s, _, _ := l.older.skip(cutoff)
	from, _ := l.live(cutoff, horizon, s.exists())
	for ; s.exists(); s = l.older.after(s) {
		used -= s.count
		wait = max(wait, s.last-cutoff)
		if used <= most {
			return wait
		}
	}
	for i := from; used > most; i++ {
		used -= l.cells[i].count()
		wait = max(wait, l.cells[i].last-cutoff)
	}
	return wait
}

// UntilEmpty returns how long it takes from now until Used is 0. Unlike Wait, it does not have to
// add up the cells.
func (l *Log) UntilEmpty(w Window, now time.Duration) (wait time.Duration) {
	if l == nil {
		return 0
	}
	cutoff, horizon := w.bounds(now)
	if l.isCurrent(cutoff, horizon) && l.newest().count() > 0 {
		return l.newest().last - cutoff
	}
	s, _, _ := l.older.skip(cutoff)
	from, to := l.live(cutoff, horizon, s.exists())
	for i := to - 1; i >= from; i-- {
		if l.cells[i].count() > 0 {
			return l.cells[i].last - cutoff
		}
	}
	for ; s.exists() && s.start <= horizon; s = l.older.after(s) {
		if s.count > 0 {
			wait = s.last - cutoff
		}
	}
	return wait
}

// Expire drops the cells that are outside the window at the time now.
func (l *Log) Expire(w Window, now time.Duration) {
	if cutoff, horizon := w.bounds(now); !l.isCurrent(cutoff, horizon) {
		l.expire(cutoff, horizon)
	}
}

func (l *Log) expire(cutoff, horizon time.Duration) {
	if l.older != nil && l.cells[0].start > horizon {
		u := l.unpack(allCells)
		u.expire(cutoff, horizon)
		l.repack(u)
		return
	}
	if l.older != nil && !l.older.expire(cutoff) {
		l.older = nil
	}
	from, to := l.live(cutoff, horizon, l.older != nil)
	clear(l.cells[to:])
	l.cells = slices.Delete(l.cells[:to], 0, from)
}

// Add records a take. It allocates only for a new cell or a new writer.
func (l *Log) Add(w Window, now time.Duration, by Writer, n int64) {
	// If a peer's clock is ahead, the newest cell can start after now. The take goes into that
	// cell, so the cells stay in order.
	if l.IsEmpty() || now >= l.newest().start+w.step() {
		l.startCell(now-now%w.step(), now, now)
	}
	c := l.newest()
	if c.net < c.cleared { // several nodes have refunded the same tokens, and the surplus must not pay for this take
		c = l.splitStep(now)
	}
	s := c.shareOf(by)
	if s.taken > maxShare {
		c = l.splitStep(now)
		s = c.shareOf(by)
	}
	c.first, c.last = min(c.first, max(c.start, now)), max(c.last, now)
	c.sent = notSent
	c.raise(s, n, 0)
}

// splitStep starts another cell before the step of the newest one has ended, and returns it.
func (l *Log) splitStep(now time.Duration) *cell {
	start := max(now, l.newest().start+1)
	l.startCell(start, start, start)
	return l.newest()
}

func (l *Log) newest() *cell { return &l.cells[len(l.cells)-1] }

// Undo removes the last Add, of n tokens, before any peer has seen it. The parameter before is what
// Last returned before that Add.
func (l *Log) Undo(by Writer, n int64, before time.Duration) {
	c := l.newest()
	c.raise(c.shareOf(by), -n, 0)
	c.shares = slices.DeleteFunc(c.shares, func(s share) bool { return s.taken == 0 && s.refunded == 0 })
	c.last = min(c.last, max(c.first, before))
	if len(c.shares) == 0 {
		l.cells = slices.Delete(l.cells, len(l.cells)-1, len(l.cells))
	}
	if len(l.cells) == 0 && l.older != nil {
		l.repack(l.unpack(l.older.newest))
	}
}

// Reset clears all usage that the log has, and reports whether there was any. Simultaneous resets
// on several nodes count once.
func (l *Log) Reset() bool {
	if l.Total() == 0 {
		return false
	}
	u := l.unpack(allCells)
	for i := range u.cells {
		u.cells[i].cleared += u.cells[i].count()
	}
	l.repack(u)
	return true
}

// Bytes returns the heap that the log needs.
func (l *Log) Bytes() int64 {
	if l == nil {
		return 0
	}
	shares := 0
	for i := range l.cells {
		shares += cap(l.cells[i].shares)
	}
	size := heapOf[Log](1) + heapOf[cell](cap(l.cells)) + heapOf[share](shares)
	if p := l.older; p != nil {
		size += heapOf[packed](1) + heapOf[byte](cap(p.records)) + heapOf[Writer](cap(p.writers))
	}
	return size
}

// heapOf returns the heap for n values. The allocator rounds small sizes up to 16 bytes.
func heapOf[T any](n int) int64 {
	var value T
	return (int64(n)*int64(unsafe.Sizeof(value)) + 15) &^ 15
}
