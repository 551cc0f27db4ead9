package plancsv

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

// The expiry of an override is written in the same cell as its number: "250000 until 2030-01-31" or
// "250000 for 7d".
var withExpiry = regexp.MustCompile(`(?i)^(.+?)\pZ+(for|until)\pZ+(.+)$`)

// expiryColumn matches the name of a column that seems to be meant as an expiry.
var expiryColumn = regexp.MustCompile(`(?i)(^|[ ._-])(for|until|expir[a-z]*|ends?|ttl|valid)($|[ ._-])`)

const expiryAdvice = `write the expiry of an override in its own cell, as in "250000 until 2030-01-31", and that of a block in blocked_until; plans do not expire`

// cutExpiry moves a cell's expiry, if it has one, to the override, and returns the number.
func (h *header) cutExpiry(o *Override, line int, cell string) (string, error) {
	if !strings.ContainsFunc(cell, unicode.IsSpace) { // fast path for most cells
		return cell, nil
	}
	m := withExpiry.FindStringSubmatch(cell)
	if m == nil {
		return cell, nil
	}
	number := m[1]
	duration := m[3]
	until := ""
	if number == remove || strings.EqualFold(number, "none") {
		return "", errors.New("the removal of an override cannot have an expiry")
	}
	if strings.EqualFold(m[2], "until") {
		end, zoneAssumed, err := endTime("expiry", m[3])
		if err != nil {
			return "", err
		}
		duration, until = "", end
		if zoneAssumed {
			h.Warn(line, "the expiry %.64q has no time zone, and was read as UTC", m[3])
		}
	}
	if o.For+o.Until != "" && (o.For != duration || o.Until != until) {
		return "", errors.New("the capacity and the refill rate have different expiries; they are one override, and end together")
	}
	o.For, o.Until = duration, until
	return number, nil
}

// skipEnded removes expired overrides from a row with a warning, so that an old export can still be
// imported.
func (h *header) skipEnded(row *Row) {
	row.Overrides = slices.DeleteFunc(row.Overrides, func(o Override) bool {
		if o.Until == "" {
			return false
		}
		end, err := time.Parse(time.RFC3339, o.Until)
		ended := err == nil && !end.After(h.Now)
		if ended {
			h.Warn(row.Line, "the override of %s ended at %s, and was not imported", o.Limit, end.UTC().Format(time.RFC3339))
		}
		return ended
	})
	if len(row.Overrides) == 0 {
		row.Overrides = nil
	}
}

// skipEndedBlock is skipEnded for the block of a row whose Until has been read.
func (h *header) skipEndedBlock(row *Row) {
	if row.Blocked == nil || row.Until == nil || row.For != nil {
		return
	}
	if end, err := time.Parse(time.RFC3339, *row.Until); err == nil && !end.After(h.Now) {
		h.Warn(row.Line, "the block ended at %s, and was not imported", end.UTC().Format(time.RFC3339))
		row.Blocked, row.Until = nil, nil
	}
}
