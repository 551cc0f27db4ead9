package store

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/dropped"
)

// mergeWithoutRefill is Definition.Merge for a bucket whose rate is not known, as its plan or newer limits may be yet to come. Refilling at the
// wrong rate could erase usage for good, and the result would depend on the order of arrival. The bucket is refilled from its mark on when it is
// next used. Of two copies, only the refill that the earlier one alone was owed is lost.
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
	case wasEvicted(mine, theirs):
		mine.Advance(&l.Definition, later)
	case wasEvicted(theirs, mine):
		theirs.Advance(&l.Definition, later)
	}
	learnt, lacks = mine.Join(theirs)
	return false, learnt, lacks
}

// wasEvicted reports whether a writer of an old copy has since evicted the bucket and begun b. It has then seen the old copy refill.
func wasEvicted(old, b *crdt.Bucket) bool {
	return old.Gen == b.Gen && old.Mark < b.Mark && slices.ContainsFunc(old.Slots(), func(was crdt.Slot) bool {
		_, known := b.Slot(was.SlotID)
		return !known && was.Writer != 0 && slices.ContainsFunc(b.Slots(), func(s crdt.Slot) bool { return s.Writer == was.Writer || s.Writer == DraftWriter(was.Writer) })
	})
}

// supersedes tells whether b is a later state of a copy that was last refilled before a reading. A node that starts sends such old copies, and a
// node keeps one of an idle key. They need no refill, and the rate may have been lower since their mark.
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

// source is where a copy of a bucket comes from. Peers are told what a stored one adds.
type source bool

const fromPeer, fromStore source = false, true

// merge merges a copy of a bucket into the series of l, which has its customer's numbers. The ID is 0 if nothing was kept.
func (s *Store) merge(l *Limit, in *crdt.Entry, from source) (id uint32, learnt bool) {
	sh := s.lockShard(keyOf(in))
	defer sh.mu.Unlock()
	b, learnt := s.mergeLocked(sh, l, keyOf(in), &in.Bucket, from)
	return b.id(), learnt
}

// endOverrides is Limit.EndOverrides for a bucket that is about to be merged, and may be nil. A node that is starting leaves that to the bucket's
// first use, as the override may have been renewed. Peers have to hear of what it forgives: their copies had other takes when they adapted them.
func (s *Store) endOverrides(l *Limit, key string, b *crdt.Bucket) (forgave bool) {
	return b != nil && s.CaughtUp() && l.EndOverrides(key, b, l.Reading())
}

func (s *Store) mergeLocked(sh *shard, l *Limit, key string, theirs *crdt.Bucket, from source) (here row, learnt bool) {
	s.rewind(l, theirs)
	s.followMark(l, theirs.Mark)
	at, stored := l.MergeAt(theirs.Mark, crdt.Instant(s.cfg.MaxExtrapolation)), from == fromStore
	here = sh.find(s.hash(key), l.Series, key)
	erasure := l.Erasure(key)
	if here.entry != nil && (s.isErased(erasure, l, &here.Bucket) || here.Touched < theirs.ErasedBefore()) {
		here = s.erase(here)
	}
	if s.isErased(erasure, l, theirs) || here.entry != nil && theirs.Touched < here.ErasedBefore() {
		s.resaveSegment(l.Segment(key)) // a store may have it: replace that copy
		return row{}, false
	}
	var mine *crdt.Bucket
	if here.entry != nil {
		mine = &here.Bucket
	}
	forgaveMine, forgaveTheirs := s.endOverrides(l, key, mine), s.endOverrides(l, key, theirs)
	var replace, lacks bool
	unsure := !s.CaughtUp() || stored && mine == nil // of its plan, which may be in the next segment
	if stored && mine != nil && mine.Mark < theirs.Mark {
		s.resave(here) // a change of plans: the old mark must not be refilled at the new rate after a restart
	}
	if recent := at - crdt.Instant(s.cfg.MaxExtrapolation); unsure || supersedes(mine, theirs, recent) || supersedes(theirs, mine, recent) {
		replace, learnt, lacks = mergeWithoutRefill(l, key, mine, theirs)
	} else {
		replace, learnt, lacks = l.Merge(mine, theirs, refillTo(l, mine, theirs.Mark, at))
	}
	if replace && mine == nil {
		switch {
		case unsure || l.Strict || theirs.ToppedUp() > 0 || isFull(l) && l.HasAccount(key):
			here = s.create(sh, l, key, Admit)
		case isFull(l) && s.mayDrop(l, theirs, at, crdt.Token), l.HasTooManySteps() && s.mayDrop(l, theirs, at, 0):
			return row{}, false // it would be the next one to be evicted, and each audit would bring it back
		default:
			here = s.create(sh, l, key, Create)
		}
		if here.entry == nil {
			s.noMemory.Add(1)
			s.cfg.Dropped.Record(dropped.BucketNoMemory, "limit", l.Name)
		}
	}
	if here.entry == nil {
		return row{}, false
	}
	if replace {
		s.retireSlot(here.entry, l.First)
		here.Bucket = *theirs
		here.MoveInto(here.room[:])
		if len(here.Slots()) > len(here.room) {
			here.MoveInto(make([]crdt.Slot, len(here.Slots()))) // readAhead reuses the memory of theirs
		}
	}
	if forgaveMine || forgaveTheirs || learnt && stored {
		here.touch(dirtyBucket)
	}
	if lacks && !stored {
		s.echo(here)
	}
	if learnt {
		s.resave(here)
	}
	return here, learnt
}

// maxEchoing is the largest cluster whose nodes answer at once with what a sender lacks. In
// larger ones most of what a sender lacks is on its way to it anyway, and many nodes would answer the same. So the answers
// wait, and are sent together.
const maxEchoing = 8

// echo tells the sender of a bucket, and maybe others, what it lacks. It would get slots from other nodes, too, but only this one
// knows how the refill of the two states differs.
func (s *Store) echo(here row) {
	if s.cfg.Refill.State.Load().Reachable <= maxEchoing {
		here.touch(dirtyBucket)
		return
	}
	if here.shard.echoes == nil {
		here.shard.echoes = map[uint32]bool{}
	}
	here.shard.echoes[here.place] = true
}
