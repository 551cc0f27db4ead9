package store

import (
	"errors"
	"fmt"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/agreement"
	"github.com/openclaw/edge/node/internal/dropped"
)

// Join merges a batch from a peer. learnt is called for each bucket that it changed.
func (c *Collection) Join(batch []byte, learnt func(id uint32)) error {
	if err := c.reader.Open(batch); err != nil {
		return fmt.Errorf("limiter: %w", err)
	}
	switch {
	case c.reader.Set != nil:
		c.store.noteEarlier(c.reader.Set)
		c.hear(c.reader.Set)
	case c.reader.BadSet != nil:
		c.limits.Reject(&agreement.Rejected{Edition: c.reader.Edition, Why: c.reader.BadSet})
	}
	notYet := false
	for more := true; more; {
		entries, err := c.readAhead()
		c.prefetch(entries)
		for i := range entries {
			id, grew, err := c.join(&entries[i], c.reader.Edition)
			notYet = notYet || errors.Is(err, gossip.ErrNotYet)
			if grew {
				learnt(id)
			}
		}
		if err != nil {
			return fmt.Errorf("limiter: %w", err)
		}
		more = len(entries) == len(c.ahead)
	}
	if notYet {
		return fmt.Errorf("limiter: limits are not active yet: %w", gossip.ErrNotYet)
	}
	return nil
}

// join joins one received bucket, whose sender applies the set `of`. The id is 0 where nothing was kept. With
// ErrNotYet, the peer sends the bucket again. That is for limits not known here yet, as the set is on its way, and for a node that applies an
// older set: if it never hears of the newer one, its old rate must not refill buckets here. (At the start,
// there may be no other node to ask.)
func (c *Collection) join(in *crdt.Entry, of crdt.Edition) (id uint32, learnt bool, err error) {
	s := c.store
	force := s.InForce()
	order := of.Compare(force.Set.Edition)
	if order < 0 && s.CaughtUp() {
		return 0, false, gossip.ErrNotYet
	}
	if id, isAside := s.mergeNoted(in); isAside {
		return id, id != 0, nil
	}
	l, gen := c.last.of(force, in), in.Bucket.Gen
	if in.Taken != nil {
		gen = in.Taken.Gen
	}
	switch {
	case l == nil && (order <= 0 || c.limits.Rejected() != nil):
		return 0, false, nil // its limit was removed, or will never be known here
	case l == nil, order > 0 && isLocks(l) && c.limits.Rejected() == nil: // the newer limits may have other lockouts
		return 0, false, gossip.ErrNotYet
	case order < 0 && s.isFromBeforeEdit(in, gen):
		return 0, false, nil
	case isOutdated(l, keyOf(in)):
		return 0, false, nil // a peer of an older version counts by it. When that one restarts, it will be loaded under its new key
	}
	switch holding := l.Holding(gen); {
	case holding != nil:
		l = holding.For(keyOf(in))
	case in.Taken == nil && (!s.cfg.Time.Known() || order > 0 && c.limits.Rejected() == nil):
		return 0, false, gossip.ErrNotYet // of a window that is to come, with the limits that the sender applies
	default:
		return 0, false, nil
	}
	synced := s.cfg.View().Phase == gossip.Synced
	horizon := horizonOf(l, func(p crdt.Policy) crdt.Instant { return s.cfg.Refill.Horizon(p, synced) })
	if in.Taken != nil {
		return c.joinTaken(l, in, horizon)
	}
	if s.check(in, in.Bucket.WithinBounds(l.Window != crdt.NoWindow, horizon)) {
		id, learnt = s.merge(l, in, fromPeer)
	}
	return id, learnt, nil
}

// mergeNoted places a quota's bucket that a peer has set aside, and returns the ID of the row that has changed, or 0. From any other bucket it
// only removes the note, which a node that was rolled back has kept.
func (s *Store) mergeNoted(in *crdt.Entry) (id uint32, isAside bool) {
	if hasNote(in) {
		if r := unpack(in); r.since != 0 && r.first != 0 && r.WithinBounds(true, maxStrictReading) {
			return s.receive(r, fromPeer), true
		}
	}
	return 0, false
}

// receive places a copy of an inactive bucket, and returns the ID of the row that has changed, or 0.
func (s *Store) receive(r record, from source) (id uint32) {
	sh := s.lockShard(r.key)
	defer sh.mu.Unlock()
	b := s.place(s.active.Load(), row{shard: sh}, r)
	if b.entry != nil && from == fromStore {
		b.touch(dirtyBucket)
	}
	return b.id()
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

// check counts a bucket that is dropped as invalid, and returns isValid.
func (s *Store) check(in *crdt.Entry, isValid bool) bool {
	if !isValid {
		s.invalid.Add(1)
		s.cfg.Dropped.Record(dropped.BucketInvalid, "limit", in.Limit)
	}
	return isValid
}

// joinTaken merges a single slot: what a peer took from a bucket. If this node does not know the slot, it has evicted the bucket. That is fine until it
// takes from the bucket itself. Then the others see what it lacks, and send it (echo). Or else the bucket is on its way, as this node has just
// started, or others have begun a new generation.
func (c *Collection) joinTaken(l *Limit, in *crdt.Entry, horizon crdt.Instant) (id uint32, learnt bool, err error) {
	s, key := c.store, keyOf(in)
	s.followMark(l, in.Taken.Touched)
	at := l.MergeAt(in.Taken.Touched, crdt.Instant(s.cfg.MaxExtrapolation))
	here := s.lockRow(l, key)
	defer here.unlock()
	erased := l.ErasedBefore(l.Erasure(key))
	if here.entry != nil && here.Touched < erased && here.Touched < here.erasedBefore(l) {
		here = s.erase(here)
	}
	if in.Taken.Touched < erased || here.entry != nil && in.Taken.Touched < here.ErasedBefore() {
		return 0, false, nil
	}
	if !s.CaughtUp() && l.Window == crdt.NoWindow { // the bucket has to be refilled first, and its rate is not known
		if here.entry != nil && at-here.Mark > crdt.Instant(s.cfg.Lease) {
			return 0, false, nil // a stored copy: the sync brings the whole bucket. With ErrNotYet, it would never end under load
		}
		if slowest := l.Slowest(key); l.Rate.Above(slowest.Rate) {
			l = slowest
		}
	}
	isNew := here.entry == nil || l.Stale(&here.Bucket)
	if here.entry == nil && in.Taken.Opened {
		here = s.create(here.shard, l, key, Create)
	}
	known := false
	if here.entry != nil {
		if s.endOverrides(l, key, &here.Bucket) {
			s.resave(here)
		}
		here.Advance(&l.Definition, refillTo(l, &here.Bucket, in.Taken.Touched, at))
		if !s.check(in, in.Taken.WithinBounds(l.Window != crdt.NoWindow, horizon, &here.Bucket)) {
			return 0, false, nil
		}
		if isNew { // it is only as recent as the take, whose tombstone may follow
			here.Touched = min(at, in.Taken.Touched)
		}
		learnt, known = here.JoinTaken(in.Taken)
	}
	switch {
	case !known && (!s.CaughtUp() || here.entry != nil && here.Gen < in.Taken.Gen):
		return 0, false, gossip.ErrNotYet
	case !known:
		if here.entry != nil && here.Folds() { // the slot may have been folded. If not, its writer answers with the whole bucket
			s.echo(here)
		}
		return 0, false, nil
	case learnt:
		s.resave(here)
	}
	return here.id(), learnt, nil
}
