// Package bitset is a set of small integers, such as the indexes of a table's changed rows.
package bitset

import (
	"math/bits"
	"slices"
)

// Set takes one bit for each integer up to the largest that it ever held. The zero value is empty.
// It is not safe for concurrent use.
type Set struct {
	words    []uint64
	from, to int // words[from:to] has all members
}

// Add inserts n.
func (s *Set) Add(n uint32) {
	i := int(n / 64)
	if i >= len(s.words) {
		s.words = append(s.words, make([]uint64, i+1-len(s.words))...)
	}
	if s.from == s.to {
		s.from, s.to = i, i+1
	}
	s.from, s.to = min(s.from, i), max(s.to, i+1)
	s.words[i] |= 1 << (n % 64)
}

// Append appends offset+n for each member n, in ascending order.
func (s *Set) Append(dst []uint32, offset uint32) []uint32 {
	members := 0
	for _, word := range s.words[s.from:s.to] {
		members += bits.OnesCount64(word)
	}
	dst = slices.Grow(dst, members)
	for i := s.from; i < s.to; i++ {
		for word := s.words[i]; word != 0; word &= word - 1 {
			dst = append(dst, offset+uint32(64*i+bits.TrailingZeros64(word)))
		}
	}
	return dst
}

// Drain is like Append, and empties the set.
func (s *Set) Drain(dst []uint32, offset uint32) []uint32 {
	dst = s.Append(dst, offset)
	clear(s.words[s.from:s.to])
	s.from, s.to = 0, 0
	return dst
}
