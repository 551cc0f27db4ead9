package sliding

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Join merges o into l. It is commutative, associative and idempotent. learned reports whether l has changed, and the result lacks reports whether l
// has something that o does not. o may be nil.
func (l *Log) Join(o *Log) (learned, lacks bool) {
	if o.IsEmpty() {
		return false, !l.IsEmpty()
	}
	i := 0
	for j := range o.cells {
		theirs := &o.cells[j]
		for i < len(l.cells) && l.cells[i].start < theirs.start {
			i++
		}
		if i == len(l.cells) || l.cells[i].start > theirs.start {
			l.cells = slices.Insert(l.cells, i, cell{start: theirs.start, first: theirs.first, last: theirs.last})
			learned = true
		}
		mine := &l.cells[i]
		l.total -= mine.count()
		learned = mine.join(theirs) || learned
		l.total += mine.count()
		lacks = lacks || !mine.equal(theirs)
	}
	return learned, lacks || len(l.cells) > len(o.cells)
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
	clone := &Log{slices.Clone(l.cells), l.total}
	for i := range clone.cells {
		clone.cells[i].shares = slices.Clone(clone.cells[i].shares)
	}
	return clone
}

// MarkSent records that gossip has collected this node's takes at the given time.
func (l *Log) MarkSent(at time.Duration) {
	for i := range l.cells {
		if l.cells[i].sent == notSent {
			l.cells[i].sent = at
		}
	}
}

// TakenBy returns a log with only the takes of one process, in the cells whose last take was not collected before since. After a take, that is all that
// a peer needs to join.
func (l *Log) TakenBy(run uint64, since time.Duration) *Log {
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
			own.total += part.net
		}
	}
	return own
}

// Hash returns a hash of the cells, which is 0 if there are none. It is the same on all nodes.
func (l *Log) Hash() (sum uint64) {
	if l == nil {
		return 0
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
