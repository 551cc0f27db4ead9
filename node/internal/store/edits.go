package store

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// edit is a change from one set of limits to another.
type edit struct {
	old, next *holders
	isHearsay bool // old is not from this node's disk, but from a store or a peer; see noteEarlier

	// appliedAs is the version number of the new limits if an earlier run of the node has already
	// applied this edit, and otherwise 0. That run may have crashed before its next snapshot, so
	// stored buckets can still be from before the edit.
	appliedAs uint64
}

// recordOf returns the record for a bucket that the edit may set aside. The parameter was is the
// bucket's limit before the edit. If a quota's usage continues under the new limits, its lockouts
// are assigned to the new definition, so that they continue too.
func (e *edit) recordOf(was *Limit, key string, b *crdt.Bucket) record {
	owner, next := e.old.owners[was.Name], e.next.owners[was.Name]
	if isQuota(owner) && isQuota(next) && owner.First == next.First {
		owner = next
	}
	return record{seriesKeyOf(was, owner), key, b, note{policy: was.Policy, was: was}}
}

// isQuota reports whether l is a quota. It returns false for nil.
func isQuota(l *Limit) bool { return l != nil && l.Window != crdt.NoWindow }

// keepsBuckets reports whether an edit leaves all buckets of a series as they are, apart from their
// capacity and rate. Either limit may be nil.
func keepsBuckets(was, l *Limit) bool {
	if was == nil || l == nil {
		return false
	}
	sameKeys := was.Sized() == l.Sized() && slices.Equal(was.Places, l.Places) && slices.Equal(was.Keys, l.Keys)
	return sameKeys && was.Quota() == l.Quota() && was.Strict == l.Strict
}

// resizes reports whether an edit changes the capacity or rate of a series' token buckets. A
// running lockout keeps its length. Either limit may be nil.
func resizes(was, l *Limit) bool { return was != nil && l != nil && !isLocks(l) && l.Differs(was) }

// Activate replaces the limits. If adapt is true, token buckets are also adapted to their new
// capacity and rate.
//
// Takes continue meanwhile, so Activate walks the table up to three times:
//
//  1. Under the old limits, it drops or annotates the buckets of ended windows that the edit could
//     otherwise bring back by accident.
//  2. With the old and the new series both active, it gives the new limits all their buckets,
//     before any take uses them.
//  3. Under the new limits, it sets aside what the old ones have left, including the takes since
//     the second walk.
func (s *Store) Activate(next *limit.InForce, adapt bool) {
	s.editing.Lock()
	defer s.editing.Unlock()
	e := &edit{old: s.active.Load(), next: holdersOf(next)}
	both := &holders{e.old.InForce, maps.Clone(e.next.bySeries), e.old.owners, e.old.keyNames, e.old.byLocksName, e.old}
	maps.Copy(both.bySeries, e.old.bySeries)
	changed, resized := map[uint32]bool{}, map[uint32]bool{} // sets of series
	for id := range both.bySeries {
		was, l := e.old.bySeries[id], e.next.bySeries[id]
		if !keepsBuckets(was, l) || keptUntil(was) != keptUntil(l) {
			changed[id] = true
		}
		if adapt && resizes(was, l) {
			resized[id] = true
		}
	}
	if len(changed) > 0 {
		s.walk(false, func(b row) { s.reviewIfEnded(e, b, changed[b.series]) })
	}

	s.active.Store(both)
	if len(changed)+len(resized) > 0 {
		s.walk(len(changed) == 0, func(b row) {
			if resized[b.series] && !b.is(setAside) {
				s.resize(e, b)
			}
			if changed[b.series] || b.is(setAside) {
				s.prepareEdit(e, b)
			}
		})
	}
	for id := range changed {
		s.noteEdit(e, id)
	}

	s.publish(e.next)
	s.forgetNewer()
	s.collectRepeated(e.old.InForce)
	if len(changed) > 0 {
		s.walk(false, func(b row) {
			if b.is(setAside) { // a peer or a snapshot may have delivered this inactive bucket since the second walk
				s.prepareEdit(e, b)
			} else if changed[b.series] {
				s.finishEdit(e, b)
			}
		})
	}
	if s.CaughtUp() { // a restore can adapt stored buckets only to the last edit, and chains of deltas may outlast several
		s.resaveSegments(math.MaxUint64)
	}
}

// reviewIfEnded drops or sets aside a bucket whose window has ended, if the edit affects that
// window. Sweep would do the same later, but then its timing would decide whether the edit brings
// the usage back.
func (s *Store) reviewIfEnded(e *edit, b row, seriesChanges bool) {
	if b.is(setAside) || s.holder(b) != nil {
		return
	}
	in := s.catalog.get(b.series)
	if seriesChanges || e.next.holding(in.name, in.clock, in.first) != nil {
		s.review(b)
	}
}

// resize adapts a token bucket to the capacity and rate of the new limits.
func (s *Store) resize(e *edit, b row) {
	was := s.resolve(b, e.old.bySeries[b.series])
	e.next.bySeries[b.series].For(b.key()).Adopt(&b.Bucket, was)
	s.resave(b) // save the result, because loading a snapshot does not adapt buckets. Peers adapt their own copies
}

// prepareEdit merges a bucket into the series of the new limit that claims it, if there is one.
func (s *Store) prepareEdit(e *edit, b row) {
	was := e.old.bySeries[b.series]
	switch {
	case was != nil && !b.is(setAside):
		s.prepare(b, s.resolve(b, was)) // record any erasure in terms of the old limit's clock, because a limit that becomes strict changes clocks
		if l := e.next.bySeries[b.series]; changesOwners(namingOf(was), l, b.key()) {
			handOver(e.next, &b.Bucket, b.key(), namingOf(was), l, b.shard.newer[b.pos])
		}
		r := e.recordOf(was, b.key(), &b.Bucket)
		if to := s.claimant(e.next, &r); to != nil && to.Series != b.series && !was.Stale(&b.Bucket) {
			s.describe(&r, was, was.Reading())
			s.revive(e.next, b.shard, to, r)
		}
	case b.is(setAside):
		if r := s.recordOf(b); e.next.bySeries[b.series] != nil || s.claimant(e.next, &r) != nil {
			s.applyFate(e.next, b, r)
		}
	}
}

// noteEdit records for how long the buckets of a series must be kept in case the edit is reverted.
// The series gets such a note if the edit deactivates it, or gives it to a shorter window. It loses
// the note once an active limit keeps its buckets for at least as long as the note would.
func (s *Store) noteEdit(e *edit, id uint32) {
	was, l := e.old.bySeries[id], e.next.bySeries[id]
	isUpcoming := isQuota(was) && !was.IsPresent() && s.now().Before(was.Start()) // a revert needs nothing from a window that has not begun
	s.update(s.catalog.get(id).seriesKey, func(in *series) {
		if was != nil && !isUpcoming && (l == nil || keptUntil(was) > keptUntil(l)) {
			in.note = note{since: s.now().UnixMilli(), until: in.note.until, keyNames: hashOfKeyNames(was.Keys...), policy: was.Policy, was: was}
			if in.isQuota() {
				in.note.until = max(in.note.until, keptUntil(was))
			}
		}
		if l != nil && (!in.isQuota() || keptUntil(l) >= in.note.until) {
			in.note = note{}
		}
		if l != nil && in.note.since != 0 {
			in.note.rename(l)
		}
	})
	if was != nil && l != nil && was.Steps() && was.Reading() > l.Reading() {
		s.ahead.Store(aheadMark{id, was.Reading()}, true)
	}
}

// KeepShortenedWindows keeps the usage of each quota's present window for as long as the history of
// edits says; see history.History.KeptUntil. Refunds rely on that history, so this must not depend
// on whether the longer window had any buckets.
func (s *Store) KeepShortenedWindows(history func(limit string, began, end time.Time) (until, editedAt time.Time)) {
	for _, l := range s.InForce().All {
		if !isQuota(l) {
			continue
		}
		if until, editedAt := history(l.Name, l.Start(), l.End()); until.UnixMilli() > keptUntil(l) {
			n := note{since: editedAt.UnixMilli(), until: until.UnixMilli(), keyNames: hashOfKeyNames(l.Keys...), policy: l.Policy, was: l}
			s.noteSeries(seriesKeyOf(l, nil), n)
		}
	}
}

// finishEdit sets a bucket aside, unless it still counts in its series.
func (s *Store) finishEdit(e *edit, b row) {
	switch was, l := e.old.bySeries[b.series], e.next.bySeries[b.series]; {
	case l == nil || was != nil && isOutdated(l, b.key()):
		r := e.recordOf(was, b.key(), &b.Bucket)
		r.until = s.catalog.get(b.series).note.until
		s.describe(&r, was, was.Reading())
		s.applyFate(e.next, b, r)
		// b is still valid even if Store.applyFate has moved the bucket to another inactive series,
		// because that reuses the row. Send the bucket again, because a peer that started with the
		// new limits has ignored it so far.
		if b.is(setAside) && b.IsQuota() {
			b.touch(dirtyBucket)
		}
	case s.isErased(l.Erasure(b.key()), l, &b.Bucket): // for example, the customer was erased under a new key name before this edit arrived
		s.erase(b)
	default:
		s.prepare(b, l)
		b.touch(dirtyBucket) // peers ignored the bucket while its series was inactive
	}
}

// aheadMark identifies a value of Bucket.Mark in a series whose limit used to have a window shorter
// than a minute. The clock of such a window runs ahead of the refill clock, so the value is too
// high for the new limit; see rewind.
type aheadMark struct {
	series uint32
	mark   crdt.Instant
}

// rewind lowers a bucket's Mark, the clock value up to which it was refilled, if that is left over
// from a window shorter than a minute. The clock of such a window runs ahead, so the bucket would
// not refill until the limit's present clock had caught up. A merge keeps the higher Mark, so every
// copy that is sent, saved or merged has to be rewound.
func (s *Store) rewind(l *Limit, b *crdt.Bucket) {
	r := l.Reading()
	if b.Mark <= r || l.Window != crdt.NoWindow {
		return
	}
	_, isAhead := s.ahead.Load(aheadMark{l.Series, b.Mark})
	// A window shorter than a minute only sets Mark to multiples of its length. Any other value is
	// from an earlier definition of the limit, and would shorten the next refill.
	isBetweenSteps := l.Steps() && b.Mark%crdt.Instant(l.Quota().Length()) != 0
	if isAhead || isBetweenSteps {
		b.Mark, b.Touched = r, min(b.Touched, r)
	}
}

// Roll activates the same limits again, after a quota has moved on to its next window.
func (s *Store) Roll(next *limit.InForce) {
	defer s.collectRepeated(s.InForce())
	s.publish(holdersOf(next))
}
