package limiter

import (
	"slices"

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

// isFull tells whether the limit holds as many buckets as it may.
func isFull(l *Limit) bool { return l.Held.Load() >= int64(l.MaxBuckets) }

// mayForget tells whether a bucket may go that has been used for up to `used`: what was taken
// beyond that, its key cannot take again, on any node. Peers that still hold the bucket add
// what is taken from the new one, as that has another slot (retireSlot). They cannot if theirs is of a
// later generation than the new one, which it would hide: such a bucket stays until it is absent. So does one with a top-up, and
// one with a surplus of credits: in the peers' copies, that would pay for what is taken from the new one.
func mayForget(l *Limit, b *crdt.Bucket, r crdt.Instant, used crdt.Milli) bool {
	return b.Gen <= l.First && b.LevelAt(&l.Definition, r) >= l.Capacity-l.Withheld-used && b.ToppedUp() == 0 && !b.HasSurplus()
}

// makeRoom makes sure that the limit may hold one more bucket, if need be at the price of another.
// An overflow bucket always has room. Caller holds the shard's lock.
func (t *table) makeRoom(s *shard, l *Limit, key string) bool {
	if !isFull(l) || limit.IsOverflow(key) {
		return true
	}
	r, tries, hand := l.Reading(), 0, &s.tallyOf(l.Index).hand // where buckets of this limit are, others of it are near
	for range min(evictWalk, int(s.next)-1) {
		if tries == evictTry {
			break
		}
		if *hand++; *hand >= s.next {
			*hand = 1
		}
		b := s.row(*hand)
		if !b.live() || b.limit != l.ID || limit.IsOverflow(b.key) {
			continue
		}
		own, gain := b.own(l), crdt.Token
		if b.customer.HasAccount() || l.Strict {
			gain = 0
		}
		if mayForget(own, &b.Bucket, r, gain) {
			t.evict(b, l)
			s.tallyOf(l.Index).evictedMemory++
			return true
		}
		tries++
	}
	return hasAccountRoom(l) && l.HasAccount(key)
}

// find locks a key's shard, and looks for its bucket.
func (t *table) find(l *Limit, key string) row {
	h := t.hash(key)
	s := t.shard(h)
	s.mu.Lock()
	return s.find(h, l.ID, key)
}

// getOrCreate locks a key's shard, and finds its bucket or makes a full one. There is no entry if there is no memory for it.
func (t *table) getOrCreate(l *Limit, r crdt.Instant, key string) row {
	b := t.find(l, key)
	if b.entry == nil {
		return t.create(b.shard, l, r, key)
	}
	b.of(l) // applies an erasure, or the end of an override
	return b
}

// create makes a full bucket for a key that has none, if there is memory for it. Caller holds the shard's lock.
func (t *table) create(s *shard, l *Limit, r crdt.Instant, key string) row {
	if !t.makeRoom(s, l, key) {
		return row{shard: s}
	}
	return s.insert(t.hash(key), l, key, crdt.NewBucket(r))
}

// admit is create for a bucket that must not be lost: it goes beyond max_buckets, and evicts nothing while it can.
func (t *table) admit(s *shard, l *Limit, r crdt.Instant, key string) row {
	if !hasAccountRoom(l) {
		return t.create(s, l, r, key)
	}
	return s.insert(t.hash(key), l, key, crdt.NewBucket(r))
}

// slot is what a bucket's new slot is to be called.
func (t *table) slot() crdt.SlotID {
	return crdt.SlotID{Writer: t.writer, Serial: t.serial.Load()}
}

// evict forgets a bucket, and with it the value of this node's slot in it.
func (t *table) evict(b row, l *Limit) {
	t.retireSlot(b.entry, l.First)
	b.shard.mu.Forget()
	b.shard.remove(b.place)
	l.Held.Add(-1)
}

// retireSlot makes sure that no slot of a bucket about to be forgotten is ever written to again:
// the next one has another serial. It does not raise the serial for buckets that were opened
// before the last time: a flood of keys would use up 32 bits within days. A later generation
// hides what slots there were before it: first is the one that a new bucket would have.
func (t *table) retireSlot(e *entry, first uint32) {
	last := t.slot()
	if e.Gen > first || slices.ContainsFunc(e.Slots(), func(s crdt.Slot) bool { return s.Opener() == last }) {
		t.serial.CompareAndSwap(last.Serial, last.Serial+1)
	}
}
