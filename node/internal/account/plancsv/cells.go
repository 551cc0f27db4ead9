package plancsv

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
)

var (
	totalLabel   = regexp.MustCompile(`(?i)^((grand |sub)?totals?|sum|summe|gesamt):?$`)
	smallNumber  = regexp.MustCompile(`^\d(\.\d+)?e-\d\d?$`)
	zeroFraction = regexp.MustCompile(`[.,]00?$`)
	grouped      = regexp.MustCompile(`^[1-9]\d{0,2}(?:(?:,\d{3})+|(?:\.\d{3})+|(?:[ '’_\x{a0}\x{202f}]\d{3})+)$`)
	// oneSeparator matches numbers such as 1,500 or 1.500, which mean fifteen hundred in one locale and one and a half in another.
	oneSeparator = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)
)

// capacity reads the word unlimited, or a whole number, which may have thousands separators and a fraction of zero. It returns the number in plain
// digits. It rejects scientific notation, in which spreadsheets round.
func capacity(cell string, delimiter rune) (string, error) {
	if strings.EqualFold(cell, "unlimited") {
		return "unlimited", nil
	}
	if _, err := strconv.ParseUint(cell, 10, 63); err == nil {
		return cell, nil
	}
	// Only 1,500 in a comma-separated file is unambiguous, because locales with a decimal comma use another delimiter.
	if oneSeparator.MatchString(cell) && (delimiter != ',' || strings.Contains(cell, ".")) {
		return "", fmt.Errorf("%q is ambiguous; write the number without separators", cell)
	}
	digits := zeroFraction.ReplaceAllString(cell, "")
	if grouped.MatchString(digits) {
		digits = strings.Join(strings.FieldsFunc(digits, func(r rune) bool { return r < '0' || r > '9' }), "")
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || n < 0 {
		return "", fmt.Errorf("invalid capacity %.64q; expected a whole number in plain digits, unlimited, or %s to remove the override", api.Redact(cell), remove)
	}
	return strconv.FormatInt(n, 10), nil
}

// refillRate returns a rate as the config writes it, for the caller to validate.
func refillRate(cell string, delimiter rune) (string, error) {
	number, _, _ := strings.Cut(cell, "/")
	if oneSeparator.MatchString(strings.TrimSpace(number)) {
		return "", fmt.Errorf("the refill rate %.64q is ambiguous; write it without thousands separators, or with a different number of decimal places", api.Redact(cell))
	}
	// The cell is not a rate. Return it unchanged: in lower case, a secret could escape redaction and appear in the caller's error.
	if !strings.ContainsAny(cell, "0123456789") {
		return cell, nil
	}
	if delimiter != ',' {
		cell = strings.Replace(cell, ",", ".", 1)
	}
	if cell = strings.ToLower(cell); smallNumber.MatchString(cell) {
		rate, err := strconv.ParseFloat(cell, 64)
		return strconv.FormatFloat(rate, 'f', -1, 64), err
	}
	return cell, nil
}
