package sliding

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Join merges o into l. It is commutative, associative and idempotent. learned reports whether l
// has changed, and the result lacks reports whether l has something that o does not. o may be nil.
func (l *Log) Join(o *Log) (learned, lacks bool) {
	if o.IsEmpty() {
		return false, !l.IsEmpty()
	}
	if o.older != nil {
		o = o.unpackedCopy(allCells)
	}
	rest := o.cells
	for len(rest) > 0 && len(rest) <= unpackedCells { // the usual update needs no unpacking
		theirs := &rest[0]
		if l.IsEmpty() || theirs.start > l.newest().start {
			l.startCell(theirs.start, theirs.first, theirs.last)
			learned = true
		}
		mine := l.newest()
		if mine.start != theirs.start {
			mine = &l.cells[0]
		}
		if mine.start != theirs.start {
			break
		}
		learned = mine.join(theirs) || learned
		lacks = lacks || !mine.equal(theirs)
		rest = rest[1:]
	}
	if len(rest) > 0 {
		hasChanged, hasMore := l.joinUnpacked(rest)
		learned, lacks = learned || hasChanged, lacks || hasMore
	}
	return learned, lacks || len(l.cells)+l.older.len() > len(o.cells)
}

// joinUnpacked is Join for cells that may belong among the packed ones. Its result lacks concerns
// only those cells.
func (l *Log) joinUnpacked(cells []cell) (learned, lacks bool) {
	var before packed
	if l.older != nil {
		before = *l.older
	}
	u := l.unpack(cells[0].start)
	i := 0
	for j := range cells {
		theirs := &cells[j]
		for i < len(u.cells) && u.cells[i].start < theirs.start {
			i++
		}
		if i == len(u.cells) || u.cells[i].start > theirs.start {
			u.cells = slices.Insert(u.cells, i, cell{start: theirs.start, first: theirs.first, last: theirs.last})
			learned = true
		}
		learned = u.cells[i].join(theirs) || learned
		lacks = lacks || !u.cells[i].equal(theirs)
	}
	if learned || l.older == nil {
		l.repack(u)
	} else { // the records are still there
		*l.older = before
	}
	return learned, lacks
}

// join merges a cell with the same start into c, and reports whether c has changed.
func (c *cell) join(o *cell) (changed bool) {
	changed = o.first < c.first || o.last > c.last || o.cleared > c.cleared
	c.first = min(c.first, o.first)
	c.last = max(c.last, o.last)
	c.cleared = max(c.cleared, o.cleared)
	for _, theirs := range o.shares {
		mine := c.shareOf(theirs.writer)
		taken, refunded := max(0, theirs.taken-mine.taken), max(0, theirs.refunded-mine.refunded)
		mine.taken += taken
		mine.refunded += refunded
		c.net += taken - refunded
		changed = changed || taken > 0 || refunded > 0
	}
	return changed
}

func (c *cell) equal(o *cell) bool {
	return c.first == o.first && c.last == o.last && c.cleared == o.cleared && slices.Equal(c.shares, o.shares)
}

// Clone returns a copy that shares no memory with l, or nil if l is nil.
func (l *Log) Clone() *Log {
	if l == nil {
		return nil
	}
	clone := new(Log)
	if l.older != nil {
		p := *l.older
		p.records, p.writers = slices.Clone(p.records), slices.Clone(p.writers)
		clone.older = &p
	}
	clone.setNewest(l.cells)
	return clone
}

// MarkSent records that gossip has collected this node's takes at the given time.
func (l *Log) MarkSent(at time.Duration) {
	for i := range l.cells {
		if l.cells[i].sent == notSent {
			l.cells[i].sent = at
		}
	}
	if l.older != nil {
		l.older.sent.collect(at)
	}
}

// TakenBy returns a log with only the takes of one process, in the cells whose last take was not
// collected before since. After a take, that is all that a peer needs to join. If since is several
// cells ago, the log may have earlier takes too: see sentTimes.
func (l *Log) TakenBy(run uint64, since time.Duration) *Log {
	if l.older != nil {
		if from, found := l.older.sent.firstSince(since); found {
			l = l.unpackedCopy(from)
		}
	}
	own := new(Log)
	for i := range l.cells {
		c := &l.cells[i]
		if c.sent < since {
			continue
		}
		part := cell{start: c.start, first: c.first, last: c.last}
		for _, s := range c.shares {
			if s.writer.Run == run && s.taken > 0 {
				part.shares = append(part.shares, share{writer: s.writer, taken: s.taken})
				part.net += s.taken
			}
		}
		if len(part.shares) > 0 {
			own.cells = append(own.cells, part)
		}
	}
	return own
}

// Hash returns a hash of the cells, which is 0 if there are none. It is the same on all nodes.
func (l *Log) Hash() (sum uint64) {
	if l == nil {
		return 0
	}
	if l.older != nil {
		l = l.unpackedCopy(allCells)
	}
	for i := range l.cells {
		c := &l.cells[i]
		sum += hash(int64(c.start), int64(c.first), int64(c.last), c.cleared)
		for _, s := range c.shares {
			sum += hash(int64(c.start), int64(s.writer.Run), int64(s.writer.Serial), s.taken, s.refunded)
		}
	}
	return sum
}

func hash(values ...int64) uint64 {
	b := make([]byte, 0, 5*8)
	for _, v := range values {
		b = binary.LittleEndian.AppendUint64(b, uint64(v))
	}
	return xxhash.Sum64(b)
}
