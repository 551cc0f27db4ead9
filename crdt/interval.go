package crdt

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt/units"
)

// Interval is the window of a limit. Unlike a Window, it can have any length in whole seconds.
type Interval struct {
	Window Window
	length time.Duration // only if Window is Custom
}

// ParseInterval reads the name of a window, or a duration such as 15m or "5 hours".
func ParseInterval(text string) (Interval, error) {
	if i := slices.Index(windowNames, text); i > 0 {
		return Interval{Window: Window(i)}, nil
	}
	if i := parseLength(text); i.Window != NoWindow {
		return i, nil
	}
	return Interval{}, fmt.Errorf("window %q: must be one of second, %s, or whole seconds from 1s to 3650d", text, strings.Join(windowNames[1:], ", "))
}

// parseLength reads a duration, or returns the zero Interval.
func parseLength(text string) Interval {
	if text == "second" {
		return IntervalOf(time.Second)
	}
	length, err := units.ParseDuration(text)
	if err != nil {
		return Interval{}
	}
	return IntervalOf(length)
}

// IntervalOf returns the canonical Interval of a length. It returns the zero Interval unless the
// length is a whole number of seconds from 1s to 3650d.
func IntervalOf(length time.Duration) Interval {
	switch {
	case length <= 0 || length > maxLength || length%time.Second > 0:
		return Interval{}
	case length == time.Minute:
		return Interval{Window: Minute}
	case length == time.Hour:
		return Interval{Window: Hour}
	case length == day:
		return Interval{Window: Day}
	case length%time.Hour == 0 && length <= week*time.Hour:
		return Interval{Window: hoursFrom + Window(length/time.Hour)}
	case length%day == 0 && length <= 31*day:
		return Interval{Window: daysFrom + Window(length/day)}
	}
	return Interval{Custom, length}
}

// Interval returns the limit's window, including a Custom one.
func (d *Definition) Interval() Interval {
	if d.Window == Custom {
		return Interval{Custom, d.customLength}
	}
	return Interval{Window: d.Window}
}

// SetInterval sets the limit's window. It is the only way to set a Custom one.
func (d *Definition) SetInterval(i Interval) { d.Window, d.customLength = i.Window, i.length }

// Length returns how long the window is, if it has the same length in all zones; otherwise 0.
func (i Interval) Length() time.Duration {
	if i.Window == Custom {
		return i.length
	}
	return i.Window.Length()
}

// Short reports whether the window is shorter than a minute. Bucket generations identify a window
// by the minute in which it starts, so they cannot represent such a window.
func (i Interval) Short() bool { return i.Window == Custom && i.length < time.Minute }

func (i Interval) String() string {
	switch {
	case i.Window != Custom:
		return i.Window.String()
	case i.length == time.Second:
		return "second"
	}
	return formatDuration(i.length)
}

// Around is like [Window.Around].
func (i Interval) Around(at time.Time, zone *time.Location) (start, end time.Time) {
	if i.length > 0 {
		return lengthAround(at.UTC(), i.length)
	}
	return i.Window.Around(at, zone)
}

// MaxCapacity returns the largest capacity of a limit with this window. A window shorter than a
// minute is implemented as a token bucket, so MaxRate bounds its capacity.
func (i Interval) MaxCapacity() Milli {
	if i.Short() {
		return MaxRate * Token * Milli(i.length/time.Second)
	}
	return MaxCapacity
}
