package history

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/settings/counter"
)

// A settlement has to find the bucket that holds its reservation's estimate, even if the limit was
// edited in between. A reservation records that bucket's kind and window (see package counter), but
// only the minute in which the window started, and reservations of older releases record only when
// they were made. This file derives the missing information from the times at which limits were edited.

// layout is the stored form of the settings that determine which buckets a limit counts in: its
// kind, partition policy and window.
type layout struct {
	InFlight bool          `json:"in_flight,omitempty"`
	Policy   crdt.Policy   `json:"on_partition,omitempty"` // of a token bucket, including a sliding window or one shorter than a minute
	Window   crdt.Window   `json:"window,omitempty"`       // of a quota
	Length   time.Duration `json:"length_ns,omitempty"`    // of a crdt.Custom window
	Zone     string        `json:"time_zone,omitempty"`
}

func layoutOf(d *crdt.Definition) layout {
	switch id := counter.Of(d, time.Time{}); {
	case id.Kind == counter.Concurrency:
		return layout{InFlight: true}
	case id.Kind == counter.TokenBucket:
		return layout{Policy: id.Clock}
	case d.Window == crdt.Custom:
		return layout{Window: d.Window, Length: d.Interval().Length()}
	}
	return layout{Window: d.Window, Zone: d.Zone}
}

// edit is the layout that a limit had before it was changed or removed.
type edit struct {
	Limit string `json:"limit"`
	layout
	At int64 `json:"at_ms"` // Unix milliseconds; always later than the edits of earlier config changes
}

// noteEdits records the old layout of each limit that the current set has removed, or has given
// another layout. Caller holds mu.
func (h *History) noteEdits(before *crdt.Set) {
	at := max(h.now().UnixMilli(), h.editedAt.Load()+1)
	for i := range before.Limits {
		old := &before.Limits[i]
		if d := h.current.Find(old.Name); !old.PlanEntry && (d == nil || layoutOf(d) != layoutOf(old)) {
			h.edits = append(h.edits, edit{old.Name, layoutOf(old), at})
			h.editedAt.Store(at)
		}
	}
	h.edits = slices.Delete(h.edits, 0, max(0, len(h.edits)-maxRetired))
}

// EditedAt returns when a limit's kind, window or refill clock last changed, in Unix milliseconds,
// or 0. Once Begin has been called, IsSetAside returns false for any later time.
func (h *History) EditedAt() int64 { return h.editedAt.Load() }

// IsSetAside reports whether a limit now counts in other buckets than it did at a time in Unix
// milliseconds. For a quota, the parameter start is the start of the window to compare with, which
// is its present or its previous one. An edit in the same millisecond as the given time counts as
// having come after it.
func (h *History) IsSetAside(limit string, at int64, start time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	was, changed := h.layoutAt(limit, at)
	if !changed {
		return false
	}
	d := h.current.Find(limit)
	if d == nil {
		return true
	}
	if now := layoutOf(d); was == now || was.Window == crdt.NoWindow || now.Window == crdt.NoWindow {
		return was != now
	}
	return h.windowOf(was, at) != crdt.Generation(start) // like a bucket, this compares only the minute of the start
}

// WindowAt returns the number (see crdt.Generation) that identifies the window in which a limit
// counted at a time in Unix milliseconds, or 0 if it was not a quota.
func (h *History) WindowAt(limit string, at int64) uint32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.windowOf(h.inForceAt(limit, at), at)
}

// inForceAt returns the layout that a limit had at a time. Caller holds mu.
func (h *History) inForceAt(limit string, at int64) layout {
	was, changed := h.layoutAt(limit, at)
	if !changed && h.current != nil {
		if d := h.current.Find(limit); d != nil {
			was = layoutOf(d)
		}
	}
	return was
}

// TookOver compares two windows of a limit: the one in which it counted at a time in Unix
// milliseconds, and the one that begins at start. The result sibling is true if they began in the
// same minute, and are not one bucket: they began in different seconds, or the usage of the first
// has lapsed. The result merged is true if they do share their usage, because an edit switched from
// one to the other while both windows were open.
func (h *History) TookOver(limit string, at int64, start time.Time) (merged, sibling bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	was, _ := h.layoutAt(limit, at)
	began, end := h.around(was, at)
	if began.IsZero() || began.Unix()/60 != start.Unix()/60 {
		return false, false
	}
	if began.Equal(start) {
		return false, h.hasLapsed(limit, began, end)
	}
	var hadOwn, hadOther bool
	for _, e := range h.edits {
		if e.Limit != limit || e.At < max(began.UnixMilli(), start.UnixMilli()) || e.At >= end.UnixMilli() {
			continue
		}
		for _, l := range [...]layout{e.layout, h.inForceAt(limit, e.At+1)} {
			from, _ := h.around(l, e.At)
			hadOwn, hadOther = hadOwn || from.Equal(began), hadOther || from.Equal(start)
		}
	}
	return hadOwn && hadOther, true
}

// hasLapsed reports whether a window's usage has been discarded. That of a day or longer outlasts
// its window. Caller holds mu.
func (h *History) hasLapsed(limit string, began, end time.Time) bool {
	const shortestDay = 23 * time.Hour
	until, _ := h.keptUntil(limit, began, end)
	return until.Sub(began) < shortestDay && !h.now().Before(until)
}

// KeptUntil returns until when the usage of a limit's window can count. That is the window's end,
// unless an edit before then has switched from or to a longer window that began in the same minute.
// In that case, editedAt is the time of that edit.
func (h *History) KeptUntil(limit string, began, end time.Time) (until, editedAt time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.keptUntil(limit, began, end)
}

func (h *History) keptUntil(limit string, began, end time.Time) (until, editedAt time.Time) {
	until = end
	for _, e := range h.edits {
		if e.Limit != limit || e.At < began.UnixMilli() || e.At >= until.UnixMilli() {
			continue
		}
		for _, l := range [...]layout{e.layout, h.inForceAt(limit, e.At+1)} {
			if from, to := h.around(l, e.At); from.Unix()/60 == began.Unix()/60 && to.After(until) {
				until, editedAt = to, time.UnixMilli(e.At)
			}
		}
	}
	return until, editedAt
}

// windowOf is WindowAt for a layout. Caller holds mu.
func (h *History) windowOf(l layout, at int64) uint32 {
	if began, _ := h.around(l, at); !began.IsZero() {
		return crdt.Generation(began)
	}
	return 0
}

// around returns the window of a layout at a time, or zero times if it is not a quota's or its time
// zone is unknown. Caller holds mu.
func (h *History) around(l layout, at int64) (start, end time.Time) {
	window, zone := crdt.Interval{Window: l.Window}, h.zone(l.Zone)
	if l.Window == crdt.Custom {
		window = crdt.IntervalOf(l.Length)
	}
	if l.Window == crdt.NoWindow || zone == nil {
		return start, end
	}
	return window.Around(time.UnixMilli(at), zone)
}

// layoutAt returns the layout that a limit had at a time, if it may have changed since. Caller
// holds mu.
func (h *History) layoutAt(limit string, at int64) (was layout, changed bool) {
	for _, e := range h.edits {
		if e.Limit == limit && e.At >= at {
			return e.layout, true
		}
	}
	if !h.begun && h.recorded != nil {
		if old := h.recorded.Find(limit); old != nil {
			return layoutOf(old), true
		}
	}
	return was, false
}

// zone returns a time zone, or nil if it is unknown. It loads each one once. Caller holds mu.
func (h *History) zone(name string) *time.Location {
	zone, loaded := h.zones[name]
	if !loaded {
		zone, _ = time.LoadLocation(name)
		if h.zones == nil {
			h.zones = map[string]*time.Location{}
		}
		h.zones[name] = zone
	}
	return zone
}
