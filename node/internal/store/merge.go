package store

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/limit"
)

// mergeWithoutRefill is like Definition.Merge, for a bucket whose rate is not known because its
// plan or newer limits may not have arrived. Refilling at the wrong rate could erase usage for
// good, and the result would depend on the order of arrival. The bucket is refilled when it is next
// used instead. If one copy was refilled up to a later time than the other, the other loses only
// its refill between those two times.
func mergeWithoutRefill(l *Limit, key string, mine, theirs *crdt.Bucket) (replace, learnt, lacks bool) {
	if mine == nil {
		return true, true, false
	}
	slowest, later := l.Slowest(key), max(mine.Mark, theirs.Mark)
	switch {
	case theirs.Mark < later && slowest.Expired(theirs, later):
		return false, false, false
	case l.Stale(mine) || mine.Mark < later && slowest.Expired(mine, later):
		return true, true, false
	case wasForgotten(l, mine, theirs):
		return true, true, false
	case wasForgotten(l, theirs, mine):
		return false, false, false
	case wasEvicted(mine, theirs):
		mine.Advance(&l.Definition, later)
	case wasEvicted(theirs, mine):
		theirs.Advance(&l.Definition, later)
	}
	learnt, lacks = mine.Join(theirs)
	return false, learnt, lacks
}

// wasEvicted reports whether a node that has a slot in the copy old has since evicted the bucket,
// and has a new slot in the copy b. A node evicts only a bucket that has refilled, so the older
// copy must be refilled before the two are merged.
func wasEvicted(old, b *crdt.Bucket) bool {
	return old.Gen == b.Gen && old.Mark < b.Mark && slices.ContainsFunc(old.Slots(), func(was crdt.Slot) bool {
		_, known := b.Slot(was.SlotID)
		return !known && was.Writer != 0 && slices.ContainsFunc(b.Slots(), func(s crdt.Slot) bool {
			return s.Writer == was.Writer || s.Writer == DraftWriter(was.Writer)
		})
	})
}

// wasForgotten reports whether the copy old of a token bucket is from before the bucket expired,
// and the copy b from after the key has returned. Merging the two would add their takes, but not
// their refill. They must share no slot, and old must have expired at the key's rate as far as that
// is known, or else have been idle for long enough before a node evicted it.
func wasForgotten(l *Limit, old, b *crdt.Bucket) bool {
	wasIdle := l.Window == crdt.NoWindow && l.Idle != 0 && old.Mark < b.Mark && b.Mark-old.Touched >= l.Idle
	if !wasIdle || sharesTakes(old, b) {
		return false
	}
	return l.Expired(old, b.Mark) || wasEvicted(old, b)
}

func sharesTakes(a, b *crdt.Bucket) bool {
	return slices.ContainsFunc(a.Slots(), func(s crdt.Slot) bool {
		_, known := b.Slot(s.SlotID)
		return known && s.Writer != 0
	})
}

// supersedes reports whether the copy b includes all takes of the copy old, and the latter was last
// refilled before the given clock value. Starting nodes and idle keys have such old copies. They
// must not be refilled before a merge: b already includes their refill, and the present rate may be
// higher than the one that applied in between.
func supersedes(b, old *crdt.Bucket, before crdt.Instant) bool {
	if b == nil || old == nil || b.Gen != old.Gen || old.Mark >= min(b.Mark, before) {
		return false
	}
	for _, s := range old.Slots() {
		if known, _ := b.Slot(s.SlotID); known.P < s.P || known.N < s.N {
			return false
		}
	}
	return true
}

// source is where a copy of a bucket comes from. If a stored copy adds anything, the bucket is sent
// to peers.
type source uint8

const (
	fromPeer source = iota
	fromStore
	fromBackup // like fromStore, but a new bucket is not journaled, because a restore ends with a snapshot
)

// merge merges a copy of a bucket into the series of l, which has the capacity and rate of the
// key's customer. The ID is 0 if nothing was kept.
func (s *Store) merge(l *Limit, in *crdt.Entry, from source) (id uint32, learnt bool) {
	sh := s.lockShard(keyOf(in))
	defer sh.mu.Unlock()
	b, learnt := s.mergeLocked(sh, l, keyOf(in), &in.Bucket, from)
	return b.id(), learnt
}

// endOverrides calls Limit.EndOverrides on a bucket that is about to be merged. b may be nil. A
// starting node leaves that to the bucket's first use, because it may not know yet that the
// override was renewed. If usage is forgiven, the caller must send the bucket to peers: their
// copies had different takes, so they may have forgiven a different amount.
func (s *Store) endOverrides(l *Limit, key string, b *crdt.Bucket) (forgave bool) {
	return b != nil && s.CaughtUp() && l.EndOverrides(key, b, l.Reading())
}

// mergeLocked is merge for a caller that holds the shard's lock. The row has no entry if nothing
// was kept.
func (s *Store) mergeLocked(sh *shard, l *Limit, key string, theirs *crdt.Bucket, from source) (here row, learnt bool) {
	s.rewind(l, theirs)
	s.followMark(l, theirs.Mark)
	m := merging{limit: l, key: key, theirs: theirs, from: from, at: l.MergeAt(theirs.Mark, crdt.Instant(s.cfg.MaxExtrapolation))}
	here, isErased := s.findUnerased(sh, &m)
	if isErased {
		s.resaveSegment(l.Segment(key)) // a store may have the erased copy
		return row{}, false
	}
	if here.entry != nil {
		here.noteCarried(l, m.at)
		m.mine = &here.Bucket
		m.isReplanned = here.customer.Asked != l.PlanChanges()
	}
	forgaveMine := s.endOverrides(l, key, m.mine)
	forgaveTheirs := s.endOverrides(l, key, theirs)
	if from != fromPeer && m.mine != nil && m.mine.Mark < theirs.Mark {
		s.resave(here) // save the newer copy: if the plan has changed, a restart would refill the older one at the wrong rate
	}

	replace, learnt, lacks := s.mergeCopies(&m)
	if replace && m.mine == nil {
		here = s.createForCopy(sh, &m)
	}
	if here.entry == nil {
		return row{}, false
	}
	if replace && m.mine != nil {
		s.bury(here, l.Name) // the new copy may belong to the other family
	}
	if replace {
		s.replaceBucket(here, l, theirs)
	}

	if forgaveMine || forgaveTheirs || learnt && from != fromPeer {
		here.touch(dirtyBucket)
	}
	if lacks && from == fromPeer {
		s.echo(here)
	}
	if learnt && from == fromBackup && m.mine == nil {
		s.resaveUnjournaled(here)
	} else if learnt {
		s.resave(here)
	}
	return here, learnt
}

// merging is a copy of a bucket that is being merged into the table.
type merging struct {
	limit        *Limit
	key          string
	mine, theirs *crdt.Bucket // mine is nil if the table has no bucket for the key
	from         source
	at           crdt.Instant // the clock value up to which both copies are refilled
	isReplanned  bool         // the customer's rate may have changed since mine was last used
}

// findUnerased returns the table's row for the key of m, after removing the local bucket if its
// customer has been erased since its last use. isErased reports whether the same is true of the
// received copy. An erasure is known from the table of accounts, or from a time that the other of
// the two buckets records.
func (s *Store) findUnerased(sh *shard, m *merging) (here row, isErased bool) {
	here = sh.find(s.hash(m.key), m.limit.Series, m.key)
	erasure := m.limit.Erasure(m.key)
	if here.entry != nil && (s.isErased(erasure, m.limit, &here.Bucket) || here.Touched < m.theirs.ErasedBefore()) {
		here = s.erase(here)
	}
	return here, s.isErased(erasure, m.limit, m.theirs) || here.entry != nil && m.theirs.Touched < here.ErasedBefore()
}

// mayLackPlan reports whether the customer's plan may not have arrived yet. For a stored bucket, it
// can be in a segment that is loaded later.
func (s *Store) mayLackPlan(m *merging) bool {
	return !s.CaughtUp() || m.from != fromPeer && m.mine == nil
}

// mergeCopies merges theirs into mine. Its results are those of crdt.Definition.Merge.
func (s *Store) mergeCopies(m *merging) (replace, learnt, lacks bool) {
	recent := m.at - crdt.Instant(s.cfg.MaxExtrapolation)
	if m.isReplanned { // the bucket that goes with a new plan can arrive after the plan
		recent = m.at
	}
	if s.mayLackPlan(m) || supersedes(m.mine, m.theirs, recent) || supersedes(m.theirs, m.mine, recent) {
		return mergeWithoutRefill(m.limit, m.key, m.mine, m.theirs)
	}
	return m.limit.Merge(m.mine, m.theirs, refillTo(m.limit, m.mine, m.theirs.Mark, m.at))
}

// createForCopy creates a row for a received bucket whose key has none. The row has no entry if
// there is no room, or if the bucket would be evicted again at once.
func (s *Store) createForCopy(sh *shard, m *merging) row {
	l, mode := m.limit, Copy
	isPaidFor := m.theirs.ToppedUp() > 0 || isFull(l) && l.HasAccount(m.key)
	switch {
	case s.mayLackPlan(m) || l.Strict || isPaidFor || m.key == limit.LossKey:
		mode = Admit
	case isFull(l) && s.mayDrop(l, m.theirs, m.at, crdt.Token), (l.HasTooManySteps() || s.isClosed(l)) && s.mayDrop(l, m.theirs, m.at, 0):
		s.noteDiscarded(l, m.theirs)
		return row{} // the bucket would be evicted next, and peers would then send it again and again
	}
	var here row
	if mode == Copy && !isLocks(l) {
		here = s.createForUsage(sh, l, m.key)
	} else {
		here = s.create(sh, l, m.key, mode)
	}
	if here.entry == nil {
		s.noteDiscarded(l, m.theirs)
		s.noMemory.Add(1)
		s.cfg.Dropped.Record(dropped.BucketNoMemory, "limit", l.Name)
	}
	return here
}

// replaceBucket overwrites the bucket of a row. It copies the slots, because readAhead reuses their
// memory.
func (s *Store) replaceBucket(here row, l *Limit, b *crdt.Bucket) {
	s.retireSlot(here.entry, l.First)
	here.Bucket = *b
	if len(b.Slots()) <= len(here.room) {
		here.MoveInto(here.room[:])
	} else {
		here.MoveInto(make([]crdt.Slot, len(b.Slots())))
	}
}

// maxEchoing is the largest cluster whose nodes reply at once with what a sender lacks. In a larger
// one, most of that is already on its way to the sender, and many nodes would send the same reply.
// So there, replies are delayed and sent together.
const maxEchoing = 8

// echo sends a whole bucket to peers, because one of them has sent a copy that lacks something.
// That peer would get the missing slots from their writers anyway, but only this node has seen how
// the refill of the two copies differs.
func (s *Store) echo(here row) {
	if s.cfg.Refill.State.Load().Reachable <= maxEchoing {
		here.touch(dirtyBucket)
		return
	}
	if here.shard.echoes == nil {
		here.shard.echoes = map[uint32]bool{}
	}
	here.shard.echoes[here.pos] = true
}
