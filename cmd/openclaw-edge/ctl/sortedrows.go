package ctl

import (
	"bufio"
	"bytes"
	"compress/flate"
	"container/heap"
	"encoding/binary"
	"errors"
	"io"
	"slices"
)

// runBytes is how much text sortedRows holds before it compresses it. While the runs are merged,
// each needs about 50 kB for its decompressor.
const runBytes = 4 << 20

// sortedRows holds the rows of a bulk command in a fraction of the memory of their text, and sorts
// them by key. It is a merge sort whose runs are compressed in memory, because a pod may have no
// writable directory. A row is encoded as its key and its text, each preceded by its length.
type sortedRows struct {
	count      int
	pending    []byte    // the encoded rows of the next run
	spans      []rowSpan // of pending
	compressor *flate.Writer
	runs       [][]byte
}

// rowSpan has the offsets of an encoded row, and of the key within it.
type rowSpan struct{ start, keyStart, keyEnd, end int32 }

// add adds a copy of a row.
func (s *sortedRows) add(key string, text []byte) {
	start := len(s.pending)
	s.pending = append(binary.AppendUvarint(s.pending, uint64(len(key))), key...)
	keyEnd := len(s.pending)
	s.pending = append(binary.AppendUvarint(s.pending, uint64(len(text))), text...)
	s.spans = append(s.spans, rowSpan{int32(start), int32(keyEnd - len(key)), int32(keyEnd), int32(len(s.pending))})
	s.count++
	if len(s.pending) >= runBytes {
		s.endRun()
	}
}

// nextKey returns a key that keeps rows in the order in which they are added.
func (s *sortedRows) nextKey() string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(s.count)))
}

func (s *sortedRows) endRun() {
	slices.SortFunc(s.spans, func(a, b rowSpan) int {
		return bytes.Compare(s.pending[a.keyStart:a.keyEnd], s.pending[b.keyStart:b.keyEnd])
	})
	if s.compressor == nil {
		s.compressor, _ = flate.NewWriter(nil, flate.BestSpeed) // the level is valid
	}
	var run bytes.Buffer
	s.compressor.Reset(&run)
	for _, row := range s.spans {
		_, _ = s.compressor.Write(s.pending[row.start:row.end]) // writes to memory cannot fail
	}
	_ = s.compressor.Close()
	s.runs = append(s.runs, bytes.Clone(run.Bytes()))
	s.pending, s.spans = s.pending[:0], s.spans[:0]
}

// all iterates over the key and the text of every row, in the order of the keys. Both are valid
// until the next iteration.
func (s *sortedRows) all(yield func(key, text []byte) bool) {
	s.endRun()
	var cursors runCursors
	for _, run := range s.runs {
		if c := (&runCursor{in: bufio.NewReader(flate.NewReader(bytes.NewReader(run)))}); c.next() {
			cursors = append(cursors, c)
		}
	}
	heap.Init(&cursors)
	for len(cursors) > 0 && yield(cursors[0].key, cursors[0].text) {
		if cursors[0].next() {
			heap.Fix(&cursors, 0)
		} else {
			heap.Pop(&cursors)
		}
	}
}

// texts is like all, without the keys.
func (s *sortedRows) texts(yield func(text []byte) bool) {
	s.all(func(_, text []byte) bool { return yield(text) })
}

// runCursor is at one row of a run.
type runCursor struct {
	in        *bufio.Reader
	key, text []byte
}

// next reads the next row, and reports whether there is one.
func (c *runCursor) next() bool {
	for _, field := range []*[]byte{&c.key, &c.text} {
		length, err := binary.ReadUvarint(c.in)
		if errors.Is(err, io.EOF) {
			return false
		}
		if err == nil {
			*field = slices.Grow((*field)[:0], int(length))[:length]
			_, err = io.ReadFull(c.in, *field)
		}
		if err != nil {
			panic(err) // the run is in memory, and endRun has written it
		}
	}
	return true
}

// runCursors implements heap.Interface, with the lowest key first.
type runCursors []*runCursor

func (h runCursors) Len() int           { return len(h) }
func (h runCursors) Less(i, j int) bool { return bytes.Compare(h[i].key, h[j].key) < 0 }
func (h runCursors) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *runCursors) Push(c any)        { *h = append(*h, c.(*runCursor)) }

func (h *runCursors) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
