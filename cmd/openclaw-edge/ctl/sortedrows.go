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
	"strings"
)

// runBytes is how much text sortedRows holds before it compresses it.
const runBytes = 8 << 20

// sortedRows sorts the rows of an export by key, in a fraction of the memory of their text. It is a
// merge sort whose runs are compressed in memory, because a pod may have no writable directory.
type sortedRows struct {
	count   int
	pending []textRow // of the next run
	size    int       // of pending, in bytes
	runs    [][]byte  // each has the key and the text of its rows, in order, with a length before both
}

type textRow struct{ key, text string }

func (s *sortedRows) add(key, text string) {
	s.count++
	s.pending = append(s.pending, textRow{key, text})
	s.size += len(key) + len(text)
	if s.size >= runBytes {
		s.endRun()
	}
}

func (s *sortedRows) endRun() {
	slices.SortFunc(s.pending, func(a, b textRow) int { return strings.Compare(a.key, b.key) })
	var run bytes.Buffer
	var encoded []byte
	w, _ := flate.NewWriter(&run, flate.BestSpeed) // the level is valid, and writes to memory cannot fail
	for _, row := range s.pending {
		encoded = appendText(appendText(encoded[:0], row.key), row.text)
		_, _ = w.Write(encoded)
	}
	_ = w.Close()
	s.runs = append(s.runs, bytes.Clone(run.Bytes()))
	s.pending, s.size = s.pending[:0], 0
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// each calls visit with the text of every row, in the order of the keys. The text is valid until visit returns.
func (s *sortedRows) each(visit func(text []byte)) error {
	s.endRun()
	var cursors runCursors
	for _, run := range s.runs {
		c := &runCursor{in: bufio.NewReader(flate.NewReader(bytes.NewReader(run)))}
		if err := c.next(); err == nil {
			cursors = append(cursors, c)
		} else if !errors.Is(err, io.EOF) {
			return err
		}
	}
	heap.Init(&cursors)
	for len(cursors) > 0 {
		visit(cursors[0].text)
		switch err := cursors[0].next(); {
		case err == nil:
			heap.Fix(&cursors, 0)
		case errors.Is(err, io.EOF):
			heap.Pop(&cursors)
		default:
			return err
		}
	}
	return nil
}

// runCursor is at one row of a run.
type runCursor struct {
	in        *bufio.Reader
	key, text []byte
}

// next reads the next row, or returns io.EOF.
func (c *runCursor) next() error {
	for _, field := range []*[]byte{&c.key, &c.text} {
		length, err := binary.ReadUvarint(c.in)
		if err != nil {
			return err
		}
		*field = slices.Grow((*field)[:0], int(length))[:length]
		if _, err := io.ReadFull(c.in, *field); err != nil {
			return err
		}
	}
	return nil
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
