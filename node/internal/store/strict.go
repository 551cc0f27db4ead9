package store

import (
	"cmp"

	"github.com/openclaw/edge/crdt"
)

// isStrict reports whether the leader of strict limits needs a bucket. That includes the buckets of
// strict quotas that an edit has set aside, because without them a revert would let the same tokens
// be spent again.
func (s *Store) isStrict(b row) bool {
	if l := s.holder(b); l != nil {
		return l.Strict && !l.Stale(&b.Bucket)
	}
	r := s.recordOf(b)
	l := cmp.Or(r.was, s.InForce().Find(r.name))
	return s.isReplicated(&r) && (l == nil || l.Strict)
}

// PackStrict divides the table into the given number of parts, and returns a batch of at most size
// bytes with the strict buckets of one part. It starts at cursor. The result next is the cursor for
// the rest of the part, or 0 at its end.
func (s *Store) PackStrict(part, parts int, cursor uint32, size int) (batch []byte, next uint32) {
	c := Collection{store: s}
	c.packer.Reset(s.InForce().Set.Edition)
	next = s.scan(max(cursor, uint32(part*Shards/parts)<<localBits), uint32((part+1)*Shards/parts), func(b row) bool {
		return !s.isStrict(b) || c.add(b, b.id(), size)
	})
	return c.packer.Take(nil), next
}

// StrictSums hashes the name and the state of each strict bucket. Unlike Sums, it includes recent
// changes and all that a merge could add, so a copy with the same hashes need not be merged.
func (c *Collection) StrictSums(each func(id uint32, name, state uint64)) {
	c.store.walk(false, func(b row) {
		if !c.store.isStrict(b) {
			return
		}
		name := crdt.HashKey(c.store.catalog.get(b.series).name, b.key())
		state := crdt.Mix(crdt.Mix(sumOf(&b.Bucket, name)+b.CellsHash(), uint64(b.Filled)), uint64(b.Touched))
		if !b.IsQuota() { // a quota does not refill, so its Mark does not affect its level, and may differ between nodes
			state = crdt.Mix(state, uint64(b.Mark))
		}
		each(b.id(), name, state)
	})
}

// followMark advances this node's clock of strict limits to the time up to which a received bucket
// was refilled. Otherwise that bucket would not refill until the clock had caught up.
func (s *Store) followMark(l *Limit, mark crdt.Instant) {
	if l.Strict && l.Window == crdt.NoWindow {
		s.cfg.Refill.SetSteady(mark - 2*crdt.Instant(l.Quota().Length())) // a window shorter than a minute rounds that time up
	}
}

// isEstimate reports whether l's clock is only this node's estimate. A saved bucket must not have
// its readings, which other nodes would follow.
func (s *Store) isEstimate(l *Limit) bool { return l.Strict && !s.cfg.Refill.SteadyClock().IsRunning() }

// refillTo returns the clock value up to which two copies are refilled before a merge. The
// parameter mine is the local copy or nil, and mark is the Mark of the other. For an ordinary
// limit, the result is the parameter at. A strict token bucket is refilled only to the later of the
// two Marks, because this node's clock may be ahead of the leader's, and only the leader may add
// tokens.
func refillTo(l *Limit, mine *crdt.Bucket, mark, at crdt.Instant) crdt.Instant {
	switch {
	case !l.Strict || l.Window != crdt.NoWindow:
		return at
	case mine == nil:
		return mark
	}
	return max(mine.Mark, mark)
}
