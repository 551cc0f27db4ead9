package store

import (
	"cmp"

	"github.com/openclaw/edge/crdt"
)

// isStrict reports whether a leader of strict limits needs a bucket. That includes a quota's usage that is set aside, which a revert must not allow again.
func (s *Store) isStrict(b row, withAside bool) bool {
	if l := s.holder(b); l != nil {
		return l.Strict && !l.Stale(&b.Bucket)
	}
	r := s.recordOf(b)
	l := cmp.Or(r.was, s.InForce().Find(r.name))
	return withAside && s.isReplicated(&r) && (l == nil || l.Strict)
}

// PackStrict returns a batch of at most size bytes with strict buckets from one part of the table, which is divided into parts. It starts at a
// cursor. next is the
// cursor for the rest, or 0.
func (s *Store) PackStrict(part, parts int, cursor uint32, size int) (batch []byte, next uint32) {
	c, withAside := Collection{store: s}, s.allKnow(asideSince)
	c.packer.Reset(s.InForce().Set.Edition)
	next = s.scan(max(cursor, uint32(part*Shards/parts)<<localBits), uint32((part+1)*Shards/parts), func(b row) bool {
		return !s.isStrict(b, withAside) || c.add(b, b.id(), size, asideSince)
	})
	return c.packer.Take(nil), next
}

// StrictSums hashes the name and the state of each strict bucket. Unlike Sums, it includes recent changes and all that a merge could add, so a
// copy with the same hashes need not be merged.
func (c *Collection) StrictSums(each func(id uint32, name, state uint64)) {
	withAside := c.store.allKnow(asideSince)
	c.store.walk(false, func(b row) {
		if !c.store.isStrict(b, withAside) {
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

// followMark moves the clock of strict limits up to the mark of a bucket that this node receives, which would not refill before that.
func (s *Store) followMark(l *Limit, mark crdt.Instant) {
	if l.Strict && l.Window == crdt.NoWindow {
		s.cfg.Refill.SetSteady(mark - 2*crdt.Instant(l.Quota().Length())) // the marks of a short window are rounded up
	}
}

// refillTo returns the reading at which to merge a copy with this mark into mine, which may be nil. That is at, except for a strict limit: a node
// that only stores its buckets must not refill them, as its clock may be ahead of the leader's, by a whole step for a short window.
func refillTo(l *Limit, mine *crdt.Bucket, mark, at crdt.Instant) crdt.Instant {
	switch {
	case !l.Strict || l.Window != crdt.NoWindow:
		return at
	case mine == nil:
		return mark
	}
	return max(mine.Mark, mark)
}
