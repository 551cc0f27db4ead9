package store

import (
	"cmp"
	"slices"
)

// releasedChunk replaces the chunks that have no bucket, so that old IDs still lead to a free
// entry. Nothing writes to it.
var releasedChunk [chunkSize]entry

// shrink gives the memory of removed buckets back, so that other tables can use it. Entries cannot
// move, because gossip, snapshots and cursors refer to their positions. So it releases only whole
// chunks.
func (s *shard) shrink() {
	s.mu.LockToLook()
	defer s.mu.Unlock()
	if len(s.free) < chunkSize {
		return
	}
	hasReleased := false
	for i := uint32(1); i < s.next/chunkSize; i++ { // the first and the last chunk have positions that are not in s.free
		if s.chunks[i] != &releasedChunk && isUnused(s.chunks[i]) {
			s.chunks[i], hasReleased = &releasedChunk, true
		}
	}
	if !hasReleased {
		return
	}
	slices.SortFunc(s.free, func(x, y uint32) int { return cmp.Compare(y, x) }) // so that new buckets fill one chunk after the other
	words := len(s.index)
	for words > chunkSize && int(s.live)*8 < words {
		words /= 2
	}
	if words < len(s.index) {
		s.resize(words)
	}
}

// isUnused reports whether a chunk has no bucket, and no position in shard.dirty.
func isUnused(chunk *[chunkSize]entry) bool {
	for i := range chunk {
		if chunk[i].live() || chunk[i].dirty != clean {
			return false
		}
	}
	return true
}

// spare returns the number of free entries that still take memory, beyond the two chunks that every
// shard in use has. Caller holds the lock.
func (s *shard) spare() int {
	n := len(s.free) - 2*chunkSize
	for _, chunk := range s.chunks {
		if chunk == &releasedChunk {
			n -= chunkSize
		}
	}
	return max(0, n)
}
