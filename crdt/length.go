package crdt

import (
	"strconv"
	"time"
)

// Windows with a length of their own, and months that begin on another day than the first. Each has a number: 15 is 5
// hours, 184 is 14 days, and 217 a month from the 17th on. These numbers are never sent: see fixed.
const (
	hoursFrom  Window = 10  // and 2 to 168; one is Hour, and 24 are Day
	daysFrom   Window = 170 // and 9 to 31
	monthsFrom Window = 200 // and 2 to 28; one is Month

	week      = 7 * 24 // hours
	maxLength = 3650 * day
)

// Custom is a window of any other length. The length is in the limit's [Interval]. Released nodes do not know these windows.
const Custom Window = 255

// lengthsBegan is when the first window of each length has begun. The next ones follow without a gap.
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

// Starts returns the day on which a month begins, if that is not the first; otherwise 0.
func (w Window) Starts() int {
	if w >= monthsFrom+2 && w <= monthsFrom+28 {
		return int(w - monthsFrom)
	}
	return 0
}

// MonthFrom returns the month that begins on a day from 1 to 28.
func MonthFrom(day int) Window {
	if day == 1 {
		return Month
	}
	return monthsFrom + Window(day)
}

// Own tells whether the window is one of these, which nodes of the first release do not know.
func (w Window) Own() bool { return w.Length() > 0 || w.Starts() > 0 || w == Custom }

// fixed returns the window for its fixed position in an encoded definition. The windows of this file are encoded as a word or a tagged field instead.
func (w Window) fixed() Window {
	if w.Own() {
		return NoWindow
	}
	return w
}

// parseStarts returns the month that begins on a day from 2 to 28, or NoWindow.
func parseStarts(text string) Window {
	if day, err := strconv.Atoi(text); err == nil && day > 1 && day <= 28 {
		return MonthFrom(day)
	}
	return NoWindow
}

// lengthAround returns the window of a length that contains a time.
func lengthAround(at time.Time, length time.Duration) (start, end time.Time) {
	into := at.Sub(lengthsBegan) % length
	if into < 0 { // the clock is before 2000
		into += length
	}
	start = at.Add(-into)
	return start, start.Add(length)
}
