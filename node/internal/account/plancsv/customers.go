package plancsv

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	// formulaError matches spreadsheet error values such as #N/A in any language, and the ### that is shown for a column that is too narrow.
	formulaError = regexp.MustCompile(`^(#(N/?[AVDB]|Н/Д|SAKNAS|PUUTTUU|I/T|GETTING_DATA|[¡¿]?[\p{Lu}/0_.]+[!?])|###+|Err:\d{3})$`)
	// scientific matches numbers in scientific notation. It does not match 12e345, which may be a hexadecimal ID.
	scientific = regexp.MustCompile(`^-?\d([.,]\d+[eE][+-]?|[eE]\+)\d{1,3}$`)
	// reformatted matches a whole number with a fraction of zero or with thousands separators, and the date that a spreadsheet makes of 3-4 or MAR1.
	reformatted = regexp.MustCompile(`^(\d+[.,]0+|[1-9]\d{0,2}(,\d{3})+(\.0+)?|\d\d?-` + month + `|` + month + `-\d\d|\d\d?/\d\d?/\d{4})$`)
)

const month = `(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)`

// inspectID returns an error for an ID that a spreadsheet has certainly corrupted, and a warning text for a suspicious ID that may be
// genuine. Importing a corrupted ID would silently leave the real customer unchanged.
func inspectID(id string) (doubt string, err error) {
	const literal = "if it is the real ID, put it in double quotes inside the cell"
	switch {
	case len(id) > 32: // this case and the cheap tests below avoid running regular expressions on ordinary IDs
	case (strings.HasPrefix(id, "#") || strings.HasPrefix(id, "Err:")) && formulaError.MatchString(id):
		return "", fmt.Errorf("the customer %s is a spreadsheet error; correct the cell, or, %s", id, literal)
	case strings.ContainsAny(id, ".,+") && strings.ContainsAny(id, "eE") && scientific.MatchString(id):
		return "", fmt.Errorf("the customer %s is a number that a spreadsheet has rounded; format the column as text and enter the IDs again, or, %s", id, literal)
	case len(id) <= len("undefined") && missingWords[strings.ToLower(strings.Trim(id, "<>()"))] || isDash(id):
		return "looks like a missing value", nil
	case strings.ContainsAny(id, ".,-/") && (id[0] <= '9' || len(id) == len("Jan-01")) && reformatted.MatchString(id):
		return "looks like an ID that was reformatted as a number or a date", nil
	}
	return "", nil
}

// exactDigits is how many digits of a number a spreadsheet keeps. It replaces the others with zeros.
const exactDigits = 15

// roundedID detects IDs that a spreadsheet has rounded. If all numeric IDs longer than exactDigits have only zeros after that many digits,
// it returns the first such row, and otherwise nil. It checks all of them because a single ID may end in zeros by chance.
func roundedID(rows []Row) (first *Row) {
	for i := range rows {
		switch id := rows[i].Value; {
		case len(id) <= exactDigits || strings.Trim(id, "0123456789") != "":
		case strings.Trim(id[exactDigits:], "0") != "":
			return nil
		case first == nil:
			first = &rows[i]
		}
	}
	return first
}

// unquote parses a literal, which is a text in double quotes inside a cell, with Go's escapes. Literals express IDs and notes that an import
// would otherwise reject or misread. For compatibility, quotes around any other text remain part of that text.
func unquote(cell string, isPlain func(string) bool) (text string, isLiteral bool) {
	if !strings.HasPrefix(cell, `"`) {
		return cell, false
	}
	if text, err := strconv.Unquote(cell); err == nil && text != "" && utf8.ValidString(text) && needsQuotes(text, isPlain) {
		return text, true
	}
	return cell, false
}

// quote is the inverse of unquote. It adds quotes only if text needs them.
func quote(text string, isPlain func(string) bool) string {
	if text != "" && needsQuotes(text, isPlain) {
		return strconv.Quote(text)
	}
	return text
}

func needsQuotes(text string, isPlain func(string) bool) bool {
	return strings.HasPrefix(text, `"`) || strings.TrimSpace(text) != text || strings.ContainsFunc(text, unicode.IsControl) || !isPlain(text)
}

func isPlainID(id string) bool {
	doubt, err := inspectID(id)
	return doubt == "" && err == nil && !totalLabel.MatchString(id)
}
