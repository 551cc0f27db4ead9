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
	// formulaError matches the errors of spreadsheets in any language, and the hashes of a column that is too narrow.
	formulaError = regexp.MustCompile(`^(#(N/?[AVDB]|Н/Д|SAKNAS|PUUTTUU|I/T|GETTING_DATA|[¡¿]?[\p{Lu}/0_.]+[!?])|###+|Err:\d{3})$`)
	// scientific does not match 12e345, which may be hexadecimal.
	scientific = regexp.MustCompile(`^-?\d([.,]\d+[eE][+-]?|[eE]\+)\d{1,3}$`)
	// reformatted matches a whole number with a fraction of zero or with thousands separators, and the date that a spreadsheet makes of 3-4 or MAR1.
	reformatted = regexp.MustCompile(`^(\d+[.,]0+|[1-9]\d{0,2}(,\d{3})+(\.0+)?|\d\d?-` + month + `|` + month + `-\d\d|\d\d?/\d\d?/\d{4})$`)
)

const month = `(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)`

// inspectID returns an error for an ID that a spreadsheet has destroyed, and a doubt for one that may be genuine. The real customer would
// silently get nothing in both cases.
func inspectID(id string) (doubt string, err error) {
	const literal = "if it is the real ID, put it in double quotes inside the cell"
	switch {
	case len(id) > 32: // this and the next tests spare ordinary IDs the regular expressions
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

// roundedID returns the first row with a long numeric ID, if all such IDs end in zeros. Any one of them may do so by chance.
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

// unquote reads a literal: a text in double quotes inside a cell, with Go's escapes. Literals are for the IDs and notes that an import would
// otherwise reject or misread. Quotes around any other text are part of it, as they have always been.
func unquote(cell string, isPlain func(string) bool) (text string, isLiteral bool) {
	if !strings.HasPrefix(cell, `"`) {
		return cell, false
	}
	if text, err := strconv.Unquote(cell); err == nil && text != "" && utf8.ValidString(text) && needsQuotes(text, isPlain) {
		return text, true
	}
	return cell, false
}

// quote undoes unquote.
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
