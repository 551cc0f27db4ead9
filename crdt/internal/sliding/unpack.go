package sliding

import (
	"math"
	"slices"
	"time"
)

// unpackedCells is how many of a log's newest cells are not packed. A peer's update often arrives
// after the next cell has started.
const unpackedCells = 2

// usualWriters is the most shares of a cell for which unpack makes room in advance.
const usualWriters = 4

// allCells is a time before the start of any cell.
const allCells time.Duration = math.MinInt64

// set makes c a copy of o that shares no memory with it.
func (c *cell) set(o *cell) {
	shares := append(grow(c.shares[:0], len(o.shares)), o.shares...)
	*c = *o
	c.shares = shares
}

// unpack returns a temporary log with the packed cells that start at from or later, followed by
// l.cells. l is invalid until repack.
func (l *Log) unpack(from time.Duration) *Log {
	count, writers := len(l.cells), 1
	if p := l.older; p.len() > 0 && p.newest >= from {
		count, writers = count+p.mostFrom(from), len(p.writers)
	}
	cells, shares := make([]cell, count, count+1), make([]share, count*min(writers, usualWriters))
	each := len(shares) / max(1, count)
	for i := range cells {
		cells[i].shares = shares[i*each : i*each : (i+1)*each]
	}
	first := count - len(l.cells)
	for i := range l.cells {
		cells[first+i].set(&l.cells[i])
	}
	for l.older.len() > 0 && l.older.newest >= from {
		first--
		l.older.pop(&cells[first])
	}
	return &Log{cells: cells[first:]}
}

// mostFrom returns an upper bound on the number of cells that start at from or later. There must be
// one.
func (p *packed) mostFrom(from time.Duration) int {
	if from < 0 || p.unit == 0 {
		return p.cells
	}
	return int(min(uint64(p.cells), uint64(p.newest-from)/p.unit+1))
}

// unpackedCopy is like unpack, but only reads l.
func (l *Log) unpackedCopy(from time.Duration) *Log {
	view := Log{cells: l.cells}
	if l.older != nil {
		older := *l.older // pop does not write to the records
		view.older = &older
	}
	return view.unpack(from)
}

// repack puts back the cells that unpack has returned.
func (l *Log) repack(u *Log) {
	l.setNewest(u.cells)
	if l.older.len() == 0 {
		l.older = nil
	}
}

// setNewest replaces l.cells by copies of the given cells, and packs those that are too many.
func (l *Log) setNewest(cells []cell) {
	if n := len(cells) - unpackedCells; n > 0 {
		l.pack(cells[:n])
		cells = cells[n:]
	}
	if cap(l.cells) < len(cells) || cap(l.cells) > unpackedCells {
		l.cells = make([]cell, len(cells))
	}
	l.cells = l.cells[:len(cells)]
	clear(l.cells[len(cells):cap(l.cells)])
	for i := range cells {
		l.cells[i].set(&cells[i])
	}
}

// startCell adds a cell without shares after the newest one.
func (l *Log) startCell(start, first, last time.Duration) {
	c := cell{start: start, first: first, last: last}
	if n := len(l.cells) + 1 - unpackedCells; n > 0 {
		l.pack(l.cells[:n])
		c.shares = l.cells[0].shares[:0]
		l.cells = slices.Delete(l.cells, 0, n)
	}
	l.cells = append(l.cells, c)
}

// pack appends cells to the packed ones.
func (l *Log) pack(cells []cell) {
	if l.older == nil {
		l.older = new(packed)
	}
	p := l.older
	if !p.fits(cells) {
		u := (&Log{cells, p}).unpack(allCells)
		cells = u.cells
		p.adapt(cells)
	}
	for i := range cells {
		p.push(&cells[i])
	}
}

// grow is like slices.Grow, but adds no more capacity than the allocator rounds up to.
func grow[T any](s []T, n int) []T {
	if len(s)+n <= cap(s) {
		return s
	}
	return append(slices.Grow([]T(nil), len(s)+n), s...)
}
