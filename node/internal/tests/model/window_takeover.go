package model

import (
	"slices"
	"time"
)

// Windows are identified by the second in which they start. After an edit, a window still takes
// over the usage of another window that started in the same minute, in two cases: it had already
// begun when that usage was set aside, or the key has a top-up. Top-ups identify their window only
// by the minute.

// byMinute returns p with the start of its window rounded down to the minute.
func (p location) byMinute() location {
	p.window -= p.window % 60
	return p
}

// replacedWindow is the window that a quota was in when it was edited.
type replacedWindow struct {
	limit          string
	location       location
	ends, editedAt time.Time
	keepsPrevious  bool
}

// keepForRevert sets a copy of a bucket aside if its window continues a longer one. A revert brings
// back the usage of all keys, including those that were first used after the edit.
func (m *Model) keepForRevert(b *Bucket) {
	l := m.Config.Limit(b.Limit)
	id := asideID{b.BucketID, l.locationAt(m.Now)}
	for _, w := range m.replaced {
		continues := w.limit == l.Name && l.locationAt(w.editedAt) == id.location && w.location.byMinute() == id.location.byMinute()
		if continues && w.ends.After(latest(l.windowEnd(m.Now), m.aside[id].ends)) {
			m.aside[id] = aside{
				Bucket: *b, limit: *l, size: m.SizeOf(b), since: m.Now,
				ends: w.ends, editedAt: w.editedAt, expires: w.editedAt.Add(keptAsideFor), keepsPrevious: w.keepsPrevious,
			}
		}
	}
}

// takeOver moves usage that is set aside, with its estimates, into the present windows that take it
// over.
func (m *Model) takeOver() {
	for id, a := range m.aside {
		l := m.Config.Limit(id.Limit)
		if l == nil || !m.takesOver(*l, id, a) {
			continue
		}
		keys, reachable := l.keysFor(id.Key, a.Keys)
		if !reachable {
			continue
		}
		m.reach(WindowTakenOver, a.Used > 0)
		m.receive(*l, a, keys).Used += a.Used
		to := l.locationAt(m.Now)
		delete(m.aside, id)
		if l.endsBefore(to, a, m.Now) {
			m.aside[asideID{id.BucketID, to}] = a
		}
		m.moveParts(id, to)
	}
}

func (m *Model) takesOver(l Limit, id asideID, a aside) bool {
	to := l.locationAt(m.Now)
	if to == id.location || to.byMinute() != id.location.byMinute() || m.Now.Before(a.editedAt) {
		return false
	}
	return m.granted(id.BucketID, to) > 0 || m.Now.Before(a.ends) && !a.editedAt.Before(time.Unix(to.window, 0))
}

// moveParts updates the open reservations whose estimates were in some set-aside usage, after
// another window has taken over that usage.
func (m *Model) moveParts(from asideID, to location) {
	move := func(p *Part) {
		if (asideID{p.Bucket, p.counted}) == from {
			p.counted = to
		}
	}
	for i, res := range m.Reservations {
		m.Reservations[i].Parts = slices.Clone(res.Parts)
		for j := range res.Parts {
			move(&m.Reservations[i].Parts[j])
		}
	}
	m.deferred, m.due = slices.Clone(m.deferred), slices.Clone(m.due)
	for _, all := range [][]deferred{m.deferred, m.due} {
		for i := range all {
			move(&all[i].Part)
		}
	}
}
