package refill

import (
	"math/bits"
	"slices"

	"github.com/openclaw/edge/gossip"
)

// Members is a set of indices into View.Members.
type Members [MaxMembers / 64]uint64

const MaxMembers = 1024

func (s *Members) Add(i int)      { s[i/64] |= 1 << (i % 64) }
func (s *Members) Has(i int) bool { return s[i/64]>>(i%64)&1 == 1 }

func (s *Members) len() (n int) {
	for _, w := range s {
		n += bits.OnesCount64(w)
	}
	return n
}

func (s *Members) union(o *Members) {
	for i := range s {
		s[i] |= o[i]
	}
}

func (s *Members) and(o *Members) (both Members) {
	for i := range s {
		both[i] = s[i] & o[i]
	}
	return both
}

func (s *Members) without(o *Members) (rest Members) {
	for i := range s {
		rest[i] = s[i] &^ o[i]
	}
	return rest
}

// majority reports whether the second set of members holds more than half of the votes, or exactly
// half including the first voter by name. One of two voters is never a majority: in that case, each
// node refills its own half.
func majority(votes, some Members) bool {
	both, first := votes.and(&some), 0
	for !votes.Has(first) && first < MaxMembers-1 {
		first++
	}
	n, k := votes.len(), both.len()
	return 2*k > n || 2*k == n && n > 2 && both.Has(first)
}

// index returns the position of a node in view.Members, or -1 if it is not a member.
func (a *Authority) index(node string) int {
	return slices.IndexFunc(a.view.Members, func(m gossip.Member) bool { return m.Node == node })
}
