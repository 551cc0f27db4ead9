package lifecycle

import "time"

// An orchestrator stops an old node as soon as a new one is ready, so the new one must have taken
// its place by then: in the majority of the refill clock, and in that of the Raft log of strict
// limits. A node waits for these two votes only once.

// Prospects says whether a node in AwaitingVote can get its votes.
type Prospects struct {
	CanGetVote bool // the cluster has a majority, and can grant votes

	HasStrictVote    bool
	CanGetStrictVote bool // the node reaches a leader, or takes part in founding the log
}

// MaxVoteWait returns the time needed to copy the state of strict limits, and to replace several
// dead voters.
func (m *Machine) MaxVoteWait() time.Duration { return 30*time.Second + 10*m.Lease }

func (m *Machine) beginVoteWait(now time.Time) {
	m.waitBegan, m.possibleAt = now, now
	m.status.isBlocked = false
}

// awaitVote ends the wait once the node has its votes, or cannot get them.
func (m *Machine) awaitVote(now time.Time, p Progress) Transition {
	if m.status.isBlocked {
		if p.RefillStopped {
			return None
		}
		m.beginVoteWait(now)
	}
	waited := now.Sub(m.waitBegan)
	votes := p.Majority && p.HasVote
	isPossible := p.CanGetVote
	if votes {
		isPossible = p.CanGetStrictVote
	}
	if isPossible {
		m.possibleAt = now
	}
	grace := max(2*time.Second, 10*m.Round) // the time needed to learn who the voters are, or to elect a leader
	isHopeless := now.Sub(m.possibleAt) > grace
	switch {
	case p.NeverVotes && p.Majority, votes && (!p.HasStrict || p.HasStrictVote):
		return VoteSettled
	case isHopeless && p.RefillStopped: // the node is not ready anyway, and must not become so without a vote when the majority returns
		m.status.isBlocked = true
	case isHopeless:
		return VoteSettled
	case waited > m.MaxVoteWait():
		return VoteTimedOut
	}
	return None
}
