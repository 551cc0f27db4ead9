package store

import (
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// Outcome is the result of a take, or another event that is counted for each limit.
type Outcome uint8

// The outcomes. The first four allow a request.
const (
	Allowed   Outcome = iota
	Overflow          // taken from an overflow bucket
	Backup            // taken from the backup bucket
	Uncounted         // nothing was taken
	Shadow            // denied by a limit in shadow mode
	Denied
	Blocked
	NoRoom
	EvictedFull
	EvictedMemory
	Counted // by a limit with count_when
	outcomes
)

// Tally counts the outcomes of one limit.
type Tally [outcomes]uint64

// perLimit is kept in each shard, so that counting costs a take no shared cache line.
type perLimit struct {
	Tally
	hand uint32 // the position in the shard at which evictOne continues its search

	noneUnusedAt crdt.Instant // see evictUnused
}

func (s *shard) of(index int) *perLimit {
	if index >= len(s.limits) {
		s.limits = append(s.limits, make([]perLimit, index+1-len(s.limits))...)
	}
	return &s.limits[index]
}

// recent buffers the counts of the limit that the shard has served last. It is in the cache line of
// the lock, so a take does not touch the tally.
type recent struct {
	index           uint16
	allowed, denied uint8
}

func (s *shard) count(l *Limit, o Outcome) {
	switch o {
	case Allowed:
		s.counting(l.Index).allowed++
	case Denied:
		s.counting(l.Index).denied++
	default:
		s.of(l.Index).Tally[o]++
	}
}

// Count counts an event for the limit of an open bucket.
func (h *Handle) Count(o Outcome) { h.row.shard.count(h.Limit, o) }

func (s *shard) counting(index int) *recent {
	if int(s.recent.index) != index || s.recent.allowed|s.recent.denied == math.MaxUint8 {
		s.flush(index)
	}
	return &s.recent
}

// flush adds the buffered counts to their tally, and starts buffering for the limit with an index.
func (s *shard) flush(index int) {
	all := s.of(int(s.recent.index))
	all.Tally[Allowed] += uint64(s.recent.allowed)
	all.Tally[Denied] += uint64(s.recent.denied)
	s.recent = recent{index: uint16(index)}
}

// collectRepeated moves the denials that were served from a shard's cache, without a lock, into the
// tallies. They are counted in the limits of f, so this has to happen before those limits are
// discarded.
func (s *Store) collectRepeated(f *limit.InForce) {
	first := &s.shards[0]
	first.mu.Lock()
	defer first.mu.Unlock()
	for _, l := range f.All {
		first.of(l.Index).Tally[Denied] += l.Repeated.Swap(0)
	}
}

// Tallies returns the outcomes by Limit.Index, and how many buckets of peers and stores were dropped.
func (s *Store) Tallies(f *limit.InForce) (all []Tally, invalid, noMemory uint64) {
	s.collectRepeated(f)
	all = make([]Tally, f.Names())
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		sh.flush(int(sh.recent.index))
		for index := range min(len(sh.limits), len(all)) {
			for o, n := range sh.limits[index].Tally {
				all[index][o] += n
			}
		}
		sh.mu.Unlock()
	}
	return all, s.invalid.Load(), s.noMemory.Load()
}

// Census records how much has been taken from each bucket, in 16 bytes each. The returned function
// reports the millitokens that have been taken from a bucket since.
func (s *Store) Census() (since func(*Handle) int64) {
	type count struct {
		taken int64
		tag   uint32 // distinguishes the bucket from a later one at the same position
	}
	countOf := func(b row) count {
		c := count{tag: tag(s.hash(b.key()), b.series)}
		for _, slot := range b.Slots() {
			if !slot.IsNote() {
				c.taken += slot.N
			}
		}
		return c
	}
	var before [Shards][]count
	s.walk(false, func(b row) {
		counts := &before[b.shard.number]
		*counts = append(*counts, make([]count, int(b.shard.next)-len(*counts))...)
		(*counts)[b.pos] = countOf(b)
	})
	return func(h *Handle) int64 {
		if counts, now := before[h.row.shard.number], countOf(h.row); int(h.row.pos) < len(counts) && counts[h.row.pos].tag == now.tag {
			return max(0, now.taken-counts[h.row.pos].taken)
		}
		return 0
	}
}
