package crdt

import (
	"fmt"
	"strings"
	"time"
)

// Window is a period after which everything that was used of a quota comes back.
type Window uint8

// The windows. A limit that refills has none.
const (
	NoWindow Window = iota
	Minute
	Hour
	Day
	Week // from Monday on
	Month
	Year
	Lifetime // never
	windows  = 8
)

var windowNames = []string{"", "minute", "hour", "day", "week", "month", "year", "lifetime"}

func (w Window) String() string {
	switch {
	case w.Starts() > 0:
		return Month.String()
	case w == Custom:
		return "custom"
	case w.Length() > 0:
		return formatDuration(w.Length())
	}
	return windowNames[w]
}

// ParseWindow reads the name of a window, or a length that a Window can hold. ParseInterval reads all lengths.
func ParseWindow(text string) (Window, error) {
	if i, err := ParseInterval(text); err == nil && i.Window != Custom {
		return i.Window, nil
	}
	return NoWindow, fmt.Errorf("window %q: must be one of %s, or a duration from 1h to 168h or from 1d to 31d", text, strings.Join(windowNames[1:], ", "))
}

var (
	firstMinute = time.Date(1999, 12, 1, 0, 0, 0, 0, time.UTC) // of generations
	lifetime    = [2]time.Time{time.Unix(0, 0).UTC(), time.Date(2120, 1, 1, 0, 0, 0, 0, time.UTC)}
)

// Generations is how many generations a bucket may have within a window. The first one follows from the minute in which the window starts.
const Generations = 64

// Generation returns the first generation of buckets in a window that starts then.
func Generation(start time.Time) uint32 {
	minutes := int64(start.Sub(firstMinute) / time.Minute)
	return uint32(min(max(1, minutes), maxGen/Generations) * Generations)
}

// IsQuota reports whether a bucket's generation is that of a window. A lifetime has the generations from 64 to 127, which token buckets skip, and
// all other windows have higher ones than a token bucket reaches in centuries.
func (b *Bucket) IsQuota() bool { return b.Gen/Generations == 1 || b.Gen >= 1<<20 }

// Around returns the start of the window that contains a time, and the start of the next one. A day begins at the first instant of its date in
// the zone, which is not always midnight.
func (w Window) Around(at time.Time, zone *time.Location) (start, end time.Time) {
	if length := w.Length(); length > 0 {
		return lengthAround(at.UTC(), length)
	}
	at = at.In(zone)
	y, m, d := at.Date()
	years, months, days := 0, 0, 0
	switch w {
	case Minute:
		start = at.Truncate(time.Minute)
		return start, start.Add(time.Minute)
	case Hour:
		start = at.Add(-time.Duration(at.Minute()) * time.Minute).Truncate(time.Minute)
		return start, start.Add(time.Hour)
	case Day:
		days = 1
	case Week:
		d, days = d-(int(at.Weekday())+6)%7, 7
	case Month:
		d, months = 1, 1
	case Year:
		m, d, years = 1, 1, 1
	default:
		first := w.Starts()
		if first == 0 {
			return lifetime[0], lifetime[1]
		}
		if d < first {
			m-- // time.Date makes December of month 0
		}
		d, months = first, 1
	}
	date := time.Date(y, m, d, 0, 0, 0, 0, time.UTC)
	start, end = firstInstant(date, zone), firstInstant(date.AddDate(years, months, days), zone)
	if start.After(at) { // the clocks were put back across midnight, so the day before is not over
		return firstInstant(date.AddDate(-years, -months, -days), zone), start
	}
	return start, end
}

// maxAhead is how far the clock of a node may be ahead. Buckets of a window that starts later do not count.
const maxAhead = time.Minute

// Span returns which generations of buckets count at a time, the window's start and end, and until when that is valid.
func (d *Definition) Span(at time.Time, zone *time.Location) (p Present, start, end, until time.Time) {
	if d.Window == NoWindow {
		return Present{Count: maxCompactions, Idle: d.IdleTTL()}, start, end, until
	}
	start, end = d.Interval().Around(at, zone)
	p = Present{First: Generation(start), Count: Generations, Idle: d.IdleTTL()}
	if until = end.Add(-maxAhead); !at.Before(until) { // on another node, the next window may have begun
		p.Count, until = Generation(end)-p.First+Generations, end
	}
	return p, start, end, until
}

// firstInstant returns when a date begins in a zone. Clocks change at most once between midnight and noon.
func firstInstant(date time.Time, zone *time.Location) time.Time {
	y, m, d := date.Date()
	noon := time.Date(y, m, d, 12, 0, 0, 0, zone)
	midnight := noon.Add(-12 * time.Hour)
	change, _ := noon.ZoneBounds()
	if change.Before(midnight) { // also if there is no change
		return midnight
	}
	_, before := change.Add(-time.Second).Zone()
	if midnight = date.Add(-time.Duration(before) * time.Second); midnight.Before(change) {
		return midnight.In(zone)
	}
	return change
}
