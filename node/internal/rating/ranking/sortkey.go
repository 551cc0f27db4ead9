package ranking

import (
	"encoding/binary"
	"math"
)

// The items of the trees hold the start of their sort key, so most comparisons read neither an
// entry nor its name. In a large ranking, each of those reads is a cache miss.

// named is an entry in the order of names.
type named struct {
	head uint64 // the first bytes of the name
	*Entry
}

func namedOf(e *Entry) named {
	var head [8]byte
	copy(head[:], e.Subject)
	return named{binary.BigEndian.Uint64(head[:]), e}
}

func (a named) less(b named) bool {
	if a.head != b.head {
		return a.head < b.head
	}
	return a.Subject < b.Subject
}

// ranked is an entry in the order of bestFirst.
type ranked struct {
	rank uint64 // the Wilson bound in 30 bits, and the score in scoreBits; larger is better
	head uint64 // as in named, or 0 if the score does not fit
	*Entry
}

const (
	scoreBits = 34
	maxScore  = 1<<(scoreBits-1) - 1
)

func rankedOf(e *Entry) ranked {
	score := min(max(e.Up-e.Down, -maxScore), maxScore)
	r := ranked{rank: uint64(math.Round(e.Wilson*wilsonSteps))<<scoreBits | uint64(score+maxScore), Entry: e}
	if -maxScore < score && score < maxScore {
		r.head = namedOf(e).head
	}
	return r
}

func (a ranked) less(b ranked) bool {
	if a.rank != b.rank {
		return a.rank > b.rank
	}
	if a.head != b.head {
		return a.head < b.head
	}
	return bestFirst(a.Entry, b.Entry) < 0
}
