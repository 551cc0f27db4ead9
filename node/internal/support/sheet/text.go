package sheet

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/openclaw/edge/node/internal/support/filetype"
)

// maxRowSize is the maximum size of a row, in bytes. It bounds the memory that an unterminated line
// or an unclosed quote can use.
const maxRowSize = 256 << 10

const headSize = 4 << 10

// textReader reads a file as UTF-8 without a byte order mark, in lines that end in LF or CRLF.
// Legacy code pages are rejected: nothing says which one a file uses, and a wrong guess would
// change the IDs in it.
type textReader struct {
	in      *bufio.Reader
	head    []byte // the first bytes of the file, not decoded
	line    int    // the number of the last line read
	unread  []byte // the part of that line that Read has not returned yet
	rowLine int    // the number of the line on which the current row starts
	rowSize int    // bytes read of the current row; the caller resets it after each row
}

func newTextReader(file io.Reader) (*textReader, error) {
	t := &textReader{in: bufio.NewReaderSize(file, headSize)}
	start, err := t.peek(headSize)
	if err != nil {
		return nil, err
	}
	if bytes.HasPrefix(start, []byte("OCbk")) {
		return nil, errors.New(`the file is a backup; use "openclaw-edge restore"`)
	}
	t.head = bytes.Clone(start)
	t.in = bufio.NewReaderSize(transform.NewReader(t.in, unicode.BOMOverride(transform.Nop)), maxRowSize)
	if start, err = t.peek(maxRowSize); err != nil {
		return nil, err
	}
	if end := bytes.IndexAny(start, "\r\n"); end >= 0 && start[end] == '\r' && !bytes.HasPrefix(bytes.TrimLeft(start[end:], "\r"), []byte("\n")) {
		t.in = bufio.NewReaderSize(macLines{t.in}, maxRowSize)
	}
	return t, nil
}

// peek returns the next n bytes, or all if there are fewer.
func (t *textReader) peek(n int) ([]byte, error) {
	data, err := t.in.Peek(n)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return data, err
}

// notText returns the error for a line that is not text.
func (t *textReader) notText() error {
	if format := filetype.Binary(t.head); format != "" {
		return fmt.Errorf("the file has the format %s; save a workbook's sheet as CSV, or unpack a compressed file", format)
	}
	return fmt.Errorf(`line %d: the text is neither UTF-8 nor UTF-16 with a byte order mark; save the file as "CSV UTF-8"`, t.line)
}

// macLines reads the format "CSV (Macintosh)", whose lines end in CR.
type macLines struct{ in io.Reader }

func (m macLines) Read(p []byte) (int, error) {
	n, err := m.in.Read(p)
	for i, c := range p[:n] {
		if c == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// readLine returns the next line with its ending, or io.EOF. The line is valid until the next call.
func (t *textReader) readLine() ([]byte, error) {
	line, err := t.in.ReadSlice('\n')
	t.line++
	if t.line == 1 {
		line = bytes.TrimLeft(line, "\ufeff")
	}
	if t.rowSize == 0 {
		t.rowLine = t.line
	}
	if t.rowSize > 0 || len(line) > 2 || len(bytes.Trim(line, "\r\n")) > 0 { // empty lines between rows do not count
		t.rowSize += len(line)
	}
	tooLong := errors.Is(err, bufio.ErrBufferFull) // the line may end inside a character
	badUTF8 := !tooLong && !utf8.Valid(line)
	badUTF16 := bytes.Contains(line, []byte("\ufffd")) && t.head[0] >= 0xfe // the decoder has replaced something
	switch {
	case bytes.IndexByte(line, 0) >= 0 || badUTF8 || badUTF16:
		return nil, t.notText()
	case tooLong || t.rowSize > maxRowSize:
		return nil, fmt.Errorf("line %d: the row is longer than %d KiB; check that the file is CSV, and that each quote is closed", t.rowLine, maxRowSize>>10)
	case errors.Is(err, io.EOF):
		if line = bytes.TrimRight(line, "\x1a"); len(line) > 0 { // the end-of-file character of DOS
			return line, nil
		}
	}
	return line, err
}

// Read returns at most one line, so that a csv.Reader never reads beyond the current row.
func (t *textReader) Read(p []byte) (n int, err error) {
	if len(t.unread) == 0 {
		if t.unread, err = t.readLine(); err != nil {
			return 0, err
		}
	}
	n = copy(p, t.unread)
	t.unread = t.unread[n:]
	return n, nil
}
