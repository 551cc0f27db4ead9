package store

import (
	"maps"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

// edit is a change from one set of limits to another.
type edit struct {
	old, next *holders
	isHearsay bool // see noteEarlier

	// An earlier run has applied the edit with this version, and may have crashed before its next snapshot. 0: this run applies it.
	appliedAs uint64
}

// recordOf returns a bucket of the old limits without a note. Lockouts follow the usage: if that continues, they get its new meaning.
func (e *edit) recordOf(was *Limit, key string, b *crdt.Bucket) record {
	owner, next := e.old.owners[was.Name], e.next.owners[was.Name]
	if owner != nil && next != nil && owner.Window != crdt.NoWindow && next.Window != crdt.NoWindow && owner.First == next.First {
		owner = next
	}
	return record{keyOfLimit(was, owner), key, b, note{policy: was.Policy}}
}

// keepsBuckets reports whether an edit leaves all buckets of a series as they are, apart from their capacity and rate. Either limit may be nil.
func keepsBuckets(was, l *Limit) bool {
	return was != nil && l != nil && was.Quota() == l.Quota() && was.Strict == l.Strict && was.Sized() == l.Sized() && slices.Equal(was.Places, l.Places)
}

// Activate replaces the limits. With adapt, token buckets are brought to their new capacity and rate.
//
// Takes go on meanwhile. So one walk gives the new limits all their buckets before they are used, and another sets aside what the old
// ones have left, with the takes in between.
func (s *Store) Activate(next *limit.InForce, adapt bool) {
	s.editing.Lock()
	defer s.editing.Unlock()
	e := &edit{old: s.active.Load(), next: holdersOf(next)}
	both := &holders{e.old.InForce, maps.Clone(e.next.bySeries), e.old.owners, e.old.keyNames, e.old}
	maps.Copy(both.bySeries, e.old.bySeries)
	changed, adapted := map[uint32]bool{}, map[uint32]bool{}
	for id := range both.bySeries {
		was, l := e.old.bySeries[id], e.next.bySeries[id]
		if !keepsBuckets(was, l) || keptUntil(was) != keptUntil(l) {
			changed[id] = true
		}
		if adapt && was != nil && l != nil && !isLocks(l) && l.Differs(was) { // a running lockout keeps its length
			adapted[id] = true
		}
	}
	if len(changed) > 0 { // so that it does not depend on the sweep whether a bucket of an ended window comes back
		s.walk(false, func(b row) {
			if b.aside || s.holder(b) != nil {
				return
			}
			if in := s.catalog.get(b.series); changed[b.series] || e.next.holding(in.name, in.clock, in.first) != nil {
				s.review(b)
			}
		})
	}
	s.active.Store(both)
	if len(changed)+len(adapted) > 0 {
		s.walk(len(changed) == 0, func(b row) {
			if was := e.old.bySeries[b.series]; adapted[b.series] && !b.aside {
				e.next.bySeries[b.series].For(b.key()).Adopt(&b.Bucket, s.resolve(b, was))
				s.resave(b) // loading does not repeat this. Peers do it themselves
			}
			if changed[b.series] || b.aside {
				s.prepareEdit(e, b)
			}
		})
	}
	for id := range changed {
		s.noteEdit(e, id)
	}
	s.publish(e.next)
	s.collectRepeated(e.old.InForce)
	if len(changed) > 0 {
		s.walk(false, func(b row) {
			if b.aside { // it may have arrived since the last walk
				s.prepareEdit(e, b)
			} else if changed[b.series] {
				s.finishEdit(e, b)
			}
		})
	}
}

// prepareEdit gives a bucket to the new limit that claims it.
func (s *Store) prepareEdit(e *edit, b row) {
	was := e.old.bySeries[b.series]
	switch {
	case was != nil && !b.aside:
		s.prepare(b, s.resolve(b, was)) // an erasure is noted by the old clock, as the limit may become strict
		r := e.recordOf(was, b.key(), &b.Bucket)
		if to := s.claimant(e.next, &r); to != nil && to.Series != b.series && !was.Stale(&b.Bucket) {
			s.describe(&r, was, was.Reading())
			s.revive(e.next, b.shard, to, r)
		}
	case b.aside:
		if r := s.recordOf(b); e.next.bySeries[b.series] != nil || s.claimant(e.next, &r) != nil {
			s.place(e.next, b, r)
		}
	}
}

// noteEdit writes the note of a series that an edit deactivates or shortens, and removes that of one that is fully back.
func (s *Store) noteEdit(e *edit, id uint32) {
	was, l := e.old.bySeries[id], e.next.bySeries[id]
	s.update(s.catalog.get(id).seriesKey, func(in *series) {
		if was != nil && (l == nil || keptUntil(was) > keptUntil(l)) {
			in.note = (note{since: s.now().UnixMilli(), until: in.note.until, keyNames: hashOfKeyNames(was.Keys...), policy: was.Policy, was: was})
			if in.first != 0 {
				in.note.until = max(in.note.until, keptUntil(was))
			}
		}
		if l != nil && (in.first == 0 || keptUntil(l) >= in.note.until) {
			in.note = note{}
		}
	})
	if was != nil && l != nil && was.Steps() && was.Reading() > l.Reading() {
		s.ahead.Store(aheadMark{id, was.Reading()}, true)
	}
}

// finishEdit sets a bucket aside, unless it still counts in its series.
func (s *Store) finishEdit(e *edit, b row) {
	switch was, l := e.old.bySeries[b.series], e.next.bySeries[b.series]; {
	case l == nil || was != nil && isOutdated(l, b.key()):
		r := e.recordOf(was, b.key(), &b.Bucket)
		r.until = s.catalog.get(b.series).note.until
		s.describe(&r, was, was.Reading())
		s.place(e.next, b, r)
		if b.aside && b.IsQuota() { // a parked bucket gets the place that it has left
			b.touch(dirtyBucket) // a node that has started with the new limits has ignored it
		}
	case s.isErased(l.Erasure(b.key()), l, &b.Bucket): // its key may have other names now
		s.erase(b)
	default:
		s.prepare(b, l)
		b.touch(dirtyBucket) // peers have ignored it if it was inactive
	}
}

type aheadMark struct {
	series uint32
	mark   crdt.Instant
}

// rewind lowers a mark that a former short window has left. The clock of such a window is ahead, so the bucket would not refill until the limit's
// present clock had caught up. Marks merge by their maximum, so this applies to every copy that is sent, saved or merged.
// Likewise, a mark between two steps of a short window is from an earlier definition, and would let that window end only in part.
func (s *Store) rewind(l *Limit, b *crdt.Bucket) {
	if r := l.Reading(); b.Mark > r && l.Window == crdt.NoWindow {
		if _, isAhead := s.ahead.Load(aheadMark{l.Series, b.Mark}); isAhead || l.Steps() && b.Mark%crdt.Instant(l.Quota().Length()) != 0 {
			b.Mark, b.Touched = r, min(b.Touched, r)
		}
	}
}

// Roll activates limits that differ only in their windows.
func (s *Store) Roll(next *limit.InForce) {
	defer s.collectRepeated(s.InForce())
	s.publish(holdersOf(next))
}
