// Package sheet reads CSV as spreadsheets save it. The caller knows what the columns mean.
//
//	sheet.go      the header row, the delimiter, rows and warnings
//	header.go     the error for a file without a valid header
//	text.go       encodings, line endings and the size of a row
//	ids.go        IDs that a spreadsheet has changed, and literals
//	invisible.go  characters that cannot be seen
//	numbers.go    whole numbers
package sheet

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

const (
	maxTitleLines = 50      // that may precede the header
	maxColumns    = 1 << 14 // as in a spreadsheet
	maxWarnings   = 10      // further ones are only counted
)

// separatorLine matches a first line such as "sep=;", which declares the delimiter to Excel.
var separatorLine = regexp.MustCompile(`(?i)^"?sep=([^"\r\n])`)

// Reader reads the rows below a header.
type Reader struct {
	Delimiter  rune
	HeaderLine int // lines are numbered from 1

	text     *textReader
	rows     *csv.Reader
	warnings []string
	doubts   int // the number of warnings, including those beyond maxWarnings
}

// Open reads up to the header: the first line that header.Read accepts when it is split at one of
// the supported delimiters.
func Open(file io.Reader, header Header) (*Reader, error) {
	text, err := newTextReader(file)
	if err != nil {
		return nil, err
	}
	delimiters := ",;\t|"
	var others []candidate
	var tooWide error
	for number := 1; number <= maxTitleLines+1; number++ {
		line, err := text.readLine()
		if errors.Is(err, io.EOF) {
			if len(others) == 0 {
				return nil, cmp.Or(tooWide, errors.New("the file is empty"))
			}
			break
		}
		if err != nil {
			return nil, err
		}
		text.rowSize = 0
		if m := separatorLine.FindSubmatch(line); number == 1 && m != nil {
			delimiters = string(m[1]) + delimiters
		}
		for _, delimiter := range delimiters {
			if bytes.Count(line, []byte(string(delimiter))) >= maxColumns {
				tooWide = cmp.Or(tooWide, fmt.Errorf("line %d: more than %d columns", number, maxColumns))
				continue
			}
			cells, _ := newCSV(bytes.NewReader(line), delimiter).Read() // a title need not be valid CSV
			switch found, err := header.Read(cells); {
			case found && err == nil:
				return &Reader{Delimiter: delimiter, HeaderLine: number, text: text, rows: newCSV(text, delimiter)}, nil
			case found:
				return nil, fmt.Errorf("line %d: %w", number, err)
			case len(bytes.TrimSpace(line)) > 0:
				c := header.newCandidate(number, string(line), delimiter, cells)
				c.fault = err
				others = append(others, c)
			}
		}
	}
	if tooWide != nil || len(others) == 0 {
		return nil, cmp.Or(tooWide, fmt.Errorf("the first %d lines are blank; the header needs %s", maxTitleLines+1, header.Expected))
	}
	return nil, header.missing(others)
}

func newCSV(text io.Reader, delimiter rune) *csv.Reader {
	in := csv.NewReader(text)
	in.Comma = delimiter
	in.FieldsPerRecord = -1
	in.ReuseRecord = true
	in.TrimLeadingSpace = delimiter != '\t' // it would swallow empty cells between tabs
	return in
}

// Next returns the next row that is not blank, and the line on which it starts, or io.EOF. The
// slice is valid until the next call. A cell keeps its whole row in memory.
func (r *Reader) Next() (cells []string, line int, err error) {
	for !slices.ContainsFunc(cells, notBlank) {
		r.text.rowSize = 0
		cells, err = r.rows.Read()
		if syntax, ok := errors.AsType[*csv.ParseError](err); ok {
			return nil, 0, fmt.Errorf(`line %d: %w; enclose the cell in quotes, and escape each quote inside it as ""`,
				r.HeaderLine+syntax.StartLine, syntax.Err)
		}
		if err != nil {
			return nil, 0, err
		}
	}
	line, _ = r.rows.FieldPos(0)
	return cells, r.HeaderLine + line, nil
}

func notBlank(cell string) bool { return strings.TrimSpace(cell) != "" }

// SkipRest discards the rest of the file. It returns the size of the rows that were read, and of
// all rows, in bytes.
func (r *Reader) SkipRest() (read, all int64) {
	rest, _ := io.Copy(io.Discard, r.text.in) // the file is rejected anyway
	return r.rows.InputOffset(), r.rows.InputOffset() + rest
}

// RowSize returns the size of the last row in bytes.
func (r *Reader) RowSize() int { return r.text.rowSize }

// Warn notes a cell that may have been misread.
func (r *Reader) Warn(line int, format string, args ...any) {
	r.doubts++
	if r.doubts <= maxWarnings {
		r.warnings = append(r.warnings, fmt.Sprintf("line %d: %s", line, fmt.Sprintf(format, args...)))
	}
}

// Warnings returns the first few warnings, followed by the number of the others.
func (r *Reader) Warnings() []string {
	if r.doubts > maxWarnings {
		return append(r.warnings, fmt.Sprintf("and %d more", r.doubts-maxWarnings))
	}
	return r.warnings
}
