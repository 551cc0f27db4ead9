package ctl

import (
	"bufio"
	"bytes"
	"io"
	"strings"
	"unicode/utf8"
)

// longTable writes the same as table, whose tabwriter would hold every cell in memory. It only
// measures the rows, and its caller keeps them. Cells must not contain tabs; see name.
type longTable struct {
	widths []int // of each column's widest cell
	text   []byte
}

// row widens the columns to fit the cells, and returns them as a text for write. The text is valid
// until the next call.
func (t *longTable) row(cells ...string) []byte {
	if t.widths == nil {
		t.widths = make([]int, len(cells))
	}
	t.text = t.text[:0]
	for i, cell := range cells {
		t.widths[i] = max(t.widths[i], utf8.RuneCountInString(cell))
		t.text = append(append(t.text, cell...), '\t')
	}
	return t.text
}

// write writes the rows under a header. It leaves out the columns whose title is hiddenColumn.
func (t *longTable) write(w io.Writer, header string, rows *sortedRows) error {
	titles := strings.Split(header, "|")
	out := bufio.NewWriterSize(w, 64<<10)
	writeRow := func(text []byte) {
		padding := 0
		for i, title := range titles {
			var cell []byte
			cell, text, _ = bytes.Cut(text, []byte("\t"))
			if title == hiddenColumn {
				continue
			}
			for range padding {
				_ = out.WriteByte(' ')
			}
			_, _ = out.Write(cell)
			padding = t.widths[i] + columnGap - utf8.RuneCount(cell)
		}
		_ = out.WriteByte('\n')
	}
	writeRow(t.row(titles...))
	for text := range rows.texts {
		writeRow(text)
	}
	return out.Flush()
}

const hiddenColumn = "-"
