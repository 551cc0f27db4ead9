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

// keyChecker is a store that can tell which of some keys it has, without listing all.
type keyChecker interface {
	// Look returns the entries of those keys that are there.
	Look(ctx context.Context, keys []string) ([]persist.Entry, error)
}

// checkStores checks that stores still have what they took in earlier rounds. Redis may have restarted empty, or somebody may have deleted files.
// Where the check is not cheap, the next reconcile makes it. lost: something has to be written again. unsure: the check was not possible, so the
// snapshot must not count as saved.
func (m *Manager) checkStores(ctx context.Context, which []role, begin time.Time, asked bool) (lost bool, unsure error) {
	for _, r := range which {
		t := m.targets[r]
		if t == nil {
			continue
		}
		l, ok := t.store.(keyChecker)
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
		if r != disk { // the shared stores have everything, too
			return lost, fmt.Errorf("persist: some segments are stored only in %s, and cannot be verified there: %w", t.store.Name(), err)
		}
	}
	return lost, nil
}

// onlyCopies returns the keys of this process that have to be checked in a store. In fallback these are the parts that primary does not have. If all of
// them were written since begin, there is nothing to check.
func (m *Manager) onlyCopies(r role, begin time.Time) (keys []string) {
	older := false
	for i := range m.segments {
		key := segment.Key{Prefix: m.cfg.Segments[i].Prefix, Segment: m.cfg.Segments[i].Name, Node: m.cfg.Node, Writer: m.cfg.Writer}
		c := &m.segments[i].copies[r]
		parts := c.parts
		if r == fallback {
			parts = slices.Collect(maps.Keys(c.inFallback))
		}
		if c.empty && r != fallback {
			continue // without it, the segment is empty as well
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

// findLost looks for values of this process that a store has lost. The next round writes them again. A listing that has begun at begin may not show what
// was written within the store's lag before.
func (m *Manager) findLost(r role, listed []persist.Entry, begin time.Time) (lost bool) {
	there := map[[2]int]uint64{} // versions by segment and part
	for _, e := range listed {
		if i, k, err := m.parse(e.Key); err == nil && m.isOwn(k) {
			if e.Version == 0 { // it is there, and the version is not known
				e.Version = math.MaxUint64
			}
			there[[2]int{i, k.Part}] = e.Version
		}
	}
	count, first := 0, ""
	for i := range m.segments {
		s := &m.segments[i]
		if !s.forgetLost(r, begin.Add(-m.targets[r].store.Lag()), func(part int) uint64 { return there[[2]int{i, part}] }) {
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

// forgetLost forgets a copy that a store does not have completely any more. version returns what the store has of a part. Copies that were stored after
// upTo may not be shown yet.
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
		s.copies[fallback] = storedCopy{}
	}
	return true
}
