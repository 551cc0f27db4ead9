package accesslog

import (
	"bufio"
	"errors"
	"io"
)

// Stream reads the requests of a live log in the order of its lines. It never waits for input
// beyond the current line, and can continue after io.EOF. The log must be plain UTF-8.
type Stream struct {
	lines  *lineReader
	parser *parser
	number int // of the last line
}

// SkippedLine is a line without a request. Its text is raw, and may contain secrets and control
// characters.
type SkippedLine struct {
	Number       int
	Text, Reason string
}

// Error returns the reason, without the text of the line.
func (s *SkippedLine) Error() string { return s.Reason }

// NewStream returns a Stream that reads from r. It reads nothing yet, and fails only if
// Config.Format is invalid.
func NewStream(r io.Reader, cfg Config) (*Stream, error) {
	p, err := newParser(cfg)
	if err != nil {
		return nil, err
	}
	return &Stream{lines: &lineReader{in: bufio.NewReaderSize(r, bufferSize)}, parser: p}, nil
}

// Next returns the request of the next line, or io.EOF. For a line without a request, the error is
// a *SkippedLine, and reading can continue.
func (s *Stream) Next() (Entry, error) {
	line, err := s.lines.next()
	if errors.Is(err, io.EOF) {
		return Entry{}, err
	}
	s.number++
	if errors.Is(err, errTooLong) {
		return Entry{}, &SkippedLine{Number: s.number, Reason: err.Error()}
	}
	if err != nil {
		return Entry{}, err
	}
	e, err := s.parser.parse(line)
	if err != nil {
		return Entry{}, &SkippedLine{Number: s.number, Text: line, Reason: err.Error()}
	}
	return e, nil
}
