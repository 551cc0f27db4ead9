package sliding

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt/wire/varint"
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
		value = varint.Append(value, w.Run, uint64(w.Serial))
	}
	b = varint.AppendBytes(varint.Append(b, writersTag), value)

	value = value[:0]
	var previous time.Duration
	for _, c := range l.cells {
		value = varint.Append(value, uint64(c.start-previous), uint64(c.first-c.start), uint64(c.last-c.first))
		value = varint.Append(value, uint64(c.cleared), uint64(len(c.shares)))
		for _, s := range c.shares {
			index, _ := slices.BinarySearchFunc(writers, s.writer, Writer.compare)
			value = varint.Append(value, uint64(index), uint64(s.taken), uint64(s.refunded))
		}
		previous = c.start
	}
	return varint.AppendBytes(varint.Append(b, cellsTag), value)
}

// Decode reads what Append has written. The log shares no memory with b.
func Decode(b []byte) (*Log, error) {
	fields := reader{varint.NewReader(b)}
	writers, cells := fields.field(writersTag), fields.field(cellsTag)
	for last := uint64(cellsTag); fields.Len() > 0; {
		tag := fields.UpTo(math.MaxUint16)
		fields.Require(tag > last)
		fields.Bytes()
		last = tag
	}
	l := cells.log(writers.writers())
	if fields.Failed() || writers.Failed() || cells.Failed() || l.IsEmpty() {
		return nil, errInvalid
	}
	l.setNewest(l.cells) // packs it, because a node may keep it
	return l, nil
}

type reader struct{ varint.Reader }

func (r *reader) field(tag uint64) *reader {
	r.Require(r.Uint() == tag)
	return &reader{varint.NewReader(r.Bytes())}
}

func (r *reader) writers() (all []Writer) {
	for r.Len() > 0 {
		w := Writer{r.Uint(), uint32(r.UpTo(math.MaxUint32))}
		r.Require(len(all) == 0 || all[len(all)-1].compare(w) < 0)
		all = append(all, w)
	}
	return all
}

// log returns a log without packed cells.
func (r *reader) log(writers []Writer) *Log {
	l := new(Log)
	var start time.Duration
	var total int64
	for r.Len() > 0 {
		gap := time.Duration(r.UpTo(uint64(maxStart - start)))
		r.Require(gap > 0 || l.IsEmpty())
		start += gap
		l.cells = append(l.cells, cell{start: start})
		c := l.newest()
		c.first = c.start + time.Duration(r.UpTo(maxSpan))
		c.last = c.first + time.Duration(r.UpTo(maxSpan))
		c.cleared = int64(r.UpTo(maxAmount))
		r.shares(c, writers)
		total += c.count()
		r.Require(total <= maxAmount)
	}
	return l
}

func (r *reader) shares(c *cell, writers []Writer) {
	n := r.UpTo(uint64(min(len(writers), r.Len())))
	r.Require(n > 0)
	c.shares = make([]share, 0, n)
	for next := uint64(0); uint64(len(c.shares)) < n && !r.Failed(); {
		index := r.UpTo(uint64(len(writers) - 1))
		s := share{writers[index], int64(r.UpTo(maxAmount)), int64(r.UpTo(maxAmount))}
		c.shares = append(c.shares, s)
		c.net += s.taken - s.refunded
		r.Require(index >= next && s.taken+s.refunded > 0 && max(c.net, -c.net) <= maxAmount)
		next = index + 1
	}
}
