package store

import (
	"unsafe"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// In a large table, finding a bucket is three cache misses in a row: the index, the entry and its
// key. That is most of the cost of packing or merging it. The misses of several buckets overlap
// only if no lock is taken between them, and no branch depends on them. So buckets are handled in
// groups, and each of the three is loaded for the whole group before the next.
const aheadEntries = 16

// readAhead returns the next entries of the batch, also if an error follows them. Their slots are
// valid until the next call.
func (c *Collection) readAhead() ([]crdt.Entry, error) {
	for i := range c.ahead {
		if ok, err := c.reader.NextInto(&c.ahead[i]); !ok {
			return c.ahead[:i], err
		}
	}
	return c.ahead[:], nil
}

// prefetch loads the buckets of entries into the CPU's cache.
func (c *Collection) prefetch(entries []crdt.Entry) {
	if len(entries) < 2 {
		return
	}
	force := c.store.InForce()
	wanted := make([]Wanted, 0, MaxPrefetch)
	for i := range entries {
		if l := c.last.of(force, &entries[i]); l != nil {
			wanted = append(wanted, Wanted{l, keyOf(&entries[i])})
		}
	}
	c.loaded += c.store.Prefetch(wanted)
}

// MaxPrefetch is the most buckets for one call of Prefetch.
const MaxPrefetch = aheadEntries

// Wanted names a bucket, which need not exist.
type Wanted struct {
	Limit *Limit
	Key   string
}

// Prefetch loads buckets into the CPU's cache. Its result only keeps the compiler from removing the
// loads.
func (s *Store) Prefetch(buckets []Wanted) (loaded uint64) {
	var in [MaxPrefetch]*shard
	var tags [MaxPrefetch]uint32
	var locked uint64
	for i, b := range buckets {
		hash := s.hash(b.Key)
		in[i], tags[i] = s.shard(hash), tag(hash, b.Limit.Series)
		locked |= 1 << shardNumber(hash)
	}
	s.lock(locked)
	defer s.unlock(locked)
	for i, sh := range in[:len(buckets)] {
		loaded += sh.index[int(tags[i])&(len(sh.index)-1)]
	}
	found := make([]*entry, 0, MaxPrefetch)
	for i, sh := range in[:len(buckets)] {
		if pos := sh.firstWithTag(tags[i]); pos != 0 {
			found = append(found, sh.at(pos))
		}
	}
	return loaded + prefetchEntries(found)
}

// firstWithTag returns the position of the first entry with this tag, which is most likely the one
// that shard.find will return, or 0. It reads only the index.
func (s *shard) firstWithTag(tag uint32) (pos uint32) {
	for i := int(tag); ; i++ {
		if word := s.index[i&(len(s.index)-1)]; word == 0 || uint32(word>>32) == tag {
			return uint32(word)
		}
	}
}

// prefetchAt reads both cache lines of the entries at some positions. The caller holds the lock.
func (s *shard) prefetchAt(positions []uint32) (sum uint64) {
	for _, pos := range positions {
		e := s.at(pos)
		sum += uint64(e.series) + uint64(e.customer.Asked)
	}
	return sum
}

// prefetchEntries reads both cache lines of each entry, and then the keys and the slots. The caller
// holds the locks of their shards.
func prefetchEntries(entries []*entry) (sum uint64) {
	for _, e := range entries {
		sum += uint64(e.series) + uint64(e.customer.Asked)
	}
	for _, e := range entries {
		if e.key() != "" {
			sum += uint64(e.key()[0])
		}
		if slots := e.Slots(); len(slots) > len(e.room) {
			sum += uint64(slots[0].Writer) + uint64(slots[len(slots)-1].N)
		}
	}
	return sum
}

// lastLimit caches the result of InForce.Of, as most entries have the same limit as the one before.
type lastLimit struct {
	force  *limit.InForce
	name   string
	policy crdt.Policy
	limit  *Limit
}

func (c *lastLimit) of(force *limit.InForce, e *crdt.Entry) *Limit {
	if c.force != force || c.name != e.Limit || c.policy != e.Policy {
		*c = lastLimit{force, e.Limit, e.Policy, force.Of(e.Limit, e.Policy)}
	}
	return c.limit
}

// keyOf returns an entry's key without copying it. It is part of the batch, so it must not be kept:
// shard.insert makes a copy.
func keyOf(e *crdt.Entry) string { return unsafe.String(unsafe.SliceData(e.Key), len(e.Key)) }
