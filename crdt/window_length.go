package crdt

import (
	"strconv"
	"time"
)

// Fixed-length windows, and months that start on a day other than the first, are represented as one
// of these base values plus a number. For example, Window 15 is 5 hours, 184 is 14 days, and 217 is
// a month that starts on the 17th. These values are never encoded: see Window.fixed.
const (
	hoursFrom  Window = 10  // plus 2 to 168 hours; 1 hour is Hour, and 24 hours is Day
	daysFrom   Window = 170 // plus 9 to 31 days
	monthsFrom Window = 200 // plus the starting day, 2 to 28; day 1 is Month

	week      = 7 * 24 // hours
	maxLength = 3650 * day
)

// Custom is a window of any other length. The length is in the limit's [Interval].
const Custom Window = 255

// lengthsBegan is the start of the first window of every fixed length. Later windows follow it
// without gaps.
var lengthsBegan = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// Length returns how long the window is, if it has the same length in all zones; otherwise 0.
func (w Window) Length() time.Duration {
	switch {
	case w >= hoursFrom+2 && w <= hoursFrom+week:
		return time.Duration(w-hoursFrom) * time.Hour
	case w > daysFrom+8 && w <= daysFrom+31:
		return time.Duration(w-daysFrom) * 24 * time.Hour
	}
	return 0
}

// Starts returns the day of the month on which a monthly window starts. It returns 0 if that is the
// first, or if the window is not monthly.
func (w Window) Starts() int {
	if w >= monthsFrom+2 && w <= monthsFrom+28 {
		return int(w - monthsFrom)
	}
	return 0
}

// MonthFrom returns the monthly window that starts on the given day, which must be from 1 to 28.
func MonthFrom(day int) Window {
	if day == 1 {
		return Month
	}
	return monthsFrom + Window(day)
}

// Own reports whether the window has a user-defined length or starting day. Nodes of the first
// release do not support such windows.
func (w Window) Own() bool { return w.Length() > 0 || w.Starts() > 0 || w == Custom }

// fixed returns the value to write in the positional window field of an encoded definition. That is
// NoWindow for a user-defined window (see Own), which is encoded as a word of the text format or as
// a tagged field instead.
func (w Window) fixed() Window {
	if w.Own() {
		return NoWindow
	}
	return w
}

// parseStarts parses a day from 2 to 28, and returns the monthly window that starts on it. It
// returns NoWindow for any other text.
func parseStarts(text string) Window {
	if day, err := strconv.Atoi(text); err == nil && day > 1 && day <= 28 {
		return MonthFrom(day)
	}
	return NoWindow
}

// lengthAround returns the start and end of the fixed-length window that contains the given time.
func lengthAround(at time.Time, length time.Duration) (start, end time.Time) {
	into := at.Sub(lengthsBegan) % length
	if into < 0 { // the clock is before 2000
		into += length
	}
	start = at.Add(-into)
	return start, start.Add(length)
}
