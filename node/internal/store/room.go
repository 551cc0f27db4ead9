package store

import (
	"slices"
	"sync/atomic"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/plan"
)

// A limit holds max_buckets buckets. For one more, a bucket goes whose key gains at most one token
// by it. Where there is none, new keys share the overflow buckets.
//
// So a flood of invented keys that take one token each pushes out itself, and not the users who
// come after it. One that takes two tokens each does fill the memory, until refill gives them back.
// A key that is pushed out again gains another token: once in some max_buckets/16 new keys, as room
// goes round its shard.

// A customer with a plan, an override or a grant always gets a bucket, and keeps it while anything is used. Such buckets may exceed
// max_buckets by accountRoom: a key such as [org, user] can give one customer any number of them.

// accountRoom is how many buckets a limit may hold beyond max_buckets.
const accountRoom = plan.Most

// hasAccountRoom tells whether some of it is left.
func hasAccountRoom(l *Limit) bool { return l.Held.Load() < int64(l.MaxBuckets)+accountRoom }

func isFull(l *Limit) bool { return l.Held.Load() >= int64(l.MaxBuckets) }

// mayDrop reports whether a bucket may be evicted if its key may gain so much by that. Peers that still hold the bucket add what is taken from
// the new one, which has another slot (retireSlot). A bucket stays if it has been compacted, which would hide the new one; a top-up; a surplus
// of credits, which would pay for new takes in the peers' copies; or a reset that an open reservation has to be compared with.
func (s *Store) mayDrop(l *Limit, b *crdt.Bucket, r crdt.Instant, gain crdt.Milli) bool {
	if b.Gen > l.First || b.IsCompacted() {
		return false
	}
	return b.LevelAt(&l.Definition, r) >= l.Capacity-l.Withheld-gain && b.ToppedUp() == 0 && !b.HasSurplus() && !b.RetainedAt(s.now())
}

// hasExpired reports whether a bucket holds nothing that could still matter.
func (s *Store) hasExpired(l *Limit, b *crdt.Bucket) bool {
	return l.Expired(b, l.Reading()) && !b.RetainedAt(s.now())
}

// makeRoom evicts a bucket of a full limit, or else reports whether a key may have one all the same. Caller holds the shard's lock.
func (s *Store) makeRoom(sh *shard, l *Limit, key string) bool {
	r, hand := l.Reading(), &sh.of(l.Index).hand // where buckets of this limit are, others of it are near
	for steps, tries := min(evictWalk, int(sh.next)-1), evictTry; steps > 0 && tries > 0; steps-- {
		*hand++
		if *hand >= sh.next {
			*hand = 1
		}
		b := sh.row(*hand)
		if b.series != l.Series || limit.IsOverflow(b.key()) {
			continue
		}
		own, gain := s.resolve(b, l), crdt.Token
		if own.Sized() { // l has the size of another key
			own = own.For(b.key())
		}
		if b.customer.HasAccount() || l.Strict {
			gain = 0
		}
		if s.mayDrop(own, &b.Bucket, r, gain) {
			s.evict(b, l.First, l.Counts)
			sh.count(l, EvictedMemory)
			return true
		}
		tries--
	}
	return hasAccountRoom(l) && l.HasAccount(key)
}

// create makes a full bucket for a key that has none, if there is memory for it. Caller holds the shard's lock.
func (s *Store) create(sh *shard, l *Limit, key string, m Mode) row {
	if len(key) > crdt.MaxKey { // front ends hash longer keys, and no batch could hold one
		return row{shard: sh}
	}
	if isFull(l) && !limit.IsOverflow(key) && (m != Admit || !hasAccountRoom(l)) && !s.makeRoom(sh, l, key) {
		return row{shard: sh}
	}
	return sh.insert(s.hash(key), l.Counts, newEntry(key, l.Series, l.Segment(key), crdt.NewBucket(l.Reading())))
}

// slot is what a bucket's new slot is to be called.
func (s *Store) slot() crdt.SlotID { return crdt.SlotID{Writer: s.cfg.Writer, Serial: s.serial.Load()} }

// slotIn returns the slot that a change opens if a bucket has none of its own.
func (s *Store) slotIn(b *crdt.Bucket) crdt.SlotID {
	if s.draft != nil {
		return s.draft.slotIn(b)
	}
	return s.slot()
}

// evict forgets a bucket, and with it the value of this node's slot in it. first and counts are those of its series.
func (s *Store) evict(b row, first uint32, counts *limit.Counts) {
	counts.Held.Add(-1)
	if b.aside {
		s.asideCount(&b.Bucket).Add(-1)
	}
	s.retireSlot(b.entry, first)
	b.shard.mu.Forget()
	b.shard.remove(s.hash(b.key()), b.place)
}

// erase removes a bucket, if there is one, from memory and from the next snapshot. It returns a row without an entry.
func (s *Store) erase(b row) row {
	if b.entry != nil {
		in := s.catalog.get(b.series)
		s.resaveSegment(int(b.segment) - 1)
		s.evict(b, in.first, in.counts)
	}
	return row{shard: b.shard}
}

func (s *Store) asideCount(b *crdt.Bucket) *atomic.Int64 { return &s.aside[min(1, windowOf(b))] }

// retireSlot makes sure that no slot of a bucket about to be forgotten is ever written to again:
// the next one has another serial. It does not raise the serial for buckets that were opened
// before the last time: a flood of keys would use up 32 bits within days. A later generation
// hides what slots there were before it: first is the one that a new bucket would have.
func (s *Store) retireSlot(e *entry, first uint32) {
	last := s.slot()
	drafted := crdt.SlotID{Writer: DraftWriter(last.Writer), Serial: last.Serial}
	if e.Gen > first || e.IsCompacted() || slices.ContainsFunc(e.Slots(), func(s crdt.Slot) bool { return s.Opener() == last || s.Opener() == drafted }) {
		s.serial.CompareAndSwap(last.Serial, last.Serial+1)
	}
}
