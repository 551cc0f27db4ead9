package limiter

import (
	"hash/maphash"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/refusal"
)

const (
	shardBits = 6 // more would push each other out of the caches: five lines are read of each
	shards    = 1 << shardBits
	localBits = 30 - shardBits // of an id: the place within its shard
	chunkSize = 256            // entries allocated at once
	evictTry  = 16             // buckets of a limit looked at for one that may go, when it is full
	evictWalk = 512            // and of all limits, to find those
)

// table holds the buckets. An id names a place in it: shard in the upper bits, place in the
// shard (from 1) in the lower; 0 is no bucket's id. Ids are reused after an eviction, which
// harms nobody: an id noted earlier then merely sends another bucket along.
//
// A shard's index is open addressing over words of (tag, place), the entries lie in chunks
// that never move. A bucket with a 16-byte key and one writer costs some 160 bytes.
type table struct {
	shards [shards]shard // first, so that each begins a cache line
	seed   maphash.Seed
	writer crdt.Writer   // of this process's slots
	serial atomic.Uint32 // of new ones; see retireSlot
}

// A shard is four cache lines. A take of a known key needs the first only, and the second
// when it is the first since the last round to change the bucket.
type shard struct {
	mu     refusal.Lock // guards everything below but the last refusal; never held across I/O or a channel
	recent recent
	index  []uint64 // tag<<32 | place; 0: free
	chunks []*[chunkSize]entry

	dirty  []uint32 // places changed here since the last drain, each once
	tally  []tally  // by limit
	next   uint32   // places below were used before
	number uint32   // in the table
	live   int

	backup map[uint32]allowance
	free   []uint32            // places to reuse
	echoes map[uint32]struct{} // places that some peer lacks something of, to be told in time
	_      [24]byte

	refused refusal.Last
	_       [24]byte
}

// An entry has 128 bytes. A take that is refused needs the first 64 only.
type entry struct {
	key     string
	limit   uint16 // identity: of the limit and its policy
	segment uint8  // that it is kept in, plus 1; 0: nobody lives here
	dirty   dirty
	tag     uint32
	crdt.Bucket
	room [1]crdt.Slot // of the bucket, while it knows one writer only: most never know another

	customer limit.Customer
}

// of is a limit with the numbers that hold for the entry, and tells whether its customer is blocked. Caller holds the shard's lock.
func (e *entry) of(l *Limit) (_ *Limit, blocked bool) { return l.Of(e.key, &e.Bucket, &e.customer) }

// own is of, for a limit that may have the plan or the size of another key.
func (e *entry) own(l *Limit) *Limit {
	if l, _ = e.of(l); l.Sized() {
		return l.For(e.key)
	}
	return l
}

func (e *entry) live() bool { return e.segment != 0 }

// row is an entry in its place, while the shard's lock is held. The entry is nil where there is no bucket.
type row struct {
	*entry
	shard *shard
	place uint32
}

func (b row) id() uint32 { return b.shard.number<<localBits | b.place }

func (b row) unlock() { b.shard.mu.Unlock() }

// touch notes that this node changed the bucket, so that the next round tells it.
func (b row) touch(what dirty) {
	if b.dirty == clean {
		b.shard.dirty = append(b.shard.dirty, b.place)
	}
	b.dirty = max(b.dirty, what)
}

func newTable(writer crdt.Writer) *table {
	t := &table{seed: maphash.MakeSeed(), writer: writer}
	t.serial.Store(1)
	for i := range t.shards {
		s := &t.shards[i]
		s.index = make([]uint64, 16)
		s.next, s.number = 1, uint32(i)
	}
	return t
}

// hash is seeded: a stranger cannot aim at one shard. It is the same for all limits: one lock does for those of a request
// that have one key.
func (t *table) hash(key string) uint64 { return maphash.String(t.seed, key) }

// tag is what a shard's index knows of a bucket. Upper bits of the hash choose the shard.
func tag(hash uint64, limit uint16) uint32 { return uint32(hash) ^ uint32(limit)*0x9e3779b9 }

func (t *table) shard(hash uint64) *shard { return &t.shards[hash>>(64-shardBits)] }

func shardNumber(hash uint64) int { return int(hash >> (64 - shardBits)) }

// at is the entry at a place, which must have been used before.
func (s *shard) at(place uint32) *entry { return &s.chunks[place/chunkSize][place%chunkSize] }

// row is what lives at a place, which must have been used before.
func (s *shard) row(place uint32) row { return row{s.at(place), s, place} }

// find looks a key up. Caller holds the lock.
func (s *shard) find(hash uint64, limit uint16, key string) row {
	tag, index := tag(hash, limit), s.index
	for i := int(tag); ; i++ {
		word := index[i&(len(index)-1)]
		if word == 0 {
			return row{shard: s}
		}
		if uint32(word>>32) != tag {
			continue
		}
		if e := s.at(uint32(word)); e.limit == limit && e.key == key {
			return row{e, s, uint32(word)}
		}
	}
}

// insert adds a key that is not there, with a copy of the key. There is no entry when the
// shard is full, at 4 million buckets.
func (s *shard) insert(hash uint64, l *Limit, key string, b crdt.Bucket) row {
	var place uint32
	if n := len(s.free); n > 0 {
		place = s.free[n-1]
		s.free = s.free[:n-1]
	} else {
		if s.next > placeMask {
			return row{shard: s}
		}
		place = s.next
		s.next++
		if int(place/chunkSize) == len(s.chunks) {
			s.chunks = append(s.chunks, new([chunkSize]entry))
		}
	}
	if (s.live+1)*4 > len(s.index)*3 {
		s.grow()
	}
	e := s.at(place)
	*e = entry{key: strings.Clone(key), limit: l.ID, segment: uint8(1 + l.Segment(key)), dirty: e.dirty, tag: tag(hash, l.ID), Bucket: b}
	e.Bucket.MoveInto(e.room[:])
	s.link(e.tag, place)
	s.live++
	l.Held.Add(1)
	return row{e, s, place}
}

func (s *shard) link(tag, place uint32) {
	mask := uint32(len(s.index) - 1)
	i := tag & mask
	for s.index[i] != 0 {
		i = (i + 1) & mask
	}
	s.index[i] = uint64(tag)<<32 | uint64(place)
}

func (s *shard) grow() {
	old := s.index
	s.index = make([]uint64, 2*len(old))
	for _, w := range old {
		if w != 0 {
			s.link(uint32(w>>32), uint32(w))
		}
	}
}

// remove forgets the bucket at a place. Its dirty mark stays with the place.
func (s *shard) remove(place uint32) {
	e := s.at(place)
	mask := uint32(len(s.index) - 1)
	i := e.tag & mask
	for uint32(s.index[i]) != place {
		i = (i + 1) & mask
	}
	// Close the gap: move back every later word of the run that may stand here.
	for j := (i + 1) & mask; s.index[j] != 0; j = (j + 1) & mask {
		home := uint32(s.index[j]>>32) & mask
		if (j-home)&mask >= (j-i)&mask {
			s.index[i] = s.index[j]
			i = j
		}
	}
	s.index[i] = 0
	*e = entry{dirty: e.dirty}
	delete(s.backup, place)
	s.free = append(s.free, place)
	s.live--
}

// stride is how many places a walk looks at between taking a lock and giving it back: so few
// that a take that waits for it need not be put to sleep.
const stride = 64

// walk calls f for every live bucket, under its shard's lock. It goes from shard to shard
// after each stride: a take that waits for one gets it long before the walk is back. What comes
// or goes meanwhile f may miss.
//
// One of the 64 locks is always held during a walk, so one take in 64 would have to wait. One that has time rests half of it.
func (t *table) walk(rests bool, f func(b row)) {
	for from, more := uint32(0), true; more; from += stride {
		began := time.Now()
		more = false
		for i := range t.shards {
			more = t.shards[i].walk(from, f) || more
		}
		if rests && more {
			time.Sleep(time.Since(began))
		}
	}
}

// walk is one stride from a place on. It tells whether there are places behind it.
func (s *shard) walk(from uint32, f func(b row)) (more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for place := max(1, from); place < min(s.next, from+stride); place++ {
		if b := s.row(place); b.live() {
			f(b)
		}
	}
	return from+stride < s.next
}
