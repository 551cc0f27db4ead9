package snapshot

import (
	"fmt"
	"time"

	"github.com/openclaw/edge/persist/segment"
)

// Retired describes a segment that is read but never written, because its items are now saved in
// other segments. Its values are taken over like any others once their writer is gone: they are
// joined, the successors are stored, and then they are deleted. That is no one-time migration, since
// a node that is rolled back writes such values again.
//
// Of a retired segment, the State is only asked to Join values.
type Retired struct {
	// Successors are the numbers of the segments that can take its items. In shared stores, the
	// owner of the first one takes over the values, and stores a copy of the others for that purpose.
	Successors []int
	// RedundantAfter is the sequence number above which a payload is ignored, because its writer
	// has also saved the items in the successors, as of another moment. 0 means that none is.
	RedundantAfter uint64
}

// checkRetired validates the successors, and lists the segments that are not retired.
func (m *Manager) checkRetired() error {
	specs := m.cfg.Segments
	for i, spec := range specs {
		if spec.Retired == nil {
			m.written = append(m.written, i)
			continue
		}
		if len(spec.Retired.Successors) == 0 {
			return fmt.Errorf("persist: retired segment %s has no successor", spec.Name)
		}
		for _, next := range spec.Retired.Successors {
			if next < 0 || next >= len(specs) || specs[next].Retired != nil {
				return fmt.Errorf("persist: retired segment %s has the invalid successor %d", spec.Name, next)
			}
		}
	}
	return nil
}

// isRedundant reports whether the payload of a value must be ignored. r may be nil.
func (r *Retired) isRedundant(s *segment.Segment) bool {
	return r != nil && r.RedundantAfter != 0 && s.Sequence > r.RedundantAfter
}

// ownedWith returns the segment whose owner is responsible for segment i: i itself, unless it is
// retired.
func (m *Manager) ownedWith(i int) int {
	if retired := m.cfg.Segments[i].Retired; retired != nil {
		return retired.Successors[0]
	}
	return i
}

// successors returns the segments that this node has to store before it may delete a foreign value
// of segment i from store r.
func (m *Manager) successors(r role, i int, f *foreignKey) []int {
	retired := m.cfg.Segments[i].Retired
	switch {
	case retired == nil:
		return []int{i}
	case m.isLocal(r): // until a whole snapshot allows a checkpoint, a restart expects all LocalValues of the earlier run
		return m.written
	case !f.hasItems: // no reason to copy the segments of other owners
		return retired.Successors[:1]
	}
	return retired.Successors
}

// takenOverSince returns since when this node has stored everything that a foreign value of segment
// i in store r has added to the State. The caller holds stateMu.
func (m *Manager) takenOverSince(r role, i int, f *foreignKey) (since time.Time, ok bool) {
	for _, next := range m.successors(r, i, f) {
		at, ok := m.segments[next].containsSince(f, r)
		if !ok {
			return since, false
		}
		if at.After(since) {
			since = at
		}
	}
	return since, true
}
