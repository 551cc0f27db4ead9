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
)

const (
	maxLine    = 1 << 20 // bytes, without the line ending
	bufferSize = 64 << 10
)

// otherArchives maps the magic bytes of unsupported compression formats to their names.
var otherArchives = map[string]string{"\x28\xb5\x2f\xfd": "zstd", "\xfd7zXZ": "xz", "BZh": "bzip2", "PK\x03\x04": "zip"}

var jsonArray = regexp.MustCompile(`^\x{feff}?\s*\[\s*\{\s*"`)

// lineReader reads the lines of a text that may be gzipped, and may be in UTF-16.
type lineReader struct {
	in   *bufio.Reader
	long []byte // a line that does not fit the buffer of in
}

func newLineReader(r io.Reader) (*lineReader, error) {
	in := bufio.NewReaderSize(r, bufferSize)
	for magic, name := range otherArchives {
		if startsWith(in, magic) {
			return nil, fmt.Errorf("it is compressed with %s, but only gzip is supported; decompress it, or pipe it to standard input", name)
		}
	}
	if startsWith(in, "\x1f\x8b") {
		unzipped, err := gzip.NewReader(in)
		if err != nil {
			return nil, describe(err)
		}
		in = bufio.NewReaderSize(unzipped, bufferSize)
	}
	if startsWith(in, "\xff\xfe") || startsWith(in, "\xfe\xff") {
		decoder := unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder()
		in = bufio.NewReaderSize(decoder.Reader(in), bufferSize)
	}
	if head, _ := in.Peek(64); jsonArray.Match(head) {
		return nil, errArray
	}
	return &lineReader{in: in}, nil
}

// startsWith reports whether the input begins with prefix. It ignores a read error, because the
// next read returns it again.
func startsWith(in *bufio.Reader, prefix string) bool {
	head, _ := in.Peek(len(prefix))
	return string(head) == prefix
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
