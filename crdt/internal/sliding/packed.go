package sliding

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"
)

// packed holds consecutive cells in about 15 bytes each. The format is local to the process. Each
// cell is one record:
//
//	record   head, [gap], [first − start], [last − first], [cleared], shares, 0
//	head     one byte: min(gap, longGap) << 3, and a bit for each of the three fields after gap that is present
//	gap      (start − the previous start) / unit; present if it is at least longGap
//	share    (1 + index of the writer) << 2 with a bit for each field that is present, [taken], [refunded]
//
// Numbers are unsigned varints, and a field that is 0 is left out. So only the end of a record is a
// zero byte, and records can be read from either end.
type packed struct {
	oldest  summary       // the first record, which is all that a take or a denial usually needs
	total   int64         // the sum of the counts
	newest  time.Duration // the start of the last record
	cells   int           // the number of records
	unit    uint64        // divides all gaps, and is usually the window's step; 0 before the first gap
	records []byte
	writers []Writer // may include some whose cells have expired
	sent    sentTimes
}

const longGap = 31

// summary is what the window needs to know of a packed cell. The zero value means that there is no
// such cell.
type summary struct {
	start, last time.Duration
	count       int64
	end         int // the offset of the next record
}

func (s summary) exists() bool { return s.end > 0 }

// len returns the number of cells. p may be nil.
func (p *packed) len() int {
	if p == nil {
		return 0
	}
	return p.cells
}

// fits reports whether the unit and the writers allow pushing the cells.
func (p *packed) fits(cells []cell) bool {
	previous := p.newest
	for i := range cells {
		hasGap := i > 0 || p.cells > 0
		if hasGap && (p.unit == 0 || uint64(cells[i].start-previous)%p.unit != 0) {
			return false
		}
		previous = cells[i].start
		for _, s := range cells[i].shares {
			if !slices.Contains(p.writers, s.writer) {
				return false
			}
		}
	}
	return true
}

// adapt chooses the unit and the writers for the cells. p must be empty.
func (p *packed) adapt(cells []cell) {
	p.unit, p.writers = 0, p.writers[:0]
	for i := range cells {
		for rest := uint64(cells[i].start - cells[0].start); rest > 0; { // the greatest common divisor
			p.unit, rest = rest, p.unit%rest
		}
		for _, s := range cells[i].shares {
			if !slices.Contains(p.writers, s.writer) {
				p.writers = append(grow(p.writers, 1), s.writer)
			}
		}
	}
}

// push appends a cell that fits.
func (p *packed) push(c *cell) {
	gap := uint64(1)
	if p.cells > 0 {
		gap = uint64(c.start-p.newest) / p.unit
	}
	b := make([]byte, 1, 128)
	b[0] = byte(min(gap, longGap) << 3)
	if gap >= longGap {
		b = binary.AppendUvarint(b, gap)
	}
	b = appendFields(b, 0, int64(c.first-c.start), int64(c.last-c.first), c.cleared)
	for _, s := range c.shares {
		head := len(b)
		b = binary.AppendUvarint(b, uint64(1+slices.Index(p.writers, s.writer))<<2)
		b = appendFields(b, head, s.taken, s.refunded)
	}
	b = append(b, 0)
	p.records = append(grow(p.records, len(b)), b...)
	if p.cells == 0 {
		p.oldest = summary{c.start, c.last, c.count(), len(b)}
	}
	p.cells++
	p.total += c.count()
	p.newest = c.start
	p.sent.add(c.start, c.sent)
}

// appendFields appends the values that are not 0, and sets their bits in b[head].
func appendFields(b []byte, head int, values ...int64) []byte {
	for i, v := range values {
		if v != 0 {
			b[head] |= 1 << i
			b = binary.AppendUvarint(b, uint64(v))
		}
	}
	return b
}

// field reads the varint at an offset if the bit present is set, and returns the next offset.
// Unlike a call of binary.Uvarint, it is inlined, which BenchmarkFullLog shows.
func (p *packed) field(at int, present int64) (value int64, next int) {
	for shift := 0; present != 0; shift += 7 {
		b := p.records[at]
		value |= int64(b&0x7f) << (shift & 63)
		present = int64(b & 0x80)
		at++
	}
	return value, at
}

// read decodes the record at an offset into c, with times that count from the cell's start. It adds
// the shares only if withShares is true.
func (p *packed) read(at int, c *cell, withShares bool) (gap time.Duration, end int) {
	head := int64(p.records[at])
	units, at := head>>3, at+1
	if units == longGap {
		units, at = p.field(at, 1)
	}
	first, at := p.field(at, head&1)
	span, at := p.field(at, head&2)
	c.first, c.last = time.Duration(first), time.Duration(first+span)
	c.cleared, at = p.field(at, head&4)
	for p.records[at] != 0 {
		var taken, refunded int64
		head, at = p.field(at, 1)
		taken, at = p.field(at, head&1)
		refunded, at = p.field(at, head&2)
		c.net += taken - refunded
		if withShares {
			c.shares = append(c.shares, share{p.writers[head>>2-1], taken, refunded})
		}
	}
	return time.Duration(units) * time.Duration(p.unit), at + 1
}

// pop moves the newest cell into c.
func (p *packed) pop(c *cell) {
	at := bytes.LastIndexByte(p.records[:len(p.records)-1], 0) + 1
	*c = cell{start: p.newest, shares: c.shares[:0], sent: p.sent.of(p.newest)}
	gap, _ := p.read(at, c, true)
	c.first += c.start
	c.last += c.start
	p.records = p.records[:at]
	p.cells--
	p.total -= c.count()
	p.newest -= gap
	p.sent.dropAfter(p.newest)
	if p.cells == 0 {
		p.sent = sentTimes{}
	}
}

// after returns the cell that follows s.
func (p *packed) after(s summary) summary {
	if s.end == len(p.records) {
		return summary{}
	}
	var c cell
	gap, end := p.read(s.end, &c, false)
	return summary{s.start + gap, s.start + gap + c.last, c.count(), end}
}

// skip returns the first cell whose last take is after cutoff, the sum of the cells from there on,
// and the offset of its record. p may be nil.
func (p *packed) skip(cutoff time.Duration) (s summary, sum int64, at int) {
	if p == nil {
		return s, 0, 0
	}
	for s, sum = p.oldest, p.total; s.exists() && s.last <= cutoff; s = p.after(s) {
		sum -= s.count
		at = s.end
	}
	return s, sum, at
}

// expire drops the cells that skip passes over, and reports whether any are left.
func (p *packed) expire(cutoff time.Duration) bool {
	var at int
	p.oldest, p.total, at = p.skip(cutoff)
	p.oldest.end -= at
	p.cells -= bytes.Count(p.records[:at], []byte{0})
	p.records = slices.Delete(p.records, 0, at)
	return p.cells > 0
}
