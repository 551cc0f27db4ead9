package snapshot

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// verifyTimeout is the longest wait for the listing of verifyPrimary.
const verifyTimeout = 5 * time.Second

// verifyPrimary is called before a snapshot that somebody relies on, and covers a primary store
// that checkStores leaves out, such as KV. It has each base written again that it cannot find
// there, even one that may only be too recent for the listing: without its base, a delta restores
// only a part.
func (m *Manager) verifyPrimary(ctx context.Context) {
	t, begin := m.targets[primary], time.Now()
	_, isChecked := t.store.(persist.KeyChecker)
	if isChecked || !m.isHealthy(primary) || len(m.onlyCopies(primary, begin.Add(time.Nanosecond))) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	listed, err := m.list(ctx, primary)
	if err == nil {
		m.findLost(primary, listed, begin)
	}
	there := m.ownVersions(listed)
	for i := range m.segments {
		s := &m.segments[i]
		isUnlisted := slices.ContainsFunc(s.copies[primary].parts, func(part int) bool { return there[[2]int{i, part}] == 0 })
		if !isUnlisted || s.copies[primary].empty {
			continue
		}
		s.rewrite[primary] = true
		if err == nil { // the snapshot has not succeeded until some store has the segment again
			s.copies[fallback].change = 0
		}
	}
}

// checkStores verifies that the stores still have what they acknowledged in earlier saves. Redis
// may have restarted empty, or files may have been deleted. Stores that are not a
// persist.KeyChecker are left to verifyPrimary and the next reconcile. It returns true if something
// must be written again. It returns an error if the check was not possible, in which case the
// snapshot must not count as saved.
func (m *Manager) checkStores(ctx context.Context, which []role, begin time.Time, asked bool) (lost bool, unsure error) {
	for _, r := range which {
		t := m.targets[r]
		if t == nil {
			continue
		}
		l, ok := t.store.(persist.KeyChecker)
		keys := m.onlyCopies(r, begin)
		if !ok || len(keys) == 0 {
			continue
		}
		now := time.Now()
		err := t.problem(now)
		if t.ready(now, asked) {
			var there []persist.Entry
			err = m.call(ctx, r, "list", func(ctx context.Context, _ persist.Store) (err error) {
				there, err = l.Look(ctx, keys)
				return err
			})
			if err == nil {
				lost = m.findLost(r, there, now) || lost
				continue
			}
		}
		if r != disk { // a failed check of the disk is harmless, because the shared stores also have everything
			return lost, fmt.Errorf("persist: some segments are stored only in %s, and cannot be verified there: %w", t.store.Name(), err)
		}
	}
	return lost, nil
}

// onlyCopies returns the keys of this process whose existence must be checked in store r. For the
// fallback store, these are the parts that the primary store does not have. It returns nil if all
// of them were written after the time begin, because such fresh writes need no check.
func (m *Manager) onlyCopies(r role, begin time.Time) (keys []string) {
	older := false
	for i := range m.segments {
		key := segment.Key{Prefix: m.cfg.Segments[i].Prefix, Segment: m.cfg.Segments[i].Name, Node: m.cfg.Node, Writer: m.cfg.Writer}
		for _, d := range m.segments[i].ownDeltas(r) {
			key.Part = d.part
			keys = append(keys, key.String())
			older = older || d.at.Before(begin)
		}
		c := &m.segments[i].copies[r]
		parts := c.parts
		if r == fallback {
			parts = slices.Collect(maps.Keys(c.inFallback))
		}
		if c.empty && r != fallback {
			continue // losing the value of an empty segment loses no data
		}
		for _, key.Part = range parts {
			keys = append(keys, key.String())
		}
		older = older || len(parts) > 0 && c.at.Before(begin)
	}
	if !older {
		return nil
	}
	return keys
}

// findLost reports whether a store's listing lacks values that this process has stored, and marks
// them to be rewritten in the next save. The parameter begin is when the listing started. Values
// written within the store's lag before that are ignored, because they may not be visible yet.
func (m *Manager) findLost(r role, listed []persist.Entry, begin time.Time) (lost bool) {
	there := m.ownVersions(listed)
	count, first := 0, ""
	for i := range m.segments {
		s := &m.segments[i]
		upTo := begin.Add(-m.targets[r].store.Lag())
		version := func(part int) uint64 { return there[[2]int{i, part}] }
		lostDeltas := s.forgetLostDeltas(r, upTo, version)
		if !s.forgetLost(r, upTo, version) && !lostDeltas {
			continue
		}
		count++
		if count == 1 {
			first = m.cfg.Segments[i].Name
		}
	}
	if count > 0 {
		m.log.Error("persist: a store has lost data that it had acknowledged; writing the data again", "store", m.targets[r].store.Name(),
			"segments", count, "first", first)
	}
	return count > 0
}

// ownVersions returns the versions of the listed values of this process, by segment and part.
func (m *Manager) ownVersions(listed []persist.Entry) map[[2]int]uint64 {
	there := map[[2]int]uint64{}
	for _, e := range listed {
		if i, k, err := m.parse(e.Key); err == nil && m.isOwn(k) {
			if e.Version == 0 { // the key exists, but the store does not report its version
				e.Version = math.MaxUint64
			}
			there[[2]int{i, k.Part}] = e.Version
		}
	}
	return there
}

// forgetLost discards the record of the copy in store r if the store no longer has all of it, and
// reports whether it did. The callback version returns the version of a part in the store, or 0. A
// copy stored after upTo is kept, because it may not be visible yet.
func (s *segmentState) forgetLost(r role, upTo time.Time, version func(part int) uint64) bool {
	if r == fallback {
		for part, sequence := range s.copies[fallback].inFallback {
			if version(part) < sequence {
				s.copies[fallback] = s.copies[primary]
				return true
			}
		}
		return false
	}
	c := &s.copies[r]
	if c.last == 0 || c.empty || c.at.After(upTo) || !slices.ContainsFunc(c.parts, func(part int) bool { return version(part) < c.first }) {
		return false
	}
	if len(c.parts) > 1 { // the listing may be wrong, so the parts that are left are not overwritten yet
		for _, part := range c.parts {
			s.block(part, time.Now())
		}
	}
	*c = storedCopy{}
	if r == primary {
		s.copies[fallback], s.earlier = storedCopy{}, [2]storedCopy{}
	}
	return true
}

// ownDeltas returns the deltas that store r must have under the segment's name.
func (s *segmentState) ownDeltas(r role) []*delta {
	if s.family == nil || s != &s.family.segments[0] {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.family.chains[r]), func(d *delta) bool { return d.isRetired() || d.lost })
}

// forgetLostDeltas is forgetLost for the deltas under the segment's name. The segments of a lost
// delta count as unsaved until they are written whole.
func (s *segmentState) forgetLostDeltas(r role, upTo time.Time, version func(part int) uint64) (lost bool) {
	for _, d := range s.ownDeltas(r) {
		if d.at.After(upTo) || version(d.part) >= d.sequence {
			continue
		}
		d.lost, lost = true, true
		s.family.each(d.segments, func(s *segmentState) {
			s.copies[r].change, s.rewrite[r] = 0, true
			if r == primary {
				s.copies[fallback].change = 0
			}
		})
	}
	return lost
}
