package store

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/settings/counter"
)

// A bucket that belongs to no active limit is set aside: it stays in memory and in snapshots, so
// that its usage comes back if the config edit is reverted. Every such bucket goes through
// Store.applyFate, whether it comes from an edit, a sweep, a snapshot or a peer. Callers of the
// unexported functions in this file hold the lock of the key's shard.

const (
	asideFor = 30 * 24 * time.Hour // how long a bucket is kept after the edit that set it aside
	maxAside = 1 << 20             // how many buckets of quotas are kept aside, and how many others. Keys with a top-up are kept beyond it
)

// recordOf returns the record for a bucket that belongs to no active limit. Its note, which says
// since and until when the bucket is kept, is the bucket's own, or that of its series if it has none.
func (s *Store) recordOf(b row) record {
	in := s.catalog.get(b.series)
	r := record{in.seriesKey, b.key(), &b.Bucket, note{since: ended, until: ended}}
	if b.is(setAside) {
		r.note = b.shard.notes[b.pos]
	}
	if r.since == ended && s.isRecent(&in.note) {
		r.note = in.note
	} else if l := s.InForce().Find(r.name); l != nil && !b.is(setAside) {
		r.policy = l.Policy
	}
	return r
}

// isOver reports whether the limit that held a bucket would have forgotten it by now.
func (s *Store) isOver(n *note) bool { return n.until != 0 && s.now().UnixMilli() >= n.until }

// isRecent reports whether a bucket was set aside at most asideFor ago, and its former limit would
// still have it.
func (s *Store) isRecent(n *note) bool {
	return n.since != 0 && !s.isOver(n) && s.now().UnixMilli()-n.since <= asideFor.Milliseconds()
}

// hasLapsed reports whether an inactive bucket can never count again.
func (s *Store) hasLapsed(r *record) bool {
	switch {
	case r.first != windowOf(r.Bucket): // it is left over from another window than that of its series
		return true
	case s.awaitsRetry(r):
		return false
	case !r.isQuota() && s.isEmpty(r):
		return true
	case r.since == 0 || s.isRecent(&r.note):
		return false
	case !r.isQuota():
		return true
	}
	// A quota's usage stays for as long as the key has a top-up in that window. A longer window
	// with the same start would bring the top-up back, and without the usage it could be spent
	// twice. A starting node may not know the top-ups yet.
	return s.CaughtUp() && !s.hasGrant(r)
}

// awaitsRetry reports whether r is a lockout whose client was told to retry at a time that has not
// come yet. Like an active one, it is kept until then, even if it has ended: it prevents another
// lockout, and a backup of it ends a standby's copy.
func (s *Store) awaitsRetry(r *record) bool {
	if r.isQuota() || r.variant == 0 {
		return false
	}
	retry, _ := r.Retry()
	now := s.now().UnixMilli()
	return now < cmp.Or(r.since, now)+min(asideFor, time.Duration(retry-r.Mark)).Milliseconds()
}

// isEmpty reports whether a token bucket or a lockout holds nothing that a revert would need.
func (s *Store) isEmpty(r *record) bool {
	return r.Used()+r.InWindow() == 0 && !r.HasSteps() && !r.RetainedAt(s.now()) && !holdsRefund(r)
}

// holdsRefund reports whether a token bucket that is set aside contains a credit. Such a bucket
// must be kept even if it is full: it is no longer gossiped, so peers may lack the credit, and
// after a revert their copies would bring the refunded usage back.
func holdsRefund(r *record) bool {
	return r.since != 0 && slices.ContainsFunc(r.Slots(), func(s crdt.Slot) bool { return s.Writer != 0 && s.P > 0 })
}

// hasGrant reports whether the bucket's key has a top-up in the bucket's window.
func (s *Store) hasGrant(r *record) bool {
	return r.isQuota() && s.cfg.Customers != nil && s.cfg.Customers.Granted(r.name, r.key, r.first) > 0
}

// claimant returns the limit in h that can take over an inactive bucket, as after a reverted edit,
// or nil. The limit must be able to build the bucket's key. For example, after an edit has added
// hash: true, buckets with unhashed keys have no claimant.
func (s *Store) claimant(h *holders, r *record) *Limit {
	l := h.holding(r.name, r.clock, r.first)
	switch owner := h.owners[r.name]; {
	case owner != nil && r.variant == counter.Lineage(&owner.Definition): // the lockouts of a quota stay valid even if on_partition has changed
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

// startsAfterEdit reports whether the window of l began after the edit that set r aside, and so
// must not take over r's usage. The check is needed because a bucket's Gen records only the minute
// in which its window starts, so two windows can look alike. It returns false if the key has a
// top-up: that also records only the minute, so it applies to both windows, and the usage has to
// stay with it.
func (s *Store) startsAfterEdit(l *Limit, r *record) bool {
	if !r.isQuota() || r.variant == seriesKeyOf(l, nil).variant || s.hasGrant(r) {
		return false
	}
	editedAt := cmp.Or(r.since, s.now().UnixMilli())
	return editedAt < l.Start().UnixMilli()
}

// isOutdated reports whether a stored key is not in the form that the limit builds, because its key
// setting was edited.
func isOutdated(l *Limit, key string) bool { return !l.AsGiven && l.Stored(key) != key }

// applyFate drops an inactive bucket, keeps it aside, or merges it into a limit of h, as fateOf
// decides. b is the bucket's row in the table. If r is a copy from a snapshot or a peer, only
// b.shard is set. The result is the row that r has changed, or the zero row.
func (s *Store) applyFate(h *holders, b row, r record) (changed row) {
	to := s.claimant(h, &r)
	c := s.circumstancesOf(h, b, &r, to)
	f := fateOf(c)
	if f == drop {
		s.noteDrop(h, b, &r, c.lapsed || c.noRoom)
		s.drop(h, b, &r, c.erased)
		return row{shard: b.shard}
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
	// A starting node has revived this token bucket as it was stored. The copy has the refill since
	// then, which matters most if it has become full.
	hasRefill := to != nil && b.entry != nil && r.stoppedAt != 0 && !r.isQuota()
	return circumstances{
		lapsed:    s.hasLapsed(r) && !hasRefill,
		erased:    s.isRecordErased(h, r) || s.wasReset(h, b.shard, r),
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
		return !b.is(setAside)
	}
	return s.findAside(h, b.shard, r.window, r.key, nil).entry == nil // a copy needs no room if it merges into an existing bucket
}

// noteDrop updates the metrics for a bucket that is about to be dropped. isLost is false if the
// only reason for the drop is that the customer was erased.
func (s *Store) noteDrop(h *holders, b row, r *record, isLost bool) {
	if isLost && !s.isOver(&r.note) && r.Used()+r.ToppedUp() > 0 {
		s.cfg.Dropped.Record(dropped.BucketLimitRemoved, "limit", r.name)
	}
	if l := h.Find(r.name); l != nil && b.entry != nil && r.since == ended {
		b.shard.count(l, EvictedFull)
	}
}

// drop removes an inactive bucket from memory, if it is there, and from the stores. Windows end all
// the time, so their buckets get a tombstone, unless that would also hide a bucket of an active
// window that starts in the same minute.
func (s *Store) drop(h *holders, b row, r *record, isErased bool) {
	hasJustEnded := b.entry != nil && !b.is(setAside) && r.since == ended
	if !hasJustEnded || isErased || h.holding(r.name, r.policy, r.Gen) != nil {
		s.resaveSegment(segmentOf(r.name, r.key))
		s.erase(b)
		return
	}
	s.bury(b, r.name)
	in := s.catalog.get(b.series)
	s.evict(b, in.first, in.counts)
}

// OpenAside is like Open, for a quota's bucket that is set aside. The handle has no Limit. The
// parameter first (see crdt.Bucket.Gen) identifies the minute in which the bucket's window starts.
// Several windows can start in that minute, so the function holds selects one by the second of its
// start. Any of them matches if that function is nil or the key has a top-up.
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

// OpenAsideTokenBucket is like OpenAside, for a token bucket that was refilled by the given refill
// clock.
func (s *Store) OpenAsideTokenBucket(name string, clock crdt.Policy, key string) Handle {
	h := s.active.Load()
	b := s.findAside(cmp.Or(h.before, h), s.lockShard(key), window{name: name}, key, func(in *series) bool { return in.clock == clock && in.variant == 0 })
	if b.entry == nil {
		return Handle{row: b}
	}
	b = s.view(b, nil, key)
	return Handle{Bucket: &b.Bucket, store: s, row: b, opened: stateOf(&b.Bucket)}
}
