// Package ratings holds votes for and against a subject, and merges the votes that different nodes
// have recorded.
package ratings

import (
	"math/bits"
	"slices"
	"sort"

	"github.com/openclaw/edge/crdt"
)

const (
	maxSlots     = 4096
	maxAnonymous = 1<<40 - 1 // most up votes, and most down votes, in one slot; the sum over maxSlots fits into 64 bits
	voteBits     = 2         // low bits of Vote.word that hold the vote's value plus 1
	voteMask     = 1<<voteBits - 1
)

// Vote is the vote of one rater. Of two votes by the same rater, the one with the higher stamp
// wins, and for equal stamps the one with the higher value. Both rules amount to choosing the
// larger word.
type Vote struct {
	Rater uint64 // a hash that the caller chooses
	word  uint64 // the stamp in the high bits, and the value plus 1 in the low voteBits
}

// NewVote returns a vote of 1, -1, or 0 for a withdrawal.
func NewVote(rater uint64, value int, stamp crdt.Stamp) Vote {
	return Vote{rater, uint64(stamp)<<voteBits | uint64(value+1)}
}

// Value returns 1, -1, or 0 for a vote that was withdrawn.
func (v Vote) Value() int { return int(v.word&voteMask) - 1 }

// Stamp returns when the vote was given.
func (v Vote) Stamp() crdt.Stamp { return crdt.Stamp(v.word >> voteBits) }

// Word returns stamp and value in one number, to be hashed.
func (v Vote) Word() uint64 { return v.word }

// Rating holds all or some of the votes on one subject. Partial ratings can be merged with Join.
// The zero value has no votes.
//
// A withdrawn vote is kept with the value 0. Otherwise a node that has not received the withdrawal
// would bring the old vote back. A changed vote always gets a higher stamp than the vote that it
// replaces, so it wins even if another node's clock was ahead.
//
// Anonymous votes are only counted, in a PNCounter: P are votes for the subject, N against it.
type Rating struct {
	votes     []Vote // sorted by Rater
	anonymous *crdt.PNCounter
	up, down  uint32 // number of up and down votes in votes
}

// Vote sets a rater's vote: 1, -1, or 0 to withdraw it.
func (r *Rating) Vote(rater uint64, value int, now crdt.Stamp) (changed bool) {
	i, found := r.find(rater)
	if found {
		if r.votes[i].Value() == value {
			return false
		}
		now = max(now, r.votes[i].Stamp()+1)
	}
	return r.Put(NewVote(rater, value, now))
}

// Put merges one vote into r, and reports whether r changed.
func (r *Rating) Put(v Vote) (learnt bool) {
	i, found := r.find(v.Rater)
	switch {
	case !found:
		r.votes = slices.Insert(r.votes, i, v)
	case r.votes[i].word >= v.word:
		return false
	default:
		r.count(r.votes[i], ^uint32(0))
		r.votes[i] = v
	}
	r.count(v, 1)
	return true
}

// find is a binary search whose first step is to where the rater would be if hashes were evenly
// spaced. That is nearly always within a few votes, and so saves most cache misses.
func (r *Rating) find(rater uint64) (int, bool) {
	const near = 4
	guess, _ := bits.Mul64(rater, uint64(len(r.votes)))
	from, to := max(0, int(guess)-near), min(len(r.votes), int(guess)+near)
	if from > 0 && r.votes[from].Rater > rater {
		from = 0
	}
	if to < len(r.votes) && r.votes[to].Rater <= rater {
		to = len(r.votes)
	}
	i := from + sort.Search(to-from, func(i int) bool { return r.votes[from+i].Rater >= rater })
	return i, i < len(r.votes) && r.votes[i].Rater == rater
}

// count adds n to r.up or r.down, depending on the value of v. Passing the largest uint32 subtracts 1.
func (r *Rating) count(v Vote, n uint32) {
	switch v.Value() {
	case 1:
		r.up += n
	case -1:
		r.down += n
	}
}

// Has reports whether the rater has ever voted.
func (r *Rating) Has(rater uint64) bool {
	_, found := r.find(rater)
	return found
}

// Get returns a rater's vote, which may be withdrawn.
func (r *Rating) Get(rater uint64) (Vote, bool) {
	if i, found := r.find(rater); found {
		return r.votes[i], true
	}
	return Vote{}, false
}

// Add counts anonymous votes in the caller's slot id. It returns false if the rating has too many
// slots or the slot would overflow.
func (r *Rating) Add(id crdt.SlotID, up, down int64) bool {
	s, found := r.counter().Slot(id)
	if !found && len(r.Slots()) >= maxSlots || s.P > maxAnonymous-up || s.N > maxAnonymous-down {
		return false
	}
	r.anonymous.Raise(id, up, down)
	return true
}

func (r *Rating) counter() *crdt.PNCounter {
	if r.anonymous == nil {
		r.anonymous = &crdt.PNCounter{}
	}
	return r.anonymous
}

// Join merges o into r, and reports whether r changed.
func (r *Rating) Join(o *Rating) (learnt bool) {
	for _, v := range o.votes {
		learnt = r.Put(v) || learnt
	}
	return r.JoinSlots(o) || learnt
}

// JoinSlots joins only the anonymous votes.
func (r *Rating) JoinSlots(o *Rating) (learnt bool) {
	if o.anonymous != nil {
		learnt, _ = r.counter().Join(o.anonymous, maxSlots)
	}
	return learnt
}

// Split moves a vote into a new rating if its Rater, masked with mask, equals the parameter to. It
// returns the new rating.
func (r *Rating) Split(mask, to uint64) Rating {
	var out Rating
	r.votes = slices.DeleteFunc(r.votes, func(v Vote) bool {
		if v.Rater&mask != to {
			return false
		}
		out.votes = append(out.votes, v)
		out.count(v, 1)
		return true
	})
	r.up -= out.up
	r.down -= out.down
	r.votes = slices.Clone(r.votes) // frees the memory of those that have moved
	return out
}

// DropAfter removes votes with a stamp after the horizon, and returns how many.
func (r *Rating) DropAfter(horizon crdt.Stamp) (dropped int) {
	before := len(r.votes)
	r.votes = slices.DeleteFunc(r.votes, func(v Vote) bool {
		late := v.Stamp() > horizon
		if late {
			r.count(v, ^uint32(0))
		}
		return late
	})
	return before - len(r.votes)
}

// Counts returns the votes for and against the subject, anonymous ones included.
func (r *Rating) Counts() (up, down int64) {
	up, down = int64(r.up), int64(r.down)
	for _, s := range r.Slots() {
		up += s.P
		down += s.N
	}
	return up, down
}

// Votes returns the votes, sorted by rater. The caller must not modify the slice.
func (r *Rating) Votes() []Vote { return r.votes }

// Slots returns the counters of anonymous votes. The caller must not modify the slice.
func (r *Rating) Slots() []crdt.Slot {
	if r.anonymous == nil {
		return nil
	}
	return r.anonymous.Slots()
}
