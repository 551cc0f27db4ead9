package raftlog

import (
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Only a leader ticks the library. Its election timer cannot be suspended, and picks a random time of up to twice the timeout, again after each
// split vote. Here voters campaign in turn instead. Timers count ticks, so a process that was paused does not suspect its peers.
const (
	tickEvery = 100 * time.Millisecond

	heartbeatTicks = 2
	leaseTicks     = 10 // of silence, after which a follower grants votes
	electionTicks  = 12 // of silence, after which the first follower campaigns; also the period of CheckQuorum
	turnTicks      = 3  // between the campaigns of two voters: a message between regions, and a tick of skew
	orderedTurns   = 3  // the other voters take random turns, so that many dead voters do not add up
	retryTicks     = 4  // at least, between two rounds of PreVote
	impairedTicks  = 10 // after which an impaired leader resigns
)

// election has a session's timers, in ticks.
type election struct {
	lastLeader uint64
	silence    int // since a leader was heard
	wait       int // until the next campaign
	impaired   int // for how long the replica has been
}

// startElectionTimer lets a new replica campaign at once. PreVote keeps that from disturbing a leader.
func (s *session) startElectionTimer(resigned bool) {
	s.election.wait = s.turn()
	if resigned && countVoters(s.applied.members) > 1 {
		s.election.wait = electionTicks + 2*orderedTurns*turnTicks
	}
}

// turn returns for how many ticks this replica lets others campaign first.
func (s *session) turn() int {
	ahead := 0
	for _, m := range s.applied.members {
		if !m.Learner && m.Node < s.self.Node && m.ID != s.election.lastLeader {
			ahead++
		}
	}
	if ahead >= orderedTurns {
		return orderedTurns*turnTicks + rand.IntN(2*ahead)
	}
	return ahead * turnTicks
}

// postponeCampaign leaves time for an election, in which the voters and then the winner have to sync. Voters can disagree on the last leader,
// and so have the same turn. Without the random part, they would split the vote again and again.
func (s *session) postponeCampaign() {
	s.election.wait = electionTicks + s.turn() + rand.IntN(2*turnTicks) + int(s.lastWrite/tickEvery)
}

func (s *session) hearLeader(m *pb.Message) {
	if m.GetTerm() < s.hard.term {
		return
	}
	s.election.lastLeader, s.election.silence = m.GetFrom(), 0
	s.election.wait = electionTicks + s.turn()
}

// hearCandidate takes over the turn of a voter whose log is too short to get this replica's vote.
func (s *session) hearCandidate(m *pb.Message) {
	c, _ := s.store.view()
	last := c.lastIndex()
	behind := m.GetLogTerm() == c.termAt(last) && m.GetIndex() < last
	leaderless := s.role == raft.StateFollower && s.leader == raft.None
	isNext := s.turn() == turnTicks && s.election.wait <= 2*turnTicks // the timers of two voters differ by less than a turn
	if behind && leaderless && isNext {
		s.election.wait = 0
	}
}

func (s *session) tickElection() {
	e := &s.election
	e.impaired++
	if s.impaired == nil {
		e.impaired = 0
	}
	if e.impaired == 5*impairedTicks {
		s.cfg.Logger.Warn("this node cannot follow the log of strict decisions, and does not lead until it can", "err", s.impaired)
	}
	if s.leads() {
		e.silence, e.wait = 0, electionTicks
		s.resign = s.resign || e.impaired >= impairedTicks
		s.node.Tick()
		return
	}
	e.silence++
	if s.writer.current == nil {
		e.wait--
	}
	if e.silence >= leaseTicks && s.leader != raft.None {
		_ = s.node.ForgetLeader() // it cannot fail
	}
}

// campaignIfDue waits until all committed entries are applied, because a leader that cannot apply them decides nothing.
func (s *session) campaignIfDue() {
	behind := s.impaired != nil || s.applied.index < s.hard.commit
	if s.election.wait > 0 || behind || s.leads() {
		return
	}
	if isVoter(s.applied.members, s.self.ID) {
		s.election.wait = retryTicks + rand.IntN(retryTicks+len(s.applied.members))
		_ = s.node.Campaign() // it cannot fail
	}
}
