package store

import (
	"maps"
	"time"

	"github.com/openclaw/edge/crdt"
)

// minDowntime is the smallest step of a clock that counts as a downtime. It is longer than a tick.
const minDowntime = crdt.Instant(250 * time.Millisecond)

// RefillDowntime gives token buckets the refill for a downtime at their former rate, if the node
// was restarted with another one. The downtime is a jump of a limit's clock since the previous
// call. So the node's tick calls it before and after each step that may add the downtime to the clocks.
func (s *Store) RefillDowntime() {
	h := s.active.Load()
	s.previousRun(h)
	e := s.restart.Load()
	if e == nil || e.appliedAs != 0 || e.next.Set.Edition != h.Set.Edition {
		return
	}
	before, jumped := s.resumedAt, map[uint32]bool{}
	s.resumedAt = map[uint32]crdt.Instant{}
	for id, l := range h.bySeries {
		was := e.old.bySeries[id]
		if keepsBuckets(was, l) && resizes(was, l) && refillsByRate(was) && refillsByRate(l) {
			s.resumedAt[id] = l.Reading()
		}
	}
	for id, from := range before {
		if s.resumedAt[id]-from >= minDowntime {
			jumped[id] = true
		}
	}
	if len(jumped) == 0 {
		return
	}
	if !s.CaughtUp() {
		s.upAt = maps.Clone(s.resumedAt)
		maps.DeleteFunc(s.upAt, func(id uint32, _ crdt.Instant) bool { return !jumped[id] })
	}
	s.walk(false, func(b row) {
		if !jumped[b.series] || b.is(setAside) {
			return
		}
		l := s.resolve(b, h.bySeries[b.series])
		if s.CaughtUp() { // the new rate has applied while the clock waited for the other members
			b.Advance(&l.Definition, before[b.series])
		}
		b.Advance(&e.old.bySeries[b.series].For(b.key()).Definition, s.resumedAt[b.series])
		b.touch(dirtyBucket)
	})
}

// refillAdapted is RefillDowntime for b, the copy of a stored bucket that FinishStart has adapted
// to the limit to. A merge keeps the larger of two refills, so without this, the usage that a lower
// capacity forgives would replace the refill of the downtime.
func (s *Store) refillAdapted(b *crdt.Bucket, r *record, to *Limit) {
	if at, ok := s.upAt[to.Series]; ok && r.stoppedAt != 0 && r.was != nil {
		b.Advance(&r.was.For(r.key).Definition, at)
	}
}

func refillsByRate(l *Limit) bool { return l.RefillRate() != crdt.Rate{} && l.Sliding == 0 }
