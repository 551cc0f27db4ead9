package store

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/counter"
	"github.com/openclaw/edge/node/internal/dropped"
)

// A bucket that no active limit holds is set aside: it stays in the table and in the stores, so that a revert finds it again. Every such bucket goes
// through Store.place, whether it comes from an edit, a sweep, a store or a peer. Callers of the unexported functions in this file hold the lock
// of the key's shard.

const (
	asideFor = 30 * 24 * time.Hour // how long a bucket is kept after the edit that set it aside
	maxAside = 1 << 20             // how many buckets of quotas are kept aside, and how many others. Keys with a top-up are kept beyond it
)

// recordOf returns an inactive bucket with its own note, or with the note of its series if it has none.
func (s *Store) recordOf(b row) record {
	in := s.catalog.get(b.series)
	r := record{in.seriesKey, b.key(), &b.Bucket, note{since: ended, until: ended}}
	if b.aside {
		r.note = b.shard.notes[b.place]
	}
	if r.since == ended && s.isRecent(&in.note) {
		r.note = in.note
	} else if l := s.InForce().Find(r.name); l != nil && !b.aside {
		r.policy = l.Policy
	}
	return r
}

// isOver reports whether the limit that held a bucket would have forgotten it by now.
func (s *Store) isOver(n *note) bool { return n.until != 0 && s.now().UnixMilli() >= n.until }

// isRecent reports whether a bucket was set aside at most asideFor ago, and its former limit would still have it.
func (s *Store) isRecent(n *note) bool {
	return n.since != 0 && !s.isOver(n) && s.now().UnixMilli()-n.since <= asideFor.Milliseconds()
}

// hasLapsed reports whether an inactive bucket can never count again.
func (s *Store) hasLapsed(r *record) bool {
	switch {
	case r.first != windowOf(r.Bucket): // it is left over from another window than that of its series
		return true
	case !r.isQuota() && s.isEmpty(r):
		return true
	case r.since == 0 || s.isRecent(&r.note):
		return false
	case !r.isQuota():
		return true
	}
	// A quota's usage stays for as long as the key has a top-up in that window. A longer window with the same start would bring the top-up
	// back, and without the usage it could be spent twice. A starting node may not know the top-ups yet.
	return s.CaughtUp() && !s.hasGrant(r)
}

// isEmpty reports whether a token bucket or a lockout holds nothing that a revert would need.
func (s *Store) isEmpty(r *record) bool {
	return r.Used()+r.InWindow() == 0 && !r.HasSteps() && !r.RetainedAt(s.now()) && !holdsRefund(r)
}

// holdsRefund reports whether a token bucket that is set aside has been credited. Such buckets are not replicated, so without this one, the
// copies on other nodes would bring the refunded tokens back.
func holdsRefund(r *record) bool {
	return r.since != 0 && slices.ContainsFunc(r.Slots(), func(s crdt.Slot) bool { return s.Writer != 0 && s.P > 0 })
}

// hasGrant reports whether the bucket's key has a top-up in the bucket's window.
func (s *Store) hasGrant(r *record) bool {
	return r.isQuota() && s.cfg.Customers != nil && s.cfg.Customers.Granted(r.name, r.key, r.first) > 0
}

// claimant returns the limit of h in which an inactive bucket counts, or nil. The limit must be able to build the bucket's key: after an edit
// has added hash: true, buckets with raw keys stay aside.
func (s *Store) claimant(h *holders, r *record) *Limit {
	l := h.holding(r.name, r.clock, r.first)
	switch owner := h.owners[r.name]; {
	case owner != nil && r.variant == counter.Lineage(&owner.Definition): // a quota keeps its lockouts even if on_partition has changed
		l = owner.Locks
	case owner != nil && r.variant != 0: // the lockout is of an earlier definition of its limit
		return nil
	case l != nil && s.startsAfterEdit(l, r):
		return nil
	}
	if l == nil || isOutdated(l, r.key) {
		return nil
	}
	return l
}

// startsAfterEdit reports whether l is another window than the bucket's, which starts later in the same minute and so has the same generation.
// It does not take the usage over if it began after the edit, unless the key has a top-up, which only records the minute.
func (s *Store) startsAfterEdit(l *Limit, r *record) bool {
	if !r.isQuota() || r.variant == seriesKeyOf(l, nil).variant || s.hasGrant(r) {
		return false
	}
	editedAt := cmp.Or(r.since, s.now().UnixMilli())
	return editedAt < l.Start().UnixMilli()
}

// isOutdated reports whether a stored key is not in the form that the limit builds, because its key setting was edited.
func isOutdated(l *Limit, key string) bool { return !l.AsGiven && l.Stored(key) != key }

// place carries out the fate of an inactive bucket under the limits of h. b is its row in the table. If r is a copy from a store or a peer, b
// has only the shard. place returns the row that has gained something from r, which has no entry if none has.
func (s *Store) place(h *holders, b row, r record) (changed row) {
	to := s.claimant(h, &r)
	c := s.circumstancesOf(h, b, &r, to)
	f := fateOf(c)
	if f == drop {
		s.noteDrop(h, b, &r, c.lapsed || c.noRoom)
		return s.erase(b)
	}
	isInInactiveSeries := b.entry != nil && h.bySeries[b.series] == nil
	if !c.claimed && isInInactiveSeries { // it can stay where it is
		s.annotate(b, &r)
		return row{}
	}

	// The bucket moves to another series, where the key may already have one to merge with.
	r.Bucket = new(r.Clone())
	s.erase(b)
	if f == revive || f == reviveAndKeep {
		changed = s.revive(h, b.shard, to, r)
	}
	if f == keep || f == reviveAndKeep {
		changed = s.setAside(h, b.shard, r)
	}
	return changed
}

// circumstancesOf collects the inputs of fateOf. to is the bucket's claimant, or nil.
func (s *Store) circumstancesOf(h *holders, b row, r *record, to *Limit) circumstances {
	return circumstances{
		lapsed:    s.hasLapsed(r),
		erased:    s.isRecordErased(h, r),
		noRoom:    to == nil && s.exceedsMaxAside(h, b, r),
		claimed:   to != nil,
		starting:  !s.CaughtUp(),
		quota:     r.isQuota(),
		lockout:   to != nil && isLocks(to),
		noted:     r.since != 0,
		recent:    s.isRecent(&r.note),
		sameClock: to != nil && to.Policy == r.policy,
	}
}

// exceedsMaxAside reports whether there is no room to set a bucket aside.
func (s *Store) exceedsMaxAside(h *holders, b row, r *record) bool {
	switch {
	case s.asideCount(r.Bucket).Load() < maxAside:
		return false
	case s.hasGrant(r) || r.isQuota() && !s.CaughtUp(): // a starting node may not know the top-ups yet
		return false
	case b.entry != nil:
		return !b.aside
	}
	return s.findAside(h, b.shard, r.window, r.key, nil).entry == nil // a copy needs no room if it merges into an existing bucket
}

// noteDrop counts a bucket that is about to be dropped, and has its segment saved without it. isLost is false if only an erasure drops it.
func (s *Store) noteDrop(h *holders, b row, r *record, isLost bool) {
	s.resaveSegment(segmentOf(r.name, r.key))
	if isLost && !s.isOver(&r.note) && r.Used()+r.ToppedUp() > 0 {
		s.cfg.Dropped.Record(dropped.BucketLimitRemoved, "limit", r.name)
	}
	if l := h.Find(r.name); l != nil && b.entry != nil && r.since == ended {
		b.shard.count(l, EvictedFull)
	}
}

// OpenAside is Open for a quota's bucket that is set aside. first is the first generation of its window. The handle has no Limit.
// Several windows can start in that minute, and holds selects one by the second of its start. It is ignored if it is nil or the key has a top-up.
func (s *Store) OpenAside(name string, first uint32, key string, holds func(second int) bool) Handle {
	w, h := window{name, first}, s.active.Load()
	all := holds == nil || s.hasGrant(&record{seriesKey: seriesKey{window: w}, key: key})
	b := s.findAside(cmp.Or(h.before, h), s.lockShard(key), w, key, func(in *series) bool { return all || holds(int(in.variant)) })
	if b.entry == nil || first == 0 {
		return Handle{row: b}
	}
	b = s.view(b, nil, key)
	return Handle{Bucket: &b.Bucket, store: s, row: b, opened: stateOf(&b.Bucket)}
}

// OpenAsideTokenBucket is OpenAside for a token bucket on a refill clock.
func (s *Store) OpenAsideTokenBucket(name string, clock crdt.Policy, key string) Handle {
	h := s.active.Load()
	b := s.findAside(cmp.Or(h.before, h), s.lockShard(key), window{name: name}, key, func(in *series) bool { return in.clock == clock && in.variant == 0 })
	if b.entry == nil {
		return Handle{row: b}
	}
	b = s.view(b, nil, key)
	return Handle{Bucket: &b.Bucket, store: s, row: b, opened: stateOf(&b.Bucket)}
}
