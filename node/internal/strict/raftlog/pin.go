package raftlog

import (
	"maps"
	"math"
)

// After copying the leader's state, a follower needs the entries that were committed during the
// copy. If the leader freed them at its snapshots, a copy that takes longer than two snapshots
// would be repeated for as long as requests arrive. The leader therefore pins those entries in
// memory. Its file is truncated as usual.

// pinTicks is how long entries stay pinned after a follower has finished copying the state, so that
// it can fetch them.
const pinTicks = 100

// pin keeps the entries after an index in memory.
type pin struct {
	index uint64
	ends  int // the tick at which the pin expires
}

func (s *session) pinEntries(m message) {
	c, _ := s.store.view()
	if s.leads() && m.index >= c.start.index {
		s.pins[m.from.Node] = pin{index: m.index, ends: s.ticks + pinTicks}
	}
}

// expirePins removes the pins that have expired, are no longer useful, or hold too much memory.
func (s *session) expirePins() {
	c, _ := s.store.view()
	maps.DeleteFunc(s.pins, func(_ string, p pin) bool {
		if !s.leads() || s.ticks >= p.ends || p.index < c.start.index {
			return true
		}
		return p.index < c.base.index && sizeOf(c.between(p.index, c.base.index)...) > s.store.limits.full/2
	})
}

// lastUnpinned returns the index of the last entry that no copy needs.
func (s *session) lastUnpinned() uint64 {
	index := uint64(math.MaxUint64)
	for _, p := range s.pins {
		index = min(index, p.index)
	}
	return index
}
