package store

import (
	"hash/maphash"
	"math/bits"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/store/refusal"
	"github.com/openclaw/edge/node/internal/support/memory"
)

const (
	shardBits = 6 // more shards would push each other out of the CPU's caches
	Shards    = 1 << shardBits
	localBits = 30 - shardBits // the bits of an ID below the shard's number
	chunkSize = 256            // entries that are allocated at once
	evictTry  = 16             // how many buckets of a full limit evictOne considers for eviction
	evictWalk = 512            // how many entries evictOne may read to find them, because a shard also holds other limits' buckets
)

// The table is a hash table in 64 shards. An entry's position in its shard (pos) is counted from 1.
// An ID has the shard's number in its upper bits and the position in the lower ones. Positions are
// reused after an eviction. That is harmless, because an old ID then only makes gossip send another
// bucket.
//
// A shard's index uses open addressing, and its entries lie in chunks that never move. A bucket
// with a 16-byte key and one writer takes about 160 bytes.

// A shard fills four cache lines. A take from an existing bucket needs only the first. It also
// needs the second if it is the bucket's first change since the last gossip round.
type shard struct {
	mu     refusal.Lock // guards all fields except refused and needsDrain; never held across I/O or a channel
	recent recent
	index  []uint64 // tag<<32 | pos; 0: free
	chunks []*[chunkSize]entry

	dirty      []uint32   // the positions of the buckets that have changed since the last Drain, without duplicates
	limits     []perLimit // by Limit.Index
	next       uint32     // the lowest position that has never been used
	number     uint32     // the index in table.shards
	live       int32
	needsDrain atomic.Bool // dirty is not empty. Drain reads it without the lock

	backup map[uint32]allowance
	free   []uint32        // positions to reuse
	echoes map[uint32]bool // positions of buckets to send because a peer's copy is incomplete; see Store.echo
	notes  map[uint32]note // the notes of the buckets that are set aside, by position
	newer  map[uint32]bool // see Store.noteNewer
	added  memory.Added

	refused  refusal.Last
	carried  map[uint32]carried
	segments *[]uint8 // entry.segment by position; see walkSegments. A slice itself would need a fifth line
	_        [8]byte
}

// An entry has 128 bytes. A denied take reads only the first 64. The key is not a string field,
// whose length would take 8 bytes instead of 1.
type entry struct {
	keyData *byte
	series  uint32
	keyLen  uint8
	segment uint8 // the snapshot segment that saves the bucket, plus 1; 0: the entry is free
	dirty   dirty
	flags   entryFlags
	crdt.Bucket
	room [1]crdt.Slot // holds the bucket's slot while it has only one, which saves most buckets an allocation

	customer limit.Customer
}

type entryFlags uint8

const (
	setAside   entryFlags = 1 << iota // the bucket is set aside, and has a note in shard.notes
	buried                            // it has a tombstone, and no snapshot has copied it since
	holdsPlace                        // it stays until its window ends, even if unused; see holdPlace
	marked                            // Store.markDirty has seen its last touch
)

func (e *entry) is(flag entryFlags) bool { return e.flags&flag != 0 }

// newEntry returns an entry with a copy of the key, which must have at most crdt.MaxKey bytes.
func newEntry(key string, series uint32, segment int, b crdt.Bucket) entry {
	return entry{keyData: unsafe.StringData(strings.Clone(key)), keyLen: uint8(len(key)), series: series, segment: uint8(1 + segment), Bucket: b}
}

func (e *entry) key() string { return unsafe.String(e.keyData, e.keyLen) }

func (e *entry) live() bool { return e.segment != 0 }

// row is an entry with its location. It is valid while the shard's lock is held. Its entry is nil
// if a lookup has found no bucket.
type row struct {
	*entry
	shard *shard
	pos   uint32
}

func (b row) id() uint32 {
	if b.entry == nil {
		return 0
	}
	return b.shard.number<<localBits | b.pos
}

func (b row) unlock() { b.shard.mu.Unlock() }

// touch records that this node has changed the bucket, so that the next gossip round sends it.
func (b row) touch(what dirty) {
	if b.dirty == clean {
		if len(b.shard.dirty) == 0 {
			b.shard.needsDrain.Store(true)
		}
		b.shard.dirty = append(b.shard.dirty, b.pos)
	}
	b.dirty = max(b.dirty, what)
	b.flags &^= marked
}

// hash is seeded, so that an attacker cannot choose keys of one shard. It does not depend on the
// limit, so a request needs only one lock for all limits with the same key.
func (s *Store) hash(key string) uint64 {
	if s.fixed != 0 {
		return crdt.Mix(s.fixed, crdt.HashKey("", key))
	}
	return maphash.String(s.seed, key)
}

// FixHash makes the shard of each key depend only on a seed, so that a test can be replayed.
// Package maphash cannot do that, because it has a secret for each process. The store must not have
// been used yet.
func (s *Store) FixHash(seed uint64) { s.fixed = seed | 1 }

// tag returns the value that identifies a bucket in its shard's index. It uses the lower half of
// the hash, because the upper bits choose the shard.
func tag(hash uint64, series uint32) uint32 { return uint32(hash) ^ series*0x9e3779b9 }

func (s *Store) shard(hash uint64) *shard { return &s.shards[shardNumber(hash)] }

func shardNumber(hash uint64) int { return int(hash >> (64 - shardBits)) }

// at returns the entry at a position in the shard, which must be below s.next.
func (s *shard) at(pos uint32) *entry { return &s.chunks[pos/chunkSize][pos%chunkSize] }

// row returns the row at a position in the shard, which must be below s.next. Its entry may be free.
func (s *shard) row(pos uint32) row { return row{s.at(pos), s, pos} }

// find returns the row of a key in a series. Caller holds the lock.
func (s *shard) find(hash uint64, series uint32, key string) row {
	tag, index := tag(hash, series), s.index
	for i := int(tag); ; i++ {
		word := index[i&(len(index)-1)]
		if word == 0 {
			return row{shard: s}
		}
		if uint32(word>>32) != tag {
			continue
		}
		if e := s.at(uint32(word)); e.series == series && e.key() == key {
			return row{e, s, uint32(word)}
		}
	}
}

// insert adds an entry whose key is not there. The row has no entry if the shard is full, at 4
// million buckets.
func (s *shard) insert(hash uint64, counts *limit.Counts, from entry) row {
	var pos uint32
	if n := len(s.free); n > 0 {
		pos = s.free[n-1]
		s.free = s.free[:n-1]
		if chunk := &s.chunks[pos/chunkSize]; *chunk == &releasedChunk {
			*chunk = new([chunkSize]entry)
		}
		from.dirty = s.at(pos).dirty // the position may still be in s.dirty, and must not be added twice
	} else {
		from.dirty = clean // not read from the new position: on an untouched page, that would cost a second page fault

		if s.next > posMask {
			return row{shard: s}
		}
		pos = s.next
		s.next++
		if int(pos/chunkSize) == len(s.chunks) {
			s.chunks = append(s.chunks, new([chunkSize]entry))
			*s.segments = append(*s.segments, make([]uint8, chunkSize)...)
		}
	}
	if int(s.live+1)*4 > len(s.index)*3 {
		s.resize(2 * len(s.index))
	}
	e := s.at(pos)
	*e = from
	e.MoveInto(e.room[:])
	(*s.segments)[pos] = e.segment
	s.link(tag(hash, e.series), pos)
	counts.Held.Add(1)
	s.live++
	return row{e, s, pos}
}

func (s *shard) link(tag, pos uint32) {
	mask := uint32(len(s.index) - 1)
	i := tag & mask
	for s.index[i] != 0 {
		i = (i + 1) & mask
	}
	s.index[i] = uint64(tag)<<32 | uint64(pos)
}

func (s *shard) resize(words int) {
	old := s.index
	s.index = make([]uint64, words)
	for _, w := range old {
		if w != 0 {
			s.link(uint32(w>>32), uint32(w))
		}
	}
}

// remove frees the entry at a position. The entry keeps its field dirty, because the position may
// still be in s.dirty, and must not be added twice.
func (s *shard) remove(hash uint64, pos uint32) {
	e := s.at(pos)
	mask := uint32(len(s.index) - 1)
	i := tag(hash, e.series) & mask
	for uint32(s.index[i]) != pos {
		i = (i + 1) & mask
	}
	// Close the gap in the index: move each later word of the probe sequence back, unless that
	// would put it before its home position.
	for j := (i + 1) & mask; s.index[j] != 0; j = (j + 1) & mask {
		home := uint32(s.index[j]>>32) & mask
		if (j-home)&mask >= (j-i)&mask {
			s.index[i] = s.index[j]
			i = j
		}
	}
	s.index[i] = 0
	*e = entry{dirty: e.dirty}
	(*s.segments)[pos] = 0
	delete(s.backup, pos)
	delete(s.carried, pos)
	delete(s.echoes, pos)
	delete(s.notes, pos)
	if len(s.notes) == 0 {
		s.notes = nil
	}
	s.free = append(s.free, pos)
	s.live--
}

// stride is how many entries a walk visits each time it locks a shard. They are so few that a
// waiting take spins instead of being put to sleep.
const stride = 64

// walk calls f for every bucket, under its shard's lock. It moves to the next shard after each
// stride, so a waiting take gets the lock long before the walk returns. It may miss buckets that
// are created or evicted meanwhile.
//
// A walk always holds one of the 64 locks, so one take in 64 has to wait. If the parameter rests is
// true, it sleeps half of the time.
func (s *Store) walk(rests bool, f func(b row)) {
	for from, more := uint32(0), true; more; from += stride {
		began := time.Now()
		more = false
		for i := range s.shards {
			more = s.shards[i].walk(from, f) || more
		}
		if rests {
			time.Sleep(time.Since(began))
		}
	}
}

// walk visits up to stride entries, starting at the given position. It reports whether more entries
// follow.
func (s *shard) walk(from uint32, f func(b row)) (more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pos := max(1, from); pos < min(s.next, from+stride); pos++ {
		if b := s.row(pos); b.live() {
			f(b)
		}
	}
	return from+stride < s.next
}

// scan visits the buckets in the order of their IDs. It starts at the ID in the parameter from, and
// stops before the shard endShard. If visit returns false, scan stops and returns that bucket's ID.
// Otherwise it returns 0.
func (s *Store) scan(from, endShard uint32, visit func(b row) bool) (next uint32) {
	for i, pos := from>>localBits, from&posMask; i < endShard && next == 0; i, pos = i+1, 0 {
		for more := true; more && next == 0; pos += stride {
			more = s.shards[i].walk(pos, func(b row) {
				if next == 0 && !visit(b) {
					next = b.id()
				}
			})
		}
	}
	return next
}

func (s *Store) lockShard(key string) *shard {
	sh := s.shard(s.hash(key))
	sh.mu.Lock()
	return sh
}

// lockRow locks a key's shard, and looks for its bucket.
func (s *Store) lockRow(l *Limit, key string) row {
	hash := s.hash(key)
	sh := s.shard(hash)
	sh.mu.Lock()
	return sh.find(hash, l.Series, key)
}

// lock locks a set of shards, which has one bit for each. It always locks in ascending order, which
// rules out deadlocks.
func (s *Store) lock(shards uint64) {
	for ; shards != 0; shards &= shards - 1 {
		s.shards[bits.TrailingZeros64(shards)].mu.Lock()
	}
}

func (s *Store) unlock(shards uint64) {
	for ; shards != 0; shards &= shards - 1 {
		s.shards[bits.TrailingZeros64(shards)].mu.Unlock()
	}
}
