package model

import (
	"strconv"
	"strings"
	"time"
)

// Length returns the length of the limit's fixed window. It is 0 for calendar windows of a day or
// longer, and for limits without a fixed window.
func (l Limit) Length() time.Duration {
	if days, err := strconv.Atoi(strings.TrimSuffix(l.Window, "d")); err == nil {
		return time.Duration(days) * 24 * time.Hour
	}
	if length, err := time.ParseDuration(l.Window); err == nil {
		return length
	}
	return map[string]time.Duration{"second": time.Second, "minute": time.Minute, "hour": time.Hour}[l.Window]
}

// Carries reports whether the window is shorter than a minute. Usage above the capacity then counts
// in the next windows.
func (l Limit) Carries() bool { return 0 < l.Length() && l.Length() < time.Minute }

// UsesRefillClock reports whether the limit has a refill rate, a sliding window, or a fixed window
// that is shorter than a minute.
func (l Limit) UsesRefillClock() bool { return l.Rate > 0 || l.Sliding > 0 || l.Carries() }

// KeepsPrevious reports whether the limit is a quota with a window of a day or longer.
func (l Limit) KeepsPrevious() bool {
	return l.Length() >= 24*time.Hour || l.Window == "day" || l.Window == "week" || l.Window == "month"
}

// lastOfPrevious returns the last second of the window before the one that contains t.
func (l Limit) lastOfPrevious(t time.Time) time.Time { return time.Unix(l.windowAt(t)-1, 0) }

// windowEnd returns the end of a quota's window that contains t, or the zero time for limits whose
// usage never ends with a window.
func (l Limit) windowEnd(t time.Time) time.Time {
	start := time.Unix(l.windowAt(t), 0)
	switch {
	case l.UsesRefillClock() || start.Unix() == 0:
		return time.Time{}
	case l.Length() > 0:
		return start.Add(l.Length())
	}
	days := map[string]int{"day": 1, "week": 7, "month": 31}[l.Window]
	return time.Unix(l.windowAt(start.AddDate(0, 0, days).Add(2*time.Hour)), 0)
}

// windowAt returns the start of the window that contains t, in Unix seconds. It is 0 for a limit
// that never resets.
func (l Limit) windowAt(t time.Time) int64 {
	if length := l.Length(); length > 0 {
		epoch := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
		return epoch.Add(t.Sub(epoch).Truncate(length)).Unix()
	}
	t = t.UTC()
	if l.Zone != nil {
		t = t.In(l.Zone)
	}
	year, month, day := t.Date()
	switch l.Window {
	case "day":
	case "week":
		day -= (int(t.Weekday()) + 6) % 7
	case "month":
		if day < l.Starts {
			month--
		}
		day = max(1, l.Starts)
	default:
		return 0
	}
	return time.Date(year, month, day, 0, 0, 0, 0, t.Location()).Unix()
}

// ResetsBetween reports whether a window of the limit ends between two moments.
func (l Limit) ResetsBetween(from, to time.Time) bool { return l.windowAt(from) != l.windowAt(to) }

// WindowsBetween returns how many windows of a fixed length end between two moments.
func (l Limit) WindowsBetween(from, to time.Time) int64 {
	return (l.windowAt(to) - l.windowAt(from)) / int64(l.Length().Seconds())
}

// endWindows applies the ends of all windows up to now to a bucket.
func (m *Model) endWindows(b *Bucket, now time.Time) {
	switch l := m.Config.Limit(b.Limit); {
	case l.Carries():
		if l.ResetsBetween(m.Now, now) {
			b.sinceWindow = 0
		}
		length := int64(l.Length().Seconds())
		for start := l.windowAt(m.Now); start < l.windowAt(now) && b.Used+b.Margin+b.mayReturn > 0; start += length {
			cleared, most := m.perWindow(b), b.Used+b.Margin
			b.mayReturn = max(b.mayReturn-cleared, min(most, cleared))
			most = max(0, most-cleared)
			b.Used = max(0, b.Used-cleared)
			b.Margin = most - b.Used
		}
	case l.ResetsBetween(m.Now, now):
		m.keepForRevert(b)
		m.outlast(b, b.Used, m.Now, now)
		if l.KeepsPrevious() {
			m.outlast(b, b.Previous, l.lastOfPrevious(m.Now), now)
		}
		m.lapse(b, now)
		b.Previous = 0
		if l.windowAt(l.lastOfPrevious(now)) == l.windowAt(m.Now) {
			b.Previous = b.Used
		}
		b.Used = 0
	}
}

// lapse discards the usage and the estimates of a window below a day that ends by the given time,
// unless a top-up or an earlier edit keeps them. A longer window with the same start does not get
// them back.
func (m *Model) lapse(b *Bucket, by time.Time) {
	l := m.Config.Limit(b.Limit)
	_, isAside := m.aside[asideID{b.BucketID, l.locationAt(m.Now)}]
	isKept := l.KeepsPrevious() || isAside || m.ToppedUp(b) > 0
	if !l.Carries() && l.ResetsBetween(m.Now, by) && !isKept {
		m.clearParts(b.BucketID)
		b.Used = 0
	}
}

// perWindow returns how much usage the end of a short window clears. With a capacity of 0, that is
// one token.
func (m *Model) perWindow(b *Bucket) int64 {
	return min(max(1, m.SizeOf(b).Capacity), 1_000_000) * Token
}

// MayMissErasure records that a node is disconnected from its running peers. If they erase a
// customer meanwhile, the node may bring back that customer's usage of a short window.
func (m *Model) MayMissErasure() {
	for _, b := range m.buckets {
		if m.Config.Limit(b.Limit).Carries() && b.mayReturn > 0 && m.WasErased(b) && m.Tolerates(MissedErasure) {
			b.Margin += b.mayReturn
		}
	}
}

// noteWrite records that tokens were taken from a bucket, or given back if negative.
func (m *Model) noteWrite(b *Bucket, tokens int64) {
	b.written, b.writtenAt = true, m.Now
	b.sinceWindow = max(0, b.sinceWindow+tokens*Token)
	if tokens > 0 {
		b.chargedAt, b.charged = m.Now, b.charged+tokens*Token
	}
}
