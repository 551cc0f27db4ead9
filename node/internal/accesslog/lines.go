package accesslog

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"regexp"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/openclaw/edge/node/internal/support/filetype"
)

const (
	maxLine    = 1 << 20 // bytes, without the line ending
	bufferSize = 64 << 10
)

var jsonArray = regexp.MustCompile(`^\x{feff}?\s*\[\s*\{\s*"`)

// lineReader reads the lines of a text that may be gzipped, and may be in UTF-16.
type lineReader struct {
	in   *bufio.Reader
	long []byte // a line that does not fit the buffer of in
}

func newLineReader(r io.Reader) (*lineReader, error) {
	in := bufio.NewReaderSize(r, bufferSize)
	if head, _ := in.Peek(2); string(head) == "\x1f\x8b" { // the next read returns an error again
		unzipped, err := gzip.NewReader(in)
		if err != nil {
			return nil, describe(err)
		}
		in = bufio.NewReaderSize(unzipped, bufferSize)
	}
	in = bufio.NewReaderSize(transform.NewReader(in, unicode.BOMOverride(transform.Nop)), bufferSize)
	head, _ := in.Peek(64)
	isText := !bytes.ContainsAny(head, "\x00\ufffd") // the second matches invalid UTF-8
	if format := filetype.Binary(head); format != "" && !isText {
		return nil, fmt.Errorf("it has the format %s, but only text and gzip are supported; decompress it, or pipe it to standard input", format)
	}
	if jsonArray.Match(head) {
		return nil, errArray
	}
	return &lineReader{in: in}, nil
}

// next returns the next line without its line ending, or io.EOF. After errTooLong, the line has
// been skipped and reading can continue.
func (r *lineReader) next() (string, error) {
	line, err := r.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		line, err = r.finishLong(line)
	}
	isLast := errors.Is(err, io.EOF) && len(line) > 0
	if err != nil && !isLast {
		return "", describe(err)
	}
	line = bytes.TrimRight(line, "\r\n")
	line = bytes.TrimPrefix(line, []byte("\ufeff")) // on any line, as files may have been concatenated
	if len(line) > maxLine {
		return "", errTooLong
	}
	return string(line), nil
}

// finishLong reads the rest of a line. It keeps only enough to tell that the line is too long.
func (r *lineReader) finishLong(start []byte) ([]byte, error) {
	r.long = append(r.long[:0], start...)
	for {
		more, err := r.in.ReadSlice('\n')
		if len(r.long) <= maxLine+bufferSize {
			r.long = append(r.long, more...)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return r.long, err
		}
	}
}

// describe replaces gzip errors with messages for the user, and returns other errors unchanged.
func describe(err error) error {
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the gzip data is truncated; copy the file again, or pipe the output of gzip -dc to standard input to use what it has")
	case errors.Is(err, gzip.ErrHeader), errors.Is(err, gzip.ErrChecksum):
		return fmt.Errorf("the file is damaged: %w", err)
	}
	return err
}
