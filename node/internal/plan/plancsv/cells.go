package plancsv

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/sheet"
)

var smallNumber = regexp.MustCompile(`^\d(\.\d+)?e-\d\d?$`)

// capacity reads the word unlimited, or a whole number, which it returns in plain digits.
func (h *header) capacity(cell string) (string, error) {
	if strings.EqualFold(cell, "unlimited") {
		return "unlimited", nil
	}
	n, err := h.Whole(cell)
	if errors.Is(err, sheet.ErrNotWhole) || n < 0 {
		return "", fmt.Errorf("invalid capacity %.64q; expected a whole number in plain digits, unlimited, or %s to remove the override", api.Redact(cell), remove)
	}
	return strconv.FormatInt(n, 10), err
}

// refillRate returns a rate as the config writes it, for the caller to validate.
func refillRate(cell string, delimiter rune) (string, error) {
	number, _, _ := strings.Cut(cell, "/")
	if sheet.IsAmbiguous(strings.TrimSpace(number)) {
		return "", fmt.Errorf("the refill rate %.64q is ambiguous; write it without thousands separators, or with a different number of decimal places", api.Redact(cell))
	}
	// The cell is not a rate. Return it unchanged: in lower case, a secret could escape redaction
	// and appear in the caller's error.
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
