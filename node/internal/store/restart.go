package store

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// A restart with an edited file must give the same result as a reload followed by a restart. So a
// starting node compares the limits of its previous run with the active ones, and sets aside what a
// reload would have set aside or adapted. FinishStart, which knows the customers' plans, does the
// rest. Only the refill during the downtime differs; see RefillDowntime.

// previousRun returns the edit from the limits of the previous run to h. If they are equal, it
// returns the last edit of that run. It returns nil if that is unknown or the node has caught up.
func (s *Store) previousRun(h *holders) *edit {
	if s.CaughtUp() || s.cfg.Previous == nil {
		return nil
	}
	if known := s.restart.Load(); known != nil && known.next == h && (!known.isHearsay || known.old.Set == s.earlier.Load()) {
		return known
	}
	e := &edit{next: h}
	set, before := s.cfg.Previous()
	e.isHearsay = set == nil
	if e.isHearsay {
		if set = s.earlier.Load(); set == nil {
			return nil
		}
	} else if before != nil && before.Edition.Number < set.Edition.Number && set.Same(h.Set) {
		set, e.appliedAs = before, set.Edition.Number
	}
	old, err := s.Build(set)
	if err != nil {
		return nil
	}
	if steps := s.steps.Load(); steps != nil {
		limit.RestoreSteps(old, *steps)
	}
	e.old = holdersOf(old)
	s.restart.Store(e)
	return e
}

// Build returns the limits of a set with the series that they would use, without activating them.
func (s *Store) Build(set *crdt.Set) (*limit.InForce, error) {
	scratch := limit.Registry{Refill: s.cfg.Refill, Time: s.cfg.Time, Customers: s.cfg.Customers, SeriesOf: s.seriesOf}
	return scratch.Apply(set, new(limit.InForce))
}

// RestoreSteps is limit.RestoreSteps for the active limits, and for those of the previous run,
// whose short windows an edit may have removed.
func (s *Store) RestoreSteps(saved json.RawMessage) {
	s.steps.Store(&saved)
	limit.RestoreSteps(s.InForce(), saved)
}

// noteEarlier remembers the newest set from a store or a peer that is older than the active limits.
// A node with a new disk has no record of its previous run, and uses that set instead.
func (s *Store) noteEarlier(set *crdt.Set) {
	if known := s.earlier.Load(); set != nil && set.Edition.Number < s.InForce().Set.Edition.Number &&
		(known == nil || known.Edition.Number < set.Edition.Number) {
		s.earlier.Store(set)
	}
}

// follows reports whether a stored batch was saved before the edit, under its old limits. The
// parameter is the version of the limits that the batch records.
func (e *edit) follows(batch crdt.Edition) bool {
	savedAfter := e.appliedAs != 0 && batch.Number >= e.appliedAs
	savedUnderOthers := e.isHearsay && batch != e.old.Set.Edition
	return !savedAfter && !savedUnderOthers
}

// comesAfter reports whether this start makes the edit after a window of the former quota has
// ended, and keeps no usage of it; see reviewIfEnded.
func (e *edit) comesAfter(was *Limit, gen uint32) bool {
	isNew := e.appliedAs == 0 && !e.isHearsay
	return isNew && isQuota(was) && was.Previous() == nil && was.Holding(gen) == nil
}

// sortStored finds where a bucket belongs that was not set aside when it was saved. It returns the
// active limit that holds the bucket, or nil and a record for Store.applyFate. The last two
// parameters say when the bucket's batch was saved, and under which version of the limits.
func (s *Store) sortStored(h *holders, in *crdt.Entry, made time.Time, of crdt.Edition) (*Limit, record) {
	to, e := h.holding(in.Limit, in.Policy, in.Bucket.Gen), s.previousRun(h)
	if e != nil && !e.follows(of) {
		e = nil
	}
	if e != nil && (of != h.Set.Edition || to == nil) {
		// An unnormalized key is from the first release; Collection.load converts it.
		if was := e.old.holding(in.Limit, in.Policy, in.Bucket.Gen); was != nil && !isOutdated(was, keyOf(in)) {
			return s.sortEdited(e, was, e.recordOf(was, string(in.Key), &in.Bucket))
		}
	}
	var second uint32 // the second in which the bucket's window started, if that differs from the active window
	if to != nil && e != nil && of != h.Set.Edition {
		if was := e.old.Find(in.Limit); was != nil && was.HeldAt(in.Bucket.Gen, made) {
			start, _ := was.Interval().Around(to.Start().Truncate(time.Minute).Add(time.Minute-time.Second), time.UTC)
			switch {
			case start.Second() != to.Start().Second(): // the bucket is of another window of that minute, which has ended during the downtime
				to, second = nil, uint32(start.Second())
			case e.comesAfter(was, in.Bucket.Gen):
				to = nil
			}
		}
	}
	if to != nil {
		return to, record{}
	}
	hasEnded := func(h *holders) bool { return h.Find(in.Limit) != nil && h.Find(in.Limit).HeldAt(in.Bucket.Gen, made) }
	r := unpack(in)
	r.variant = max(r.variant, second)
	if hasEnded(h) || e != nil && hasEnded(e.old) {
		if r.note = s.update(r.seriesKey, nil).note; !s.isRecent(&r.note) {
			r.note = note{since: ended, until: ended, policy: in.Policy}
		}
	} else if s.CaughtUp() {
		s.describe(&r, nil, 0)
	}
	return nil, r
}

// sortEdited is sortStored for a bucket that the limits of the previous run held.
func (s *Store) sortEdited(e *edit, was *Limit, r record) (*Limit, record) {
	to := s.claimant(e.next, &r)
	switch {
	case to == nil:
	case continuesUnchanged(&r, was, to):
		return to, record{}
	case was.Steps() && was.Quota() != to.Quota():
		s.ahead.Store(aheadMark{to.Series, r.Mark}, true)
	}
	if e.appliedAs == 0 {
		r.stoppedAt = was.Reading() // the stored copy lacks the refill since its last change
	}
	return nil, r
}

// continuesUnchanged reports whether a bucket can be merged into its new limit unchanged, without
// being adapted or set aside. The last two parameters are the old and the new limit.
func continuesUnchanged(r *record, was, to *Limit) bool {
	if r.isQuota() {
		return keptUntil(was) <= keptUntil(to)
	}
	hasNothingToAdapt := r.Used() == 0 && !was.Steps()
	return to.Policy == was.Policy && (isLocks(to) || !to.Differs(was) || hasNothingToAdapt)
}

// isFromBeforeEdit reports whether a starting node must ignore a bucket from a peer with older
// limits. That is the case if the node was restarted with an edited config, in which no limit takes
// the bucket over.
func (s *Store) isFromBeforeEdit(in *crdt.Entry, gen uint32) bool {
	e := s.previousRun(s.active.Load())
	if e == nil {
		return false
	}
	was := e.old.holding(in.Limit, in.Policy, gen)
	return was != nil && s.claimant(e.next, new(e.recordOf(was, keyOf(in), nil))) == nil
}

// Begin records that the node has caught up: it has the data of its peers and stores, and knows the
// cluster's clocks. The caller must call FinishStart next. Begin reports whether so few buckets are
// set aside that FinishStart is quick.
func (s *Store) Begin() (quick bool) {
	s.previousRun(s.active.Load())
	s.reach.caughtUpAt.Store(s.cfg.Refill.Local.Load())
	s.caughtUp.Store(true)
	return s.aside[0].Load()+s.aside[1].Load() <= 10_000
}

// FinishStart decides again whether to drop, keep or revive each bucket that is set aside, now that
// the node knows all plans and resets.
func (s *Store) FinishStart() {
	s.editing.Lock()
	defer s.editing.Unlock()
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		for _, pos := range slices.Collect(maps.Keys(sh.notes)) {
			if sh.at(pos).is(setAside) {
				s.review(sh.row(pos))
			}
		}
		sh.mu.Unlock()
	}
}

// review drops, keeps or revives an inactive bucket in the table. If the time at which it was set
// aside is not recorded yet, it records that first.
func (s *Store) review(b row) {
	r := s.recordOf(b)
	if r.since == 0 {
		var was *Limit
		if e := s.restart.Load(); e != nil {
			was = e.old.holding(r.name, r.policy, r.first)
		}
		s.describe(&r, was, r.stoppedAt)
	}
	s.applyFate(s.active.Load(), b, r)
}
