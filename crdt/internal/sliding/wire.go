package sliding

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"
)

// An encoded Log is a sequence of tagged fields, in ascending order of tags. All numbers are
// unsigned varints, and times are in nanoseconds.
//
//	field    tag, length of the value, value
//	tag 1    the writers, in ascending order: run, serial
//	tag 2    the cells: start − the previous start, first − start, last − first, cleared, number of shares, shares
//	share    index of the writer, taken, refunded
//
// A later version adds fields with higher tags, which this one skips.
const (
	writersTag = 1
	cellsTag   = 2

	maxStart  = 1 << 62 // the year 2116 in Unix time
	maxSpan   = 1 << 55 // bounds the time between a cell's takes; it exceeds a step of the longest window
	maxAmount = 1 << 61 // bounds each value, and the sums of a cell and of a log, so that no addition overflows
)

var errInvalid = errors.New("invalid cells of a sliding window")

// Append appends the encoding of a log that is not empty.
func (l *Log) Append(b []byte) []byte {
	if l.older != nil {
		l = l.unpackedCopy(allCells)
	}
	var writers []Writer
	for i := range l.cells {
		for _, s := range l.cells[i].shares {
			if at, known := slices.BinarySearchFunc(writers, s.writer, Writer.compare); !known {
				writers = slices.Insert(writers, at, s.writer)
			}
		}
	}
	value := make([]byte, 0, 512)
	for _, w := range writers {
		value = appendUints(value, w.Run, uint64(w.Serial))
	}
	b = append(appendUints(b, writersTag, uint64(len(value))), value...)

	value = value[:0]
	var previous time.Duration
	for _, c := range l.cells {
		value = appendUints(value, uint64(c.start-previous), uint64(c.first-c.start), uint64(c.last-c.first))
		value = appendUints(value, uint64(c.cleared), uint64(len(c.shares)))
		for _, s := range c.shares {
			index, _ := slices.BinarySearchFunc(writers, s.writer, Writer.compare)
			value = appendUints(value, uint64(index), uint64(s.taken), uint64(s.refunded))
		}
		previous = c.start
	}
	return append(appendUints(b, cellsTag, uint64(len(value))), value...)
}

func appendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// Decode reads what Append has written. The log shares no memory with b.
func Decode(b []byte) (*Log, error) {
	fields := reader{rest: b}
	writers, cells := fields.field(writersTag), fields.field(cellsTag)
	for last := uint64(cellsTag); fields.more(); {
		tag := fields.uint(math.MaxUint16)
		fields.require(tag > last)
		fields.value()
		last = tag
	}
	l := cells.log(writers.writers())
	if fields.failed || writers.failed || cells.failed || l.IsEmpty() {
		return nil, errInvalid
	}
	l.setNewest(l.cells) // packs it, because a node may keep it
	return l, nil
}

// reader reads varints. After the first failure, it returns zeros.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) more() bool { return len(r.rest) > 0 }

func (r *reader) require(ok bool) {
	if !ok {
		r.rest, r.failed = nil, true
	}
}

// uint reads a number up to a maximum. It rejects an encoding with padding, which Append never writes.
func (r *reader) uint(most uint64) uint64 {
	v, n := binary.Uvarint(r.rest)
	isPadded := n > 1 && bytes.HasSuffix(r.rest[:n], []byte{0})
	r.require(n > 0 && !isPadded && v <= most)
	if r.failed {
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *reader) field(tag uint64) *reader {
	r.require(r.uint(tag) == tag)
	return &reader{rest: r.value()}
}

func (r *reader) value() (value []byte) {
	n := r.uint(math.MaxInt32)
	r.require(n <= uint64(len(r.rest)))
	if !r.failed {
		value, r.rest = r.rest[:n], r.rest[n:]
	}
	return value
}

func (r *reader) writers() (all []Writer) {
	for r.more() {
		w := Writer{r.uint(math.MaxUint64), uint32(r.uint(math.MaxUint32))}
		r.require(len(all) == 0 || all[len(all)-1].compare(w) < 0)
		all = append(all, w)
	}
	return all
}

// log returns a log without packed cells.
func (r *reader) log(writers []Writer) *Log {
	l := new(Log)
	var start time.Duration
	var total int64
	for r.more() {
		gap := time.Duration(r.uint(uint64(maxStart - start)))
		r.require(gap > 0 || l.IsEmpty())
		start += gap
		l.cells = append(l.cells, cell{start: start})
		c := l.newest()
		c.first = c.start + time.Duration(r.uint(maxSpan))
		c.last = c.first + time.Duration(r.uint(maxSpan))
		c.cleared = int64(r.uint(maxAmount))
		r.shares(c, writers)
		total += c.count()
		r.require(total <= maxAmount)
	}
	return l
}

func (r *reader) shares(c *cell, writers []Writer) {
	n := r.uint(uint64(min(len(writers), len(r.rest))))
	r.require(n > 0)
	c.shares = make([]share, 0, n)
	for next := uint64(0); uint64(len(c.shares)) < n && !r.failed; {
		index := r.uint(uint64(len(writers) - 1))
		s := share{writers[index], int64(r.uint(maxAmount)), int64(r.uint(maxAmount))}
		c.shares = append(c.shares, s)
		c.net += s.taken - s.refunded
		r.require(index >= next && s.taken+s.refunded > 0 && max(c.net, -c.net) <= maxAmount)
		next = index + 1
	}
}
