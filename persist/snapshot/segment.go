package snapshot

import (
	"maps"
	"slices"
	"time"
)

// segmentState is what this node knows of a segment that it has stored.
type segmentState struct {
	change uint64 // number of the newest change, by State.Changes
	owned  bool
	size   int  // bytes when it was last packed
	found  bool // some store had a value of the segment; guarded by Manager.stateMu

	copies  [roles]storedCopy // newest complete copy in each store; the fallback copy may have some or all parts in primary
	rewrite [roles]bool       // the segment must be written to the store even if it has not changed

	// earlier is two of the copies that primary had before, the older first. A segment that keeps
	// changing never has a newest copy that all nodes can see.
	earlier [2]storedCopy

	mayHoldErased bool // the copy in primary is older than an erasure: it is updated even if this node does not own the segment any more
	takesOver     bool // primary gets one new copy even if this node does not own the segment; see Manager.takeOver

	fallbackSequence uint64            // sequence number of the newest value in fallback
	refused          [roles]uint64     // the change number of content that a store rejected, plus 1
	blocked          map[int]time.Time // part numbers that must not be used before the given time

	family             *family       // nil if the segment has no deltas
	bit                uint64        // stands for the segment in the sets of its family
	deltaFrom, deltaTo uint64        // the present delta has the changes between these two numbers
	deltaJoinedAt      [roles]uint64 // like foreignKey.joinedAt, for the last delta from each store; guarded by Manager.stateMu
}

// storedCopy is a segment as it was packed once. It may consist of several parts. The zero value is
// a copy of an empty segment.
type storedCopy struct {
	change      uint64 // the copy, with the deltas that follow it, has all changes up to this one
	first, last uint64 // lowest and highest sequence number of the parts; if there are none, last is 0 and first only dates the copy
	parts       []int
	inFallback  map[int]uint64 // sequence number by part, for parts that only fallback has; set only in the fallback copy
	at          time.Time      // when it was stored
	empty       bool           // the copy is a single part without a payload, written to replace an older copy
}

// replaceCopy records a new copy in store r, whose lag is given.
func (s *segmentState) replaceCopy(r role, c storedCopy, lag time.Duration) {
	if r == primary && c.at.Sub(s.earlier[1].at) >= lag {
		s.earlier = [2]storedCopy{s.earlier[1], s.copies[r]}
	}
	s.copies[r], s.rewrite[r] = c, false
}

// copiedAfter returns when store r got the oldest known copy whose values all have a sequence
// number above the given one.
func (s *segmentState) copiedAfter(r role, sequence uint64) (at time.Time, ok bool) {
	if s.copies[r].first <= sequence {
		return at, false
	}
	for _, c := range s.earlier {
		if r == primary && c.first > sequence {
			return c.at, true
		}
	}
	return s.copies[r].at, true
}

// isPending reports whether the fallback store has a newer value of the segment than the primary store.
func (s *segmentState) isPending() bool { return s.fallbackSequence > s.copies[primary].last }

// isOutdated reports whether the segment needs to be written to store r.
func (s *segmentState) isOutdated(r role) bool { return s.rewrite[r] || s.copies[r].change < s.change }

// isRefused reports whether a store has rejected the present content.
func (s *segmentState) isRefused(r role) bool { return s.refused[r] == s.change+1 }

// isSaved reports whether the primary and fallback stores together have all changes of the segment.
func (s *segmentState) isSaved() bool { return s.copies[fallback].change >= s.change }

// canTakeDelta reports whether the present delta would bring the copy in store r up to date.
func (s *segmentState) canTakeDelta(r role) bool {
	c := &s.copies[r]
	hasBase := c.last != 0 && !c.empty // nobody would notice the loss of an empty base, without which deltas do not count
	needsBase := s.rewrite[r] || r == primary && s.isPending()
	return hasBase && c.change >= s.deltaFrom && !needsBase
}

// isBehind reports whether store r has deltas of the segment that its base lacks.
func (s *segmentState) isBehind(r role) bool {
	return s.family != nil && s.family.chains[r].behind()&s.bit != 0
}

// partNumbers returns numbers for the n parts of a new copy. A single part may replace a single
// part, which is atomic. Several parts must not overwrite a complete copy: entries move between
// parts, so a crash in the middle would leave a mixture. Blocked numbers are not used either.
func (s *segmentState) partNumbers(n int, now time.Time) []int {
	s.unblock(now)
	free := func(p int) bool {
		if s.isBlocked(p, now) {
			return false
		}
		for _, c := range s.copies {
			if slices.Contains(c.parts, p) && (n > 1 || len(c.parts) > 1) {
				return false
			}
		}
		return true
	}
	parts := make([]int, 0, n)
	first := 0
	if n > 1 && s.family != nil {
		first = firstOfSeveral
	}
	for p := first; len(parts) < n; p++ {
		if free(p) {
			parts = append(parts, p)
		}
	}
	return parts
}

// block keeps a part number from being used, because a write or a delete that got no answer may
// still be applied. In a store without versions, it would replace a newer value.
func (s *segmentState) block(part int, now time.Time) {
	if s.blocked == nil {
		s.blocked = map[int]time.Time{}
	}
	s.blocked[part] = now.Add(abandonedFor)
}

// unblock forgets the blocks that have ended.
func (s *segmentState) unblock(now time.Time) {
	maps.DeleteFunc(s.blocked, func(_ int, until time.Time) bool { return !now.Before(until) })
}

func (s *segmentState) isBlocked(part int, now time.Time) bool { return now.Before(s.blocked[part]) }

// usesPart reports whether a complete copy has the part.
func (s *segmentState) usesPart(part int) bool {
	return slices.ContainsFunc(s.copies[:], func(c storedCopy) bool { return slices.Contains(c.parts, part) })
}

// wasStored reports whether any store has a copy by this process.
func (s *segmentState) wasStored() bool {
	return slices.ContainsFunc(s.copies[:], func(c storedCopy) bool { return c.last != 0 })
}
