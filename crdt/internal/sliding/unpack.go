package sliding

import (
	"math"
	"slices"
	"sync"
	"time"
)

// unpackedCells is how many of a log's newest cells are not packed. A peer's update often arrives after the next cell has started.
const unpackedCells = 2

// allCells is a time before the start of any cell.
const allCells time.Duration = math.MinInt64

// scratch holds logs without packed cells, for the operations that need more than the newest cells.
var scratch = sync.Pool{New: func() any { return new(Log) }}

// release returns a log to scratch.
func (l *Log) release() {
	l.cells = l.cells[:0]
	scratch.Put(l)
}

// extend adds a cell that the caller must overwrite. It may have memory for shares from an earlier use.
func (l *Log) extend() *cell {
	l.cells = slices.Grow(l.cells, 1)[:len(l.cells)+1]
	return l.newest()
}

// set makes c a copy of o that shares no memory with it.
func (c *cell) set(o *cell) {
	shares := append(grow(c.shares[:0], len(o.shares)), o.shares...)
	*c = *o
	c.shares = shares
}

// unpack returns a scratch log with the packed cells that start at from or later, followed by l.cells. l is invalid until repack.
func (l *Log) unpack(from time.Duration) *Log {
	u := scratch.Get().(*Log)
	for l.older.len() > 0 && l.older.newest >= from {
		l.older.pop(u.extend())
	}
	slices.Reverse(u.cells)
	for i := range l.cells {
		u.extend().set(&l.cells[i])
	}
	return u
}

// unpackedCopy is like unpack, but only reads l. The caller must release the result.
func (l *Log) unpackedCopy(from time.Duration) *Log {
	view := Log{cells: l.cells}
	if l.older != nil {
		older := *l.older // pop does not write to the records
		view.older = &older
	}
	return view.unpack(from)
}

// repack puts back the cells that unpack has returned, and releases them.
func (l *Log) repack(u *Log) {
	l.setNewest(u.cells)
	u.release()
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
		defer u.release()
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
