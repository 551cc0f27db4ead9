package store

import (
	"errors"
	"fmt"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/limit/agreement"
)

// Join merges a batch from a peer. The callback learnt gets the ID of each bucket that has changed.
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
	c.limits.NoteSender(c.reader.Edition)
	notYet := false
	for more := true; more; {
		entries, err := c.readAhead()
		c.prefetch(entries)
		isNewer := c.reader.Edition.Compare(c.store.InForce().Set.Edition) > 0
		for i := range entries {
			id, grew, err := c.join(&entries[i], c.reader.Edition)
			notYet = notYet || errors.Is(err, gossip.ErrNotYet)
			if grew && isNewer {
				c.store.noteNewer(id)
			}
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

// join merges one received bucket. The parameter of is the version of the sender's limits. The ID
// is 0 if nothing was kept.
//
// The error gossip.ErrNotYet makes the peer send the bucket again later. join returns it if the
// bucket needs limits that have not arrived yet. It also returns it if the sender has older limits,
// whose rate must not refill buckets here. A starting node does accept those buckets, because it
// may have no other source.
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
		return 0, false, nil // its limit was removed, or is in a set that this node has rejected
	case l == nil, order > 0 && isLocks(l) && c.limits.Rejected() == nil: // the newer limits may have other lockouts
		return 0, false, gossip.ErrNotYet
	case keyOf(in) == stepKey:
		if order == 0 {
			l.FollowStep(stepOf(in))
		}
		return 0, false, nil
	case order < 0 && s.isFromBeforeEdit(in, gen):
		return 0, false, nil
	case isOutdated(l, keyOf(in)):
		return 0, false, nil // a key that is not normalized may be a secret, which this node must not store
	}
	switch holding := l.Holding(gen); {
	case holding != nil:
		l = holding.For(keyOf(in))
	case in.Taken == nil && (!s.cfg.Time.Known() || order > 0 && c.limits.Rejected() == nil):
		return 0, false, gossip.ErrNotYet // its window may become active here, once this node knows the time or has the sender's limits
	default:
		return 0, false, nil
	}
	synced := s.cfg.View().Phase == gossip.Synced
	horizon := horizonOf(l, func(p crdt.Policy) crdt.Instant { return s.cfg.Refill.Horizon(p, synced) })
	if in.Taken != nil {
		return c.joinTaken(l, in, horizon)
	}
	if order < 0 {
		s.handOverCopy(in, of, c.reader.Set)
	}
	if s.check(in, in.Bucket.WithinBounds(l.Window != crdt.NoWindow, horizon)) {
		id, learnt = s.merge(l, in, fromPeer)
	}
	return id, learnt, nil
}

// mergeNoted handles a quota's bucket that a peer has set aside, which it recognizes by the
// attached note (see noteSlots). It returns the ID of the row that has changed, or 0. A note can be
// outdated, if a node was rolled back and has used the bucket since. Then mergeNoted only removes
// the note, and isAside is false.
func (s *Store) mergeNoted(in *crdt.Entry) (id uint32, isAside bool) {
	if hasNote(in) {
		if r := unpack(in); r.since != 0 && r.first != 0 && r.WithinBounds(true, maxStrictReading) {
			return s.receive(r, fromPeer), true
		}
	}
	return 0, false
}

// receive passes a copy of an inactive bucket to Store.applyFate, and returns the ID of the row
// that has changed, or 0.
func (s *Store) receive(r record, from source) (id uint32) {
	sh := s.lockShard(r.key)
	defer sh.mu.Unlock()
	b := s.applyFate(s.active.Load(), row{shard: sh}, r)
	if b.entry != nil && from == fromStore {
		b.touch(dirtyBucket)
	}
	return b.id()
}

const maxStrictReading = crdt.Instant(1 << 61)

// horizonOf returns the highest refill clock value that is plausible in a received bucket of l. The
// function in the second parameter returns that bound for each refill clock. A quota keeps its
// buckets when on_partition is edited, so their values may be from any clock.
func horizonOf(l *Limit, of func(crdt.Policy) crdt.Instant) crdt.Instant {
	if l.Strict { // the clock of strict limits keeps running while the refill clocks are stopped, so they are no bound for it
		return maxStrictReading
	}
	if l.Window == crdt.NoWindow {
		return of(l.Policy)
	}
	return max(of(crdt.Quorum), of(crdt.Share), of(crdt.Open))
}

// check returns isValid. If that is false, it counts the bucket as dropped.
func (s *Store) check(in *crdt.Entry, isValid bool) bool {
	if !isValid {
		s.invalid.Add(1)
		s.cfg.Dropped.Record(dropped.BucketInvalid, "limit", in.Limit)
	}
	return isValid
}

// joinTaken merges a single slot, which has a peer's takes from a bucket.
//
// If the slot is neither new nor known here, there are two cases. If this node has just started, or
// peers have begun a new generation, the whole bucket is on its way, and joinTaken returns
// gossip.ErrNotYet. Otherwise this node has evicted the bucket, and ignores the slot. Should it
// take from that bucket again, the peers see what it lacks and send it; see Store.echo.
//
// The slot of a sliding window is never ignored, because the peer sends each cell only once. Nor is
// a quota's slot with more than one token. The node asks for the whole bucket instead.
func (c *Collection) joinTaken(l *Limit, in *crdt.Entry, horizon crdt.Instant) (id uint32, learnt bool, err error) {
	s, key := c.store, keyOf(in)
	s.followMark(l, in.Taken.Touched)
	at := l.MergeAt(in.Taken.Touched, crdt.Instant(s.cfg.MaxExtrapolation))
	here := s.lockRow(l, key)
	defer here.unlock()
	erased := l.ErasedBefore(l.Erasure(key))
	if here.entry != nil && here.Touched < erased && here.Touched < s.erasedBefore(here, l) {
		here = s.erase(here)
	}
	if in.Taken.Touched < erased || here.entry != nil && in.Taken.Touched < here.ErasedBefore() {
		return 0, false, nil
	}
	if !s.CaughtUp() && l.Window == crdt.NoWindow { // the bucket has to be refilled first, and its customer's rate may not be known yet
		if here.entry != nil && at-here.Mark > crdt.Instant(s.cfg.Lease) {
			return 0, false, s.skipSlot(l)
		}
		if slowest := l.Slowest(key); l.Rate.Above(slowest.Rate) {
			l = slowest
		}
	}
	isNew := here.entry == nil || l.Stale(&here.Bucket)
	isBilled := false
	if here.entry == nil {
		here, isBilled = s.createForSlot(here, l, key, in.Taken)
	}
	known := false
	if here.entry != nil {
		if s.endOverrides(l, key, &here.Bucket) {
			s.resave(here)
		}
		here.noteCarried(l, at)
		here.Advance(&l.Definition, refillTo(l, &here.Bucket, in.Taken.Touched, at))
		if !s.check(in, in.Taken.WithinBounds(l.Window != crdt.NoWindow, horizon, &here.Bucket)) {
			return 0, false, nil
		}
		if isNew { // date the bucket by the take, so that an erasure that arrives later still covers it
			here.Touched = min(at, in.Taken.Touched)
		}
		learnt, known = here.JoinTaken(in.Taken)
	}
	if !known {
		if isBilled && here.entry != nil {
			s.echo(here)
		}
		return 0, false, s.handleUnknownSlot(here, l, in.Taken)
	}
	if learnt {
		s.resave(here)
	}
	return here.id(), learnt, nil
}

// createForSlot adds the bucket of a slot that this node does not hold, unless the slot is to be
// ignored. isBilled reports whether the slot has more than one token of a quota. See joinTaken.
func (s *Store) createForSlot(missing row, l *Limit, key string, t *crdt.Taken) (created row, isBilled bool) {
	switch {
	case l.Window != crdt.NoWindow && t.N > int64(crdt.Token) && s.CaughtUp():
		return s.createForUsage(missing.shard, l, key), true
	case t.Opened || l.Sliding > 0 && s.CaughtUp():
		return s.create(missing.shard, l, key, Copy), false
	}
	return missing, false
}

// skipSlot returns the result for a slot that a starting node does not merge, because its own copy
// is old. The initial sync will bring the whole bucket, and under load, gossip.ErrNotYet would keep
// that sync from ending. After the sync, the cells of a sliding window would not come again.
func (s *Store) skipSlot(l *Limit) error {
	if l.Sliding > 0 && s.cfg.View().Phase == gossip.Synced {
		return gossip.ErrNotYet
	}
	return nil
}

// handleUnknownSlot handles a slot that is neither new nor in the bucket, which may have no entry.
// See joinTaken.
func (s *Store) handleUnknownSlot(here row, l *Limit, t *crdt.Taken) error {
	if !s.CaughtUp() || here.entry != nil && here.Gen < t.Gen {
		return gossip.ErrNotYet
	}
	// Compaction may have merged a quota's slot into another. If not, its node responds to the echo
	// with the whole bucket.
	if here.entry != nil && (here.Folds() || l.Sliding > 0) {
		s.echo(here)
	}
	return nil
}
