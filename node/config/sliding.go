package config

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

// calendarLengths holds the lengths of the calendar windows that can slide. Months and years
// cannot, because their lengths vary.
var calendarLengths = map[crdt.Window]time.Duration{
	crdt.Minute: time.Minute, crdt.Hour: time.Hour, crdt.Day: 24 * time.Hour, crdt.Week: 7 * 24 * time.Hour,
}

// slidingWindow reads the window of a limit with sliding: true.
func (r *reader) slidingWindow(l *limitSchema, d *crdt.Definition, path string) {
	d.Sliding = max(l.Window.value.Length(), calendarLengths[l.Window.value.Window])
	switch {
	case !l.Window.set:
		r.fail(l.Sliding.pos, "%s.sliding: applies only to a limit with a window; remove it, or give the limit a window instead of refill_rate or in_flight", path)
	case l.Window.good && d.Sliding == 0:
		r.fail(l.Window.pos, "%s.window: a sliding window needs a fixed length, which %s does not have; use a duration, such as `window: 30d`", path, l.Window.value)
	}
	if l.TimeZone.set {
		r.fail(l.TimeZone.pos, "%s.time_zone: does not apply to a sliding window, which has no start; remove it", path)
	}
	if l.Starts.set {
		r.fail(l.Starts.pos, "%s.starts: does not apply to a sliding window, which has no start; remove it", path)
	}
	if l.Backup != nil {
		r.fail(l.Backup.position, "%s.backup: would let a sliding window be exceeded; remove it, and use on_partition to control the limit in a partition", path)
	}
}
