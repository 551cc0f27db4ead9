package ledger

import (
	"encoding/binary"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Source is a hash of a limit's name and of where requests carry its key. It stays the same if the
// key is only renamed, or normalized differently. 0 means that it is unknown.
type Source uint32

// SourceOf returns the Source of a limit. places is limit.Limit.Places.
func SourceOf(limit string, places []string) Source {
	for _, place := range places {
		place, _, _ = strings.Cut(place, ",") // options such as lowercase follow
		limit += "+" + strings.ToLower(place)
	}
	return Source(xxhash.Sum64String(limit))>>1 | 1
}

// Sources is a set of Source. It is a Bloom filter, so that a tombstone has a fixed size: with 20
// members, its false positive rate is 1 in 200. The zero value is an unknown set, which may have
// any member.
type Sources [32]byte

// NoSources is the empty set.
var NoSources = Sources{1}

// bits returns the positions of a member's bits in Sources.
func (s Source) bits() (positions [4]byte) {
	binary.LittleEndian.PutUint32(positions[:], uint32(s)*0x9e3779b1) // spreads the 30 bits that vary
	return positions
}

// Add adds a member.
func (all *Sources) Add(s Source) {
	for _, bit := range s.bits() {
		all[bit/8] |= 1 << (bit % 8)
	}
}

// MayHave reports whether s is a member, or either is unknown.
func (all Sources) MayHave(s Source) bool {
	with := all
	with.Add(s)
	return with == all || s == 0 || all == Sources{}
}

func (all *Sources) join(o Sources) {
	for i := range all {
		all[i] |= o[i]
	}
}
