package accesslog

import (
	"strconv"
	"strings"
	"time"
)

const commonTime = "02/Jan/2006:15:04:05 -0700"

// Times outside these years are treated as corrupt. Within them, the number of digits of a Unix
// time identifies its unit.
const firstYear, lastYear = 1980, 2099

// layouts lists the accepted time formats. All include a time zone, because a time without one is
// ambiguous.
var layouts = []string{time.RFC3339, commonTime, "2006-01-02T15:04:05Z0700", "2006-01-02 15:04:05Z07:00"}

// timeParser parses timestamps. It caches the last one, because consecutive lines often have the same.
type timeParser struct {
	text   string
	nanos  int64
	layout int // index of the layout that matched last
}

// parse returns a time in Unix nanoseconds.
func (p *timeParser) parse(text string) (nanos int64, ok bool) {
	if text == p.text {
		return p.nanos, text != ""
	}
	at, ok := p.parseAny(text)
	if !ok || !isPlausible(at) {
		return 0, false
	}
	p.text, p.nanos = text, at.UnixNano()
	return p.nanos, true
}

func isPlausible(at time.Time) bool { return firstYear <= at.Year() && at.Year() <= lastYear }

func (p *timeParser) parseAny(text string) (time.Time, bool) {
	if !strings.Contains(text, ":") {
		return parseUnix(text)
	}
	for range layouts {
		at, err := time.Parse(layouts[p.layout], text)
		if err == nil {
			return at, true
		}
		p.layout = (p.layout + 1) % len(layouts)
	}
	return time.Time{}, false
}

// parseUnix parses a Unix time in seconds, milliseconds, microseconds or nanoseconds. It works on
// the digits, because a float64 would lose precision.
func parseUnix(text string) (time.Time, bool) {
	if strings.ContainsAny(text, "eE") { // exponent notation, so the server has already rounded the number
		number, _ := strconv.ParseFloat(text, 64) // an error results in an invalid time below
		text = strconv.FormatFloat(number, 'f', -1, 64)
	}
	whole, fraction, _ := strings.Cut(text, ".")
	const secondsDigits, nanosDigits = 10, 19
	missing := nanosDigits - len(whole)
	if len(whole) < secondsDigits || missing < 0 || missing%3 != 0 {
		return time.Time{}, false
	}
	nanos, err := strconv.ParseUint(whole+(fraction + "000000000")[:missing], 10, 63)
	return time.Unix(0, int64(nanos)).UTC(), err == nil
}
