package sheet

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	// formulaError matches spreadsheet error values such as #N/A in any language, and the ### that
	// is shown for a column that is too narrow.
	formulaError = regexp.MustCompile(`^(#(N/?[AVDB]|Н/Д|SAKNAS|PUUTTUU|I/T|GETTING_DATA|[¡¿]?[\p{Lu}/0_.]+[!?])|###+|Err:\d{3})$`)
	// scientific matches numbers in scientific notation. It does not match 12e345, which may be a
	// hexadecimal ID.
	scientific = regexp.MustCompile(`^-?\d([.,]\d+[eE][+-]?|[eE]\+)\d{1,3}$`)
	// reformatted matches a whole number with a fraction of zero or with thousands separators, and
	// the date that a spreadsheet makes of 3-4 or MAR1.
	reformatted  = regexp.MustCompile(`^(\d+[.,]0+|[1-9]\d{0,2}(,\d{3})+(\.0+)?|\d\d?-` + month + `|` + month + `-\d\d|\d\d?/\d\d?/\d{4})$`)
	totalLabel   = regexp.MustCompile(`(?i)^((grand |sub)?totals?|sum|summe|gesamt):?$`)
	missingWords = strings.Fields(`nan nat na n/a n.a n/d none null nil undefined blank empty \n`)
)

const month = `(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)`

// InspectID returns an error for an ID that a spreadsheet or a paste has certainly corrupted, and a
// warning text for a suspicious ID that may be genuine. The error continues a sentence such as "the
// customer", and contains the ID only if it cannot be a secret.
func InspectID(id string) (doubt string, err error) {
	const literal = "if it is the real ID, put it in double quotes inside the cell"
	if r, found := Invisible(id); found {
		return "", fmt.Errorf("contains the invisible character %U; type it again, or, %s", r, literal)
	}
	switch {
	case len(id) > 32: // this case and the cheap tests below avoid running regular expressions on ordinary IDs
	case (strings.HasPrefix(id, "#") || strings.HasPrefix(id, "Err:")) && formulaError.MatchString(id):
		return "", fmt.Errorf("%s is a spreadsheet error; correct the cell, or, %s", id, literal)
	case strings.ContainsAny(id, ".,+") && strings.ContainsAny(id, "eE") && scientific.MatchString(id):
		return "", fmt.Errorf("%s is a number that a spreadsheet has rounded; format the column as text and enter the IDs again, or, %s", id, literal)
	case len(id) <= len("undefined") && IsMissing(strings.ToLower(strings.Trim(id, "<>()"))) || IsDash(id):
		return "looks like a missing value", nil
	case strings.ContainsAny(id, ".,-/") && (id[0] <= '9' || len(id) == len("Jan-01")) && reformatted.MatchString(id):
		return "looks like an ID that was reformatted as a number or a date", nil
	}
	return "", nil
}

// exactDigits is how many digits of a number a spreadsheet keeps. It replaces the others with zeros.
const exactDigits = 15

// Rounding detects a column of IDs that a spreadsheet has rounded: all numbers longer than
// exactDigits have only zeros after that many digits. It needs all of them, because a single ID may
// end in zeros by chance.
type Rounding struct {
	first string
	line  int
	exact bool

	Several bool // at least two different IDs look rounded, which is unlikely to be chance
}

// Add adds an ID of the column.
func (r *Rounding) Add(id string, line int) {
	switch {
	case len(id) <= exactDigits || strings.Trim(id, "0123456789") != "":
	case strings.Trim(id[exactDigits:], "0") != "":
		r.exact = true
	case r.line == 0:
		r.first, r.line = id, line
	case id != r.first:
		r.Several = true
	}
}

// Found returns the first rounded ID and its line, if the column was rounded.
func (r *Rounding) Found() (id string, line int, ok bool) {
	return r.first, r.line, r.line > 0 && !r.exact
}

// Rounded is the warning text for an ID that Rounding has found.
const Rounded = "may have been rounded: a spreadsheet keeps only 15 digits of a number"

// IsMissing reports whether a word in lower case is what a database or a data frame writes for an
// empty cell.
func IsMissing(word string) bool { return slices.Contains(missingWords, word) }

// IsDash reports whether a cell consists of hyphens, dashes or minus signs.
func IsDash(cell string) bool {
	return cell != "" && strings.TrimFunc(cell, func(r rune) bool { return r == '-' || r == '−' || r == ' ' || unicode.Is(unicode.Pd, r) }) == ""
}

// IsTotal reports whether a cell is the label of a row of sums.
func IsTotal(cell string) bool { return totalLabel.MatchString(cell) }

// Unquote parses a literal, which is a text in double quotes inside a cell, with Go's escapes.
// Literals express IDs and notes that an import would otherwise reject or misread. For
// compatibility, quotes around any other text remain part of that text.
func Unquote(cell string, isPlain func(string) bool) (text string, isLiteral bool) {
	if !strings.HasPrefix(cell, `"`) {
		return cell, false
	}
	if text, err := strconv.Unquote(cell); err == nil && text != "" && utf8.ValidString(text) && needsQuotes(text, isPlain) {
		return text, true
	}
	return cell, false
}

// Quote is the inverse of Unquote. It adds quotes only if text needs them.
func Quote(text string, isPlain func(string) bool) string {
	if text != "" && needsQuotes(text, isPlain) {
		return strconv.Quote(text)
	}
	return text
}

func needsQuotes(text string, isPlain func(string) bool) bool {
	return strings.HasPrefix(text, `"`) || strings.TrimSpace(text) != text || strings.ContainsFunc(text, unicode.IsControl) || !isPlain(text)
}

// IsPlainID reports whether an import reads an ID without quotes, and without a warning.
func IsPlainID(id string) bool {
	doubt, err := InspectID(id)
	return doubt == "" && err == nil && !IsTotal(id)
}

// IsError reports whether a cell holds the error of a formula, such as #N/A.
func IsError(cell string) bool { return formulaError.MatchString(cell) }
