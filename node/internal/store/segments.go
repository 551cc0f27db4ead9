package store

import (
	"bytes"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/replica/delta"
)

// family is one of two sets of snapshot segments. Buckets of sliding windows are saved under
// segment names of their own. That division is part of the stored format.
type family uint8

const (
	plain family = iota
	withCells
	families
)

func familyOf(e *entry) family {
	if e.HasCells() {
		return withCells
	}
	return plain
}

// SelectCells makes Changed and Save cover the buckets of sliding windows, instead of all others.
func (c *Collection) SelectCells() { c.family = withCells }

// segmentSets has a bit for each segment of each family.
type segmentSets [families]uint64

// add adds the snapshot segment of an entry. A free entry has segment 0, so the shift overflows and
// nothing is added.
func (s *segmentSets) add(e *entry) { s[familyOf(e)] |= 1 << (e.segment - 1) }

// segmentSpan is how many hashes belong to one segment.
const segmentSpan = 1 << 64 / limit.Segments

// segmentOf is limit.Limit.Segment, for a limit that may not exist.
func segmentOf(name, key string) int {
	return int(crdt.Mix(xxhash.Sum64String(name), xxhash.Sum64String(key)) / segmentSpan)
}

// walkSegments returns a walker for the buckets of a set of segments, in both families. A large
// table is saved one segment at a time, so the walk must not read the entries of the others.
func (c *Collection) walkSegments(set uint64) walker {
	return func(visit func(row), goOn func() bool) {
		positions := make([]uint32, 0, stride)
		for i := range c.store.shards {
			sh := &c.store.shards[i]
			for from := uint32(1); from != 0; {
				positions, from = sh.appendInSegments(positions[:0], set, from)
				c.visit(sh, positions, visit)
				if !goOn() {
					return
				}
			}
		}
	}
}

// appendInSegments fills dst up to its capacity with the positions of a set of segments, starting
// at from. It returns the position at which to continue, or 0 at the end.
func (s *shard) appendInSegments(dst []uint32, set uint64, from uint32) (positions []uint32, next uint32) {
	s.mu.LockToLook()
	defer s.mu.Unlock()
	segments := *s.segments
	end := min(s.next, from+stride*limit.Segments)
	for ; from < end && len(dst) < cap(dst); from++ {
		if set&(set-1) == 0 { // a large table is saved one segment at a time
			skipped := bytes.IndexByte(segments[from:end], byte(bits.Len64(set)))
			if skipped < 0 {
				from = end
				break
			}
			from += uint32(skipped)
		}
		if set>>(segments[from]-1)&1 == 1 { // for a free entry, the shift overflows
			dst = append(dst, from)
		}
	}
	if from >= s.next {
		return dst, 0
	}
	return dst, from
}

// markUnsaved adds segments to those that the next snapshot saves. Code that removes a bucket from
// its shard's list of changes (shard.dirty) must call it under the shard's lock. So an unsaved
// change is always either on that list or in Store.unsaved, and takes need not track segments.
func (s *Store) markUnsaved(sets segmentSets) {
	for f, set := range sets {
		if set != 0 {
			s.unsaved[f].Or(set)
		}
	}
	if sets[withCells] != 0 {
		s.hasCells.Store(true)
	}
}

// resave makes the next snapshot include a bucket, without sending the bucket to peers.
func (s *Store) resave(b row) {
	var sets segmentSets
	sets.add(b.entry)
	s.mark(b)
	s.markUnsaved(sets)
}

// resaveUnjournaled is resave for a new bucket that the journal is to skip until it changes again.
func (s *Store) resaveUnjournaled(b row) {
	var sets segmentSets
	sets.add(b.entry)
	s.changesOf(b).AddTo(delta.Snapshots, b.pos)
	b.flags |= marked
	s.markUnsaved(sets)
}

// resaveSegment makes the next snapshot write a segment whole, to remove a bucket from the stores.
// It covers both the ordinary segment and the one for sliding windows, because either may have an
// older copy of the bucket.
func (s *Store) resaveSegment(segment int) { s.resaveSegments(1 << segment) }

// resaveSegments is resaveSegment for a set of segments.
func (s *Store) resaveSegments(set uint64) {
	sets := segmentSets{plain: set}
	if s.hasCells.Load() {
		sets[withCells] = set
	}
	for f := range sets {
		s.whole[f].Or(sets[f])
	}
	s.markUnsaved(sets)
}

// Changed returns the segments that have changed since the last call, including those with changes
// that gossip has not drained yet.
func (c *Collection) Changed() uint64 {
	var sets segmentSets
	for i := range c.store.shards {
		s := &c.store.shards[i]
		s.mu.Lock()
		for _, pos := range s.dirty {
			sets.add(s.at(pos))
		}
		s.mu.Unlock()
	}
	if sets[withCells] != 0 {
		c.store.hasCells.Store(true)
	}
	return sets[c.family] | c.store.unsaved[c.family].Swap(0)
}
