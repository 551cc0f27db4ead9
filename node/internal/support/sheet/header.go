package sheet

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Header describes the row that names the columns.
type Header struct {
	// Read reports whether cells are the header. With true and an error, the header is invalid.
	// With false, an error says why the line comes close.
	Read func(cells []string) (bool, error)

	Expected string // tells the user which columns to name

	// Redact hides the secrets in a cell that an error quotes, because the line may be a row. If it
	// is nil, errors quote no cell.
	Redact func(cell string) string
}

// candidate is a line that is not the header, split at one delimiter.
type candidate struct {
	line      int
	delimiter rune
	fault     error // of a line that comes close

	shown    string // its first cells, without those that could be secret
	width    int    // the number of cells that are not blank, and a blank corner
	hidden   rune   // an invisible character, or 0
	isProse  bool   // a space follows each delimiter
	hasValue bool   // a cell has no letter, so it names no column
}

func (h *Header) newCandidate(line int, text string, delimiter rune, cells []string) candidate {
	c := candidate{line: line, delimiter: delimiter}
	filled := slices.DeleteFunc(slices.Clone(cells), func(cell string) bool { return !notBlank(cell) })
	c.shown = h.show(filled, delimiter)
	c.width = len(filled)
	if c.width > 1 && !notBlank(cells[0]) { // above the index of a data frame
		c.width++
	}
	c.hidden, _ = Invisible(text)
	text = strings.TrimRight(text, string(delimiter)+"\r\n")
	c.isProse = strings.Count(text, string(delimiter)) == strings.Count(text, string(delimiter)+" ")
	c.hasValue = slices.ContainsFunc(filled, func(cell string) bool { return !strings.ContainsFunc(cell, unicode.IsLetter) })
	return c
}

// heads reports whether c, an earlier line, is more likely to be the header than row is.
func (c *candidate) heads(row *candidate) bool {
	isTitle := c.isProse && !row.isProse || c.hasValue
	return c.width > 1 && c.width >= row.width && c.delimiter == row.delimiter && !isTitle
}

// meant returns the line that was most likely meant as the header. That is neither a title above
// it, nor a row that comes close because it has a value such as "up".
func meant(lines []candidate) *candidate {
	if table := slices.DeleteFunc(slices.Clone(lines), func(c candidate) bool { return c.width < 2 }); len(table) > 0 {
		lines = table
	}
	i := slices.IndexFunc(lines, func(c candidate) bool { return c.fault != nil })
	if i < 0 {
		i = max(0, slices.IndexFunc(lines, func(c candidate) bool { return !c.isProse && !c.hasValue }))
	}
	if first := slices.IndexFunc(lines[:i], func(c candidate) bool { return c.heads(&lines[i]) }); first >= 0 {
		return &lines[first]
	}
	return &lines[i]
}

// missing returns the error for a file whose lines include no valid header.
func (h *Header) missing(lines []candidate) error {
	c := meant(lines)
	switch {
	case c.hidden != 0:
		return fmt.Errorf("line %d: the header contains the invisible character %U; type it again, with %s", c.line, c.hidden, h.Expected)
	case c.fault != nil:
		return fmt.Errorf("line %d: %w", c.line, c.fault)
	case c.width < 2 && c.hasValue:
		return fmt.Errorf("the file has no header; its first line needs %s", h.Expected)
	case c.shown == "":
		return fmt.Errorf("line %d: the line names no known column; the header needs %s", c.line, h.Expected)
	}
	return fmt.Errorf("line %d: %q names no known column; the header needs %s", c.line, c.shown, h.Expected)
}

const maxQuotedCells = 12

// columnName matches cells that are safe to quote. Keys and tokens are longer, or have digits.
var columnName = regexp.MustCompile(`^[\pL_ .-]{1,20}$`)

func (h *Header) show(cells []string, delimiter rune) string {
	if h.Redact == nil {
		return ""
	}
	var shown []string
	for _, cell := range cells[:min(len(cells), maxQuotedCells)] {
		if !columnName.MatchString(cell) {
			cell = "…"
		}
		shown = append(shown, h.Redact(cell))
	}
	return strings.Clone(strings.Join(shown, string(delimiter))) // a single cell would keep its line in memory
}
