// Package sliding counts the tokens that were taken in a sliding window. It has no clock or lock: callers pass the time, counted from any fixed start.
//
// A Log divides time into steps of about a 32nd of the window. A step with takes has a cell, which counts until one window after its last take.
// So a token counts for at least one window, and for at most 33/32 of one.
//
// A Log is a CRDT. Every field of a cell changes in one direction only, and Join takes the furthest value of each.
package sliding

import (
	"cmp"
	"math"
	"slices"
	"time"
	"unsafe"
)

// Log is the recent usage of one key. The zero value is empty. Methods that only read also accept nil.
type Log struct {
	cells []cell // in ascending order of start
	total int64  // the sum of their counts
}

// cell is the usage of one step.
type cell struct {
	start   time.Duration // the start of the step; it identifies the cell
	first   time.Duration // the time of the first take
	last    time.Duration // the time of the last take
	cleared int64         // tokens that resets have cleared
	net     int64         // tokens taken minus tokens refunded, summed over all shares
	shares  []share       // in ascending order of writer

	// sent is when gossip collected this node's last take in the cell, by gossip's own clock. It is local to the node, and is 0 without such a take.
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

// maxShare is the amount above which a writer starts a new cell, so that repeated takes and refunds cannot overflow a share.
const maxShare = 1 << 55

func (w Writer) compare(o Writer) int {
	return cmp.Or(cmp.Compare(w.Run, o.Run), cmp.Compare(w.Serial, o.Serial))
}

// count returns what the cell contributes to the window. It is never negative, so a duplicate refund cannot pay for other cells.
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
	c.shares = slices.Insert(c.shares, i, share{writer: w})
	return &c.shares[i]
}

// raise adds to a share of a cell, and keeps the sums up to date.
func (l *Log) raise(c *cell, s *share, taken, refunded int64) {
	l.total -= c.count()
	s.taken += taken
	s.refunded += refunded
	c.net += taken - refunded
	l.total += c.count()
}

// IsEmpty reports whether the log has no cells.
func (l *Log) IsEmpty() bool { return l == nil || len(l.cells) == 0 }

// Total returns the sum of all cells, including those that Expire would drop.
func (l *Log) Total() int64 {
	if l == nil {
		return 0
	}
	return l.total
}

// Last returns the time of the last take, or 0 if the log is empty.
func (l *Log) Last() time.Duration {
	if l.IsEmpty() {
		return 0
	}
	return l.cells[len(l.cells)-1].last
}

// live returns the index range of the cells that count at the time now. Earlier cells have left the window. Later cells are more than a window in the
// future, so they are from a wrong clock, and would otherwise deny the key until that time has come.
func (l *Log) live(w Window, now time.Duration) (from, to int) {
	to = len(l.cells)
	for to > 0 && l.cells[to-1].start > now+time.Duration(w) {
		to--
	}
	for cutoff := now - w.lifetime(); from < to && l.cells[from].last <= cutoff; {
		from++
	}
	return from, to
}

// sumWithin returns the sum of l.cells[from:to]. It subtracts the cells outside that range from the total, which is faster because there are usually none.
func (l *Log) sumWithin(from, to int) int64 {
	sum := l.total
	for i := range from {
		sum -= l.cells[i].count()
	}
	for i := to; i < len(l.cells); i++ {
		sum -= l.cells[i].count()
	}
	return sum
}

// Used returns the tokens that are in the window at the time now.
func (l *Log) Used(w Window, now time.Duration) int64 {
	if l == nil {
		return 0
	}
	return l.sumWithin(l.live(w, now))
}

// Wait returns how long it takes from now until Used is at most the given amount, which must not be negative.
func (l *Log) Wait(w Window, now time.Duration, most int64) (wait time.Duration) {
	if l == nil {
		return 0
	}
	from, to := l.live(w, now)
	for i, used := from, l.sumWithin(from, to); used > most; i++ {
		used -= l.cells[i].count()
		wait = max(wait, l.cells[i].last+w.lifetime()-now)
	}
	return wait
}

// UntilEmpty returns how long it takes from now until Used is 0. Unlike Wait, it does not have to add up the cells.
func (l *Log) UntilEmpty(w Window, now time.Duration) time.Duration {
	if l == nil {
		return 0
	}
	from, to := l.live(w, now)
	for i := to - 1; i >= from; i-- {
		if l.cells[i].count() > 0 {
			return l.cells[i].last + w.lifetime() - now
		}
	}
	return 0
}

// Expire drops the cells that are outside the window at the time now.
func (l *Log) Expire(w Window, now time.Duration) {
	if from, to := l.live(w, now); to-from < len(l.cells) {
		l.total = l.sumWithin(from, to)
		l.cells = slices.Delete(l.cells[:to], 0, from)
	}
}

// Add records a take. It allocates only for a new cell or a new writer.
func (l *Log) Add(w Window, now time.Duration, by Writer, n int64) {
	// If a peer's clock is ahead, the newest cell can start after now. The take goes into that cell, so the cells stay in order.
	if l.IsEmpty() || now >= l.newest().start+w.step() {
		l.cells = append(l.cells, cell{start: now - now%w.step(), first: now, last: now})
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
	l.raise(c, s, n, 0)
}

// splitStep starts another cell before the step of the newest one has ended, and returns it.
func (l *Log) splitStep(now time.Duration) *cell {
	start := max(now, l.newest().start+1)
	l.cells = append(l.cells, cell{start: start, first: start, last: start})
	return l.newest()
}

func (l *Log) newest() *cell { return &l.cells[len(l.cells)-1] }

// Undo removes the last Add, of n tokens, before any peer has seen it. The parameter before is what Last returned before that Add.
func (l *Log) Undo(by Writer, n int64, before time.Duration) {
	c := l.newest()
	l.raise(c, c.shareOf(by), -n, 0)
	c.shares = slices.DeleteFunc(c.shares, func(s share) bool { return s.taken == 0 && s.refunded == 0 })
	c.last = min(c.last, max(c.first, before))
	if len(c.shares) == 0 {
		l.cells = slices.Delete(l.cells, len(l.cells)-1, len(l.cells))
	}
}

// Reset clears all usage that the log has, and reports whether there was any. Simultaneous resets on several nodes count once.
func (l *Log) Reset() bool {
	if l.Total() == 0 {
		return false
	}
	for i := range l.cells {
		l.cells[i].cleared += l.cells[i].count()
	}
	l.total = 0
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
	return int64(unsafe.Sizeof(*l) + uintptr(cap(l.cells))*unsafe.Sizeof(cell{}) + uintptr(shares)*unsafe.Sizeof(share{}))
}
