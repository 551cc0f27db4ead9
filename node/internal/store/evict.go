package store

import (
	"slices"
	"sync/atomic"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/plan"
)

// A limit holds max_buckets buckets. To make room for another, the node evicts a bucket whose key
// gains at most one token by that. If it finds none, new keys share the overflow buckets.
//
// So a flood of invented keys that take one token each evicts its own buckets, and leaves room for
// real users. A flood that takes two tokens per key does fill the memory, until those have
// refilled. A key gains another token each time it is evicted, which happens about once per
// max_buckets/16 new keys.
//
// A customer with a plan, an override or a top-up always gets a bucket, and keeps it while anything
// is used. So does every key that has a bucket in a limit for which keepsUsage is true.

// accountRoom is how many buckets of such customers, and of peers, a limit may hold beyond
// max_buckets. They need a bound, because a key such as [org, user] can give one customer any
// number of buckets.
const accountRoom = plan.Most

// hasAccountRoom reports whether a limit has not used up its accountRoom.
func hasAccountRoom(l *Limit) bool { return l.Held.Load() < int64(l.MaxBuckets)+accountRoom }

func isFull(l *Limit) bool { return l.Held.Load() >= int64(l.MaxBuckets) }

// keepsUsage reports whether a limit evicts only buckets without usage. One token is all that a
// single-use quota gives, and what lifts a ban after one request.
func keepsUsage(l *Limit) bool {
	return l.Strict || l.IsSingleUse() || l.CountWhen != nil && l.Capacity == crdt.Token
}

// mayDrop reports whether a bucket may be evicted. An evicted key starts again with a full bucket,
// and the parameter gain is the most that it may gain by that. Later takes use a new slot (see
// retireSlot), so peers that still have the old bucket add them to it.
func (s *Store) mayDrop(l *Limit, b *crdt.Bucket, r crdt.Instant, gain crdt.Milli) bool {
	if keepsUsage(l) {
		gain = 0
	}
	switch {
	case b.Gen > l.First || b.IsCompacted(): // peers keep the compacted bucket, and would ignore the takes from a new one
		return false
	case b.LevelAt(&l.Definition, r) < l.Capacity-l.Withheld-gain || b.ToppedUp() != 0:
		return false
	case b.HasSurplus(): // credits exceed the usage, and in the peers' copies that surplus would cancel the takes from a new bucket
		return false
	}
	return !b.RetainedAt(s.now()) // an open reservation may need the time of its last reset
}

// hasExpired reports whether a bucket holds nothing that could still matter.
func (s *Store) hasExpired(l *Limit, b *crdt.Bucket) bool {
	return l.Expired(b, l.Reading()) && !b.RetainedAt(s.now())
}

// makeRoom reports whether a key may have a new bucket, after it has evicted another one if the
// limit may not grow. Caller holds the shard's lock.
func (s *Store) makeRoom(sh *shard, l *Limit, key string, m Mode) bool {
	switch {
	case limit.IsOverflow(key), m == Admit && hasAccountRoom(l):
		return true
	case isFull(l):
		return s.evictOne(sh, l, crdt.Token) || hasAccountRoom(l) && l.HasAccount(key)
	case s.isClosed(l):
		return s.evictUnused(sh, l) || m != Create || s.isKnown(sh, l, key)
	}
	return true
}

// evictUnused is evictOne for a bucket without usage. After a failure it waits for the clock's next
// tick, because a flooded quota has none.
func (s *Store) evictUnused(sh *shard, l *Limit) bool {
	r, failedAt := l.LastTick(), &sh.of(l.Index).noneUnusedAt
	if r == *failedAt {
		return false
	}
	if s.evictOne(sh, l, 0) {
		return true
	}
	*failedAt = r
	return false
}

// evictOne tries to evict a bucket of a limit whose key gains at most so much by that, and reports
// whether it did. Caller holds the shard's lock.
func (s *Store) evictOne(sh *shard, l *Limit, most crdt.Milli) bool {
	r, hand := l.Reading(), &sh.of(l.Index).hand // resume at the previous position, because buckets of one limit tend to be neighbors
	for steps, tries := min(evictWalk, int(sh.next)-1), evictTry; steps > 0 && tries > 0; steps-- {
		*hand++
		if *hand >= sh.next {
			*hand = 1
		}
		b := sh.row(*hand)
		if !isCandidate(b, l, most) {
			continue
		}
		if s.mayEvict(b, l, r, most) {
			s.evictEarly(b, l)
			return true
		}
		tries--
	}
	return false
}

// isCandidate reports whether a bucket is one of l that mayEvict can be asked about.
func isCandidate(b row, l *Limit, most crdt.Milli) bool {
	return b.series == l.Series && !limit.IsOverflow(b.key()) && (most > 0 || !b.is(holdsPlace))
}

// mayEvict reports whether a bucket of l may go, if a key may gain at most so much by that.
func (s *Store) mayEvict(b row, l *Limit, r crdt.Instant, most crdt.Milli) bool {
	own, gain := s.resolve(b, l), most
	if own.Sized() { // l has the caller-supplied size of the new key, not of this one
		own = own.For(b.key())
	}
	if b.customer.HasAccount() {
		gain = 0
	}
	return s.mayDrop(own, &b.Bucket, r, gain)
}

// evictEarly evicts a bucket that has not expired.
func (s *Store) evictEarly(b row, l *Limit) {
	s.noteDiscarded(l, &b.Bucket)
	s.bury(b, l.Name)
	s.journalEviction(b, l)
	s.evict(b, l.First, l.Counts)
	b.shard.count(l, EvictedMemory)
}

// create makes a full bucket for a key that has none, if there is memory for it. Caller holds the
// shard's lock.
func (s *Store) create(sh *shard, l *Limit, key string, m Mode) row {
	if len(key) > crdt.MaxKey { // front ends hash longer keys, and no batch could hold one
		return row{shard: sh}
	}
	if !s.makeRoom(sh, l, key, m) {
		return row{shard: sh}
	}
	if m == Create {
		s.countOwn(sh)
	} else {
		sh.added.Copied++
	}
	return sh.insert(s.hash(key), l.Counts, newEntry(key, l.Series, l.Segment(key), crdt.NewBucket(l.Reading())))
}

// createForUsage is create for a peer's bucket that could not be evicted. That gets room beyond
// max_buckets if it must. A node adds no key of its own there, so each peer can add at most as many.
func (s *Store) createForUsage(sh *shard, l *Limit, key string) row {
	if b := s.create(sh, l, key, Copy); b.entry != nil {
		return b
	}
	return s.create(sh, l, key, Admit)
}

// slot returns the ID for a new slot of this node.
func (s *Store) slot() crdt.SlotID { return crdt.SlotID{Writer: s.cfg.Writer, Serial: s.serial.Load()} }

// slotIn returns the ID of the slot that a change opens if this node has none in the bucket yet.
func (s *Store) slotIn(b *crdt.Bucket) crdt.SlotID {
	if s.draft != nil {
		return s.draft.slotIn(b)
	}
	return s.slot()
}

// evict removes a bucket from memory, and with it the value of this node's slot. The parameters
// first and counts come from the bucket's series.
func (s *Store) evict(b row, first uint32, counts *limit.Counts) {
	counts.Held.Add(-1)
	if b.is(setAside) {
		s.asideCount(&b.Bucket).Add(-1)
	}
	s.retireSlot(b.entry, first)
	b.shard.mu.Forget()
	b.shard.remove(s.hash(b.key()), b.pos)
}

// erase removes a bucket, if there is one, from memory and from the next snapshot. It returns a row
// without an entry.
func (s *Store) erase(b row) row {
	if b.entry != nil {
		in := s.catalog.get(b.series)
		s.resaveSegment(int(b.segment) - 1)
		s.evict(b, in.first, in.counts)
	}
	return row{shard: b.shard}
}

func (s *Store) asideCount(b *crdt.Bucket) *atomic.Int64 { return &s.aside[min(1, windowOf(b))] }

// retireSlot is called before a bucket is forgotten. Peers still have this node's slot in it, so a
// new slot with the same ID would start below their value, and its takes would be lost. retireSlot
// therefore raises the serial for new slots. It does so only if the bucket may have had a slot with
// the present serial, because a flood of keys would otherwise use up 32 bits within days. A
// compacted bucket may have had any slot. first is the generation of a bucket that has not been
// compacted.
func (s *Store) retireSlot(e *entry, first uint32) {
	last := s.slot()
	drafted := crdt.SlotID{Writer: DraftWriter(last.Writer), Serial: last.Serial}
	if e.Gen > first || e.IsCompacted() || slices.ContainsFunc(e.Slots(), func(s crdt.Slot) bool { return s.Opener() == last || s.Opener() == drafted }) {
		s.serial.CompareAndSwap(last.Serial, last.Serial+1)
	}
}
