package accesslog

import (
	"strconv"
	"strings"
	"time"
)

const commonTime = "02/Jan/2006:15:04:05 -0700"

// A time outside these years is damaged. Within them, the size of a Unix time tells its unit.
const firstYear, lastYear = 1980, 2099

// layouts all have a zone. A time without one could be anywhere.
var layouts = []string{time.RFC3339, commonTime, "2006-01-02T15:04:05Z0700", "2006-01-02 15:04:05Z07:00"}

// timeParser remembers the last time, which the next line tends to repeat.
type timeParser struct {
	text   string
	nanos  int64
	layout int // that matched last
}

// parse returns a time in Unix nanoseconds.
func (p *timeParser) parse(text string) (nanos int64, ok bool) {
	if text == p.text {
		return p.nanos, text != ""
	}
	at, ok := p.parseAny(text)
	if !ok || at.Year() < firstYear || at.Year() > lastYear {
		return 0, false
	}
	p.text, p.nanos = text, at.UnixNano()
	return p.nanos, true
}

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

// parseUnix reads a decimal number of seconds, milliseconds, microseconds or nanoseconds. A float64 would round it.
func parseUnix(text string) (time.Time, bool) {
	if strings.ContainsAny(text, "eE") { // its writer has already rounded it
		number, _ := strconv.ParseFloat(text, 64) // an error leaves no valid time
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
