package sheet

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var (
	zeroFraction = regexp.MustCompile(`[.,]00?$`)
	grouped      = regexp.MustCompile(`^[1-9]\d{0,2}(?:(?:,\d{3})+|(?:\.\d{3})+|(?:[ '’_\x{a0}\x{202f}]\d{3})+)$`)
	withExponent = regexp.MustCompile(`^([+-]?\d)(?:[.,](\d+))?[eE]\+?(\d\d?)$`)
	oneSeparator = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)
)

// ErrNotWhole means that a cell is not a whole number.
var ErrNotWhole = errors.New("not a whole number")

// IsAmbiguous reports whether a number is like 1,500 or 1.500, which mean fifteen hundred in one
// locale and one and a half in another.
func IsAmbiguous(number string) bool { return oneSeparator.MatchString(number) }

// Whole reads a whole number, which may have a sign, thousands separators and a fraction of zero.
// Scientific notation must show every digit, because spreadsheets round in it.
func (r *Reader) Whole(cell string) (int64, error) {
	if n, err := strconv.ParseInt(cell, 10, 64); err == nil {
		return n, nil
	}
	// Only 1,500 in a comma-separated file is unambiguous, because locales with a decimal comma use
	// another delimiter.
	if IsAmbiguous(cell) && (r.Delimiter != ',' || strings.Contains(cell, ".")) {
		return 0, fmt.Errorf("%q is ambiguous; write the number without separators", cell)
	}
	digits := zeroFraction.ReplaceAllString(cell, "")
	if m := withExponent.FindStringSubmatch(cell); m != nil {
		exponent, _ := strconv.Atoi(m[3])
		if fraction := m[2]; len(fraction) >= exponent && strings.Trim(fraction[exponent:], "0") == "" {
			digits = m[1] + fraction[:exponent]
		}
	}
	if grouped.MatchString(digits) {
		digits = strings.Join(strings.FieldsFunc(digits, func(r rune) bool { return r < '0' || r > '9' }), "")
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return 0, ErrNotWhole
	}
	return n, nil
}
