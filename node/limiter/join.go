package limiter

import (
	"errors"
	"fmt"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/agreement"
	"github.com/openclaw/edge/node/internal/dropped"
)

// Join merges a batch from a peer. learnt is called for each bucket that it changed.
func (b *Buckets) Join(batch []byte, learnt func(id uint32)) error {
	if err := b.reader.Open(batch); err != nil {
		return fmt.Errorf("limiter: %w", err)
	}
	switch {
	case b.reader.Set != nil:
		b.n.hear(b.reader.Set)
	case b.reader.BadSet != nil:
		b.n.limits.Reject(&agreement.Rejected{Edition: b.reader.Edition, Why: b.reader.BadSet})
	}
	notYet := false
	for more := true; more; {
		entries, err := b.readAhead()
		b.prefetch(entries)
		for i := range entries {
			id, grew, err := b.join(&entries[i], b.reader.Edition)
			notYet = notYet || errors.Is(err, gossip.ErrNotYet)
			if grew {
				learnt(id)
			}
		}
		if err != nil {
			return fmt.Errorf("limiter: %w", err)
		}
		more = len(entries) == len(b.ahead)
	}
	if notYet {
		return fmt.Errorf("limiter: limits are not active yet: %w", gossip.ErrNotYet)
	}
	return nil
}

// hear handles a set of limits from a peer. While this node starts, it applies the set at once, as the buckets that follow in the batch need it.
func (n *Limiter) hear(set *crdt.Set) {
	if n.caughtUp.Load() {
		n.limits.Offer(set)
	} else {
		n.following.Store(true)
		n.limits.Follow(set)
		n.following.Store(false)
	}
}

// join joins one received bucket, whose sender applies the set `of`. The id is 0 where nothing was kept. With
// ErrNotYet, the peer sends the bucket again. That is for limits not known here yet, as the set is on its way, and for a node that applies an
// older set: if it never hears of the newer one, its old rate must not refill buckets here. (At the start,
// there may be no other node to ask.)
func (b *Buckets) join(in *crdt.Entry, of crdt.Edition) (id uint32, learnt bool, err error) {
	n := b.n
	force := n.force.Load()
	order := of.Compare(force.Set.Edition)
	if order < 0 && n.caughtUp.Load() {
		return 0, false, gossip.ErrNotYet
	}
	l := b.last.of(force, in)
	switch {
	case l == nil && (order <= 0 || n.limits.Rejected() != nil):
		return 0, false, nil // its limit was removed, or will never be known here
	case l == nil:
		return 0, false, gossip.ErrNotYet
	case order < 0 && n.isFromBeforeEdit(force, in):
		return 0, false, nil
	case isOutdated(l, in.Key):
		return 0, false, nil // a peer of an older version counts by it. When that one restarts, it will be loaded under its new key
	}
	gen := in.Bucket.Gen
	if in.Taken != nil {
		gen = in.Taken.Gen
	}
	switch holding := l.Holding(gen); {
	case holding != nil:
		l = holding.For(keyOf(in))
	case in.Taken == nil && (!n.KnowsTime() || order > 0 && n.limits.Rejected() == nil):
		return 0, false, gossip.ErrNotYet // of a window that is to come, with the limits that the sender applies
	default:
		return 0, false, nil
	}
	synced := n.cfg.View().Phase == gossip.Synced
	horizon := horizonOf(l, func(p crdt.Policy) crdt.Instant { return n.refill.Horizon(p, synced) })
	if in.Taken != nil {
		return b.joinTaken(l, in, horizon)
	}
	if !in.Bucket.WithinBounds(l.Window != crdt.NoWindow, horizon) {
		n.dropInvalid(l.Name)
		return 0, false, nil
	}
	if slices.ContainsFunc(in.Bucket.Slots(), isNote) { // a node that was rolled back has loaded it from the shelf
		readAside(in)
	}
	id, learnt = n.keep(l, in, false)
	return id, learnt, nil
}

const maxStrictReading = crdt.Instant(1 << 61)

// horizonOf returns the reading that no bucket of a limit is beyond. Those of a quota may have been marked under another policy.
func horizonOf(l *Limit, of func(crdt.Policy) crdt.Instant) crdt.Instant {
	if l.Strict { // its clock keeps running while the others stand still
		return maxStrictReading
	}
	if l.Window == crdt.NoWindow {
		return of(l.Policy)
	}
	return max(of(crdt.Quorum), of(crdt.Share), of(crdt.Open))
}

func (n *Limiter) dropInvalid(limit string) {
	n.impossible.Add(1)
	n.cfg.Dropped.Record(dropped.BucketInvalid, "limit", limit)
}

func (n *Limiter) dropForMemory(limit string) {
	n.noMemory.Add(1)
	n.cfg.Dropped.Record(dropped.BucketNoMemory, "limit", limit)
}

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
	}
	learnt, lacks = mine.Join(theirs)
	return false, learnt, lacks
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

// keep joins a bucket. One that came from a store is to be told to peers.
func (n *Limiter) keep(l *Limit, in *crdt.Entry, stored bool) (id uint32, learnt bool) {
	theirs, key := &in.Bucket, keyOf(in)
	n.followMark(l, theirs.Mark)
	at := l.MergeAt(theirs.Mark, crdt.Instant(n.cfg.MaxExtrapolation))
	here := n.table.find(l, key)
	defer here.unlock()
	erasure := l.Erasure(key)
	if here.entry != nil && (n.isErased(erasure, l, &here.Bucket) || here.Touched < theirs.ErasedBefore()) {
		n.erase(here, l)
		here.entry = nil
	}
	if n.isErased(erasure, l, theirs) || here.entry != nil && theirs.Touched < here.ErasedBefore() {
		n.changed.note(1 << l.Segment(key)) // a store may have it: replace that copy
		return 0, false
	}
	var mine *crdt.Bucket
	if here.entry != nil {
		mine = &here.Bucket
	}
	forgaveMine, forgaveTheirs := n.endOverrides(l, key, mine), n.endOverrides(l, key, theirs)
	var replace, lacks bool
	unsure := !n.caughtUp.Load() || stored && mine == nil // of its plan, which may be in the next segment
	if stored && mine != nil && mine.Mark < theirs.Mark {
		n.changed.note(here.segmentBit()) // a change of plans: the old mark must not be refilled at the new rate after a restart
	}
	if recent := at - crdt.Instant(n.cfg.MaxExtrapolation); unsure || supersedes(mine, theirs, recent) || supersedes(theirs, mine, recent) {
		replace, learnt, lacks = mergeWithoutRefill(l, key, mine, theirs)
	} else {
		replace, learnt, lacks = l.Merge(mine, theirs, refillTo(l, mine, theirs.Mark, at))
	}
	if replace && mine == nil {
		switch {
		case unsure || l.Strict || theirs.ToppedUp() > 0 || isFull(l) && l.HasAccount(key):
			here = n.table.admit(here.shard, l, at, key)
		case isFull(l) && mayForget(l, theirs, at, crdt.Token), l.HasTooManySteps() && mayForget(l, theirs, at, 0):
			return 0, false // it would be the next one to be evicted, and each audit would bring it back
		default:
			here = n.table.create(here.shard, l, at, key)
		}
		if here.entry == nil {
			n.dropForMemory(l.Name)
		}
	}
	if here.entry == nil {
		return 0, false
	}
	if replace {
		n.table.retireSlot(here.entry, l.First)
		here.Bucket = *theirs
		if here.MoveInto(here.room[:]); len(here.Slots()) > len(here.room) {
			here.MoveInto(make([]crdt.Slot, len(here.Slots()))) // readAhead reuses the memory of theirs
		}
	}
	if forgaveMine || forgaveTheirs {
		here.touch(dirtyBucket)
	}
	if lacks && !stored {
		n.echo(here)
	}
	if learnt {
		n.changed.note(here.segmentBit())
		if stored {
			here.touch(dirtyBucket)
		}
	}
	return here.id(), learnt
}

// joinTaken merges a single slot: what a peer took from a bucket. If this node does not know the slot, it has evicted the bucket. That is fine until it
// takes from the bucket itself. Then the others see what it lacks, and send it (echo). Or else the bucket is on its way, as this node has just
// started, or others have begun a new generation.
func (b *Buckets) joinTaken(l *Limit, in *crdt.Entry, horizon crdt.Instant) (id uint32, learnt bool, err error) {
	n, key := b.n, keyOf(in)
	n.followMark(l, in.Taken.Touched)
	at := l.MergeAt(in.Taken.Touched, crdt.Instant(n.cfg.MaxExtrapolation))
	here := n.table.find(l, key)
	defer here.unlock()
	erased := l.ErasedBefore(l.Erasure(key))
	if here.entry != nil && here.Touched < erased && here.Touched < here.erasedBefore(l) {
		n.erase(here, l)
		here.entry = nil
	}
	if in.Taken.Touched < erased || here.entry != nil && in.Taken.Touched < here.ErasedBefore() {
		return 0, false, nil
	}
	if !n.caughtUp.Load() && l.Window == crdt.NoWindow { // the bucket has to be refilled first, and its rate is not known
		if here.entry != nil && at-here.Mark > crdt.Instant(n.cfg.Lease) {
			return 0, false, nil // a stored copy: the sync brings the whole bucket. With ErrNotYet, it would never end under load
		}
		if slowest := l.Slowest(key); l.Rate.Above(slowest.Rate) {
			l = slowest
		}
	}
	isNew := here.entry == nil || l.Stale(&here.Bucket)
	if here.entry == nil && in.Taken.Opened {
		here = n.table.create(here.shard, l, at, key)
	}
	known := false
	if here.entry != nil {
		n.endOverrides(l, key, &here.Bucket)
		here.Advance(&l.Definition, refillTo(l, &here.Bucket, in.Taken.Touched, at))
		if !in.Taken.WithinBounds(l.Window != crdt.NoWindow, horizon, &here.Bucket) {
			n.dropInvalid(l.Name)
			return 0, false, nil
		}
		if isNew { // it is only as recent as the take, whose tombstone may follow
			here.Touched = min(here.Touched, in.Taken.Touched)
		}
		learnt, known = here.JoinTaken(in.Taken)
	}
	switch {
	case !known && (!n.caughtUp.Load() || here.entry != nil && here.Gen < in.Taken.Gen):
		return 0, false, gossip.ErrNotYet
	case !known:
		return 0, false, nil
	case learnt:
		n.changed.note(here.segmentBit())
	}
	return here.id(), learnt, nil
}

// maxEchoing is the largest cluster whose nodes answer at once with what a sender lacks. In
// larger ones most of what a sender lacks is on its way to it anyway, and many nodes would answer the same. So the answers
// wait, and are sent together.
const maxEchoing = 8

// echo tells the sender of a bucket, and maybe others, what it lacks. It would get slots from other nodes, too, but only this one
// knows how the refill of the two states differs.
func (n *Limiter) echo(here row) {
	if n.refill.State.Load().Reachable <= maxEchoing {
		here.touch(dirtyBucket)
		return
	}
	s := here.shard
	if s.echoes == nil {
		s.echoes = make(map[uint32]struct{})
	}
	s.echoes[here.place] = struct{}{}
}
