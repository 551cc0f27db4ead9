package sliding

import (
	"math"
	"slices"
	"time"
)

// RefundNewest gives back up to n tokens, starting with the newest takes, and returns how many. The
// caller must have called Expire first.
func (l *Log) RefundNewest(by Writer, n int64) (refunded int64) {
	u := l
	if l.older != nil && n > sumOf(l.cells) {
		u = l.unpack(allCells)
		defer l.repack(u)
	}
	for i := len(u.cells) - 1; i >= 0; i-- {
		refunded += u.cells[i].refund(by, n-refunded)
	}
	return refunded
}

// Take describes an earlier take. Its time may be inexact, because a client has measured it.
type Take struct {
	At     time.Duration
	Tokens int64
}

// maxError is the largest error in a take's reported time for which a refund still finds the take's
// cell.
const maxError = time.Second

// HasLeft reports whether the take is too old to count at the time now.
func (t Take) HasLeft(w Window, now time.Duration) bool { return t.At <= now-time.Duration(w) }

// Has reports whether a cell has takes from the given time.
func (l *Log) Has(w Window, at time.Duration) bool {
	if l == nil {
		return false
	}
	if l.older != nil {
		l = l.unpackedCopy(l.firstNear(at))
	}
	return slices.ContainsFunc(l.cells, func(c cell) bool { return c.distance(at) <= w.margin() })
}

// Refund gives back the tokens of one take, and returns how many. It returns 0 if the take has left
// the window.
func (l *Log) Refund(w Window, now time.Duration, by Writer, t Take) (refunded int64) {
	u := l.unpack(l.firstNear(t.At))
	defer l.repack(u)
	candidates := u.cellsNear(w, now, t.At)
	for i := range candidates {
		refunded += candidates[i].refund(by, t.Tokens-refunded)
	}
	return refunded
}

// Recharge reverses a Refund that was made twice. The tokens count in their old cell again, and do
// not extend its life.
func (l *Log) Recharge(w Window, now time.Duration, by Writer, t Take) {
	u := l.unpack(l.firstNear(t.At))
	defer l.repack(u)
	recharge(u.cellsNear(w, now, t.At), by, t.Tokens)
}

// RechargeNewest reverses a RefundNewest that was made twice.
func (l *Log) RechargeNewest(by Writer, n int64) {
	u := l.unpack(allCells)
	defer l.repack(u)
	recharge(u.cells, by, n)
}

// recharge adds n tokens to those of the cells that have had refunds. It first fills the cells that
// are below zero, where the duplicate had no effect. The rest goes to the newest of them, so that
// no token leaves the window too early.
func recharge(cells []cell, by Writer, n int64) {
	var newest *cell
	for i := range cells {
		c := &cells[i]
		if !slices.ContainsFunc(c.shares, func(s share) bool { return s.refunded > 0 }) {
			continue
		}
		newest = c
		if deficit := min(n, c.cleared-c.net); deficit > 0 {
			c.raise(c.shareOf(by), deficit, 0)
			n -= deficit
		}
	}
	if newest != nil && n > 0 {
		newest.raise(newest.shareOf(by), n, 0)
	}
}

// Omit removes a take from a backup's log, as if it had never been made. A refund would count twice
// in a cluster that has already made it, whereas Join ignores lower values. The take's time must be
// exact, because the window is not known.
func (l *Log) Omit(t Take) {
	if l.IsEmpty() {
		return
	}
	u := l.unpack(allCells)
	defer l.repack(u)
	c := &u.cells[0]
	for i := range u.cells {
		if u.cells[i].distance(t.At) < c.distance(t.At) {
			c = &u.cells[i]
		}
	}
	if c.distance(t.At) > maxMargin { // the take's cell has expired
		return
	}
	for i := range c.shares {
		n := min(t.Tokens, c.count(), c.shares[i].taken)
		c.raise(&c.shares[i], -n, 0)
		t.Tokens -= n
	}
	c.shares = slices.DeleteFunc(c.shares, func(s share) bool { return s.taken == 0 && s.refunded == 0 })
	u.cells = slices.DeleteFunc(u.cells, func(c cell) bool { return len(c.shares) == 0 })
}

func (c *cell) refund(by Writer, n int64) int64 {
	n = min(n, c.count())
	if n > 0 {
		c.raise(c.shareOf(by), 0, n)
	}
	return n
}

// firstNear returns the start of the first packed cell that may hold a take from about the given time.
func (l *Log) firstNear(at time.Duration) time.Duration {
	if s, _, _ := l.older.skip(max(0, at) - maxError - 2*maxMargin); s.exists() {
		return s.start
	}
	return math.MaxInt64
}

// cellsNear returns the cells that may hold a take from about the given time: the nearest one, and
// those that are at most w.margin() further away. The oldest comes first. Refunding an older cell
// by mistake only keeps tokens counted for longer, whereas a newer one would free them too early.
// Cells that follow without a gap are included too: if the refund of a later take has emptied this
// take's cell by mistake, the tokens that are left to refund are in those cells.
//
// It returns none if no cell is within maxError, or if the start of the window is nearer than any
// cell: then the take's cell may have expired. The log must be unpacked from firstNear on.
func (l *Log) cellsNear(w Window, now, at time.Duration) []cell {
	bound := min(maxError, at-(now-time.Duration(w)))
	nearest := bound
	for i := range l.cells {
		nearest = min(nearest, l.cells[i].distance(at))
	}
	if nearest == bound {
		return nil
	}
	from, to := 0, len(l.cells)
	for l.cells[from].distance(at) > nearest+w.margin() {
		from++
	}
	for l.cells[to-1].distance(at) > nearest+w.margin() {
		to--
	}
	for to < len(l.cells) && l.cells[to].first-l.cells[to-1].last <= 2*w.margin() {
		to++
	}
	return l.cells[from:to]
}

// distance returns how far a time is from the takes of the cell, or 0 if it lies among them.
func (c *cell) distance(at time.Duration) time.Duration { return max(0, c.first-at, at-c.last) }
