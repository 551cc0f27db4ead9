package raftlog

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Only a leader ticks the library. Its election timer cannot be suspended, and picks a random time of up to twice the timeout, again after each
// split vote. Here replicas without a leader announce the end of their logs instead, and the voter with the longest one campaigns first.
// Timers count ticks, so a process that was paused does not suspect its peers.
const (
	tickEvery = 100 * time.Millisecond

	heartbeatTicks = 2
	leaseTicks     = 10 // of silence, after which a follower has no leader, and a leader resigns
	settleTicks    = 2  // between the announcements of a majority and the first campaign, so that the others arrive too
	turnTicks      = 3  // between the campaigns of two voters: a message between regions, and a tick of skew
	retryTicks     = 4  // at least, between two rounds of PreVote
	electionTicks  = 12 // for one election or handover; also the period of CheckQuorum
	impairedTicks  = 10 // after which an impaired leader resigns
)

// election has a session's timers, in ticks, and what it knows of the other candidates.
type election struct {
	silence  int // since a leader was heard
	wait     int // until the first turn; negative during the turns of others
	yield    int // for how long a replica that has resigned still leaves the election to others
	impaired int // for how long the replica has been

	leaderless map[uint64]candidate // recent announcements, by Raft ID
	announced  candidate            // this replica's last one
}

// candidate is the announcement of a replica without a leader.
type candidate struct {
	node        string
	term, index uint64 // of its last entry; 0 if it does not want to lead
	ready       bool   // it hears a majority of voters without a leader
	heard       int    // tick
}

// precedes reports whether c has an earlier turn: the longer log comes first, and then the name.
func (c candidate) precedes(other candidate) bool {
	return cmp.Or(cmp.Compare(other.term, c.term), cmp.Compare(other.index, c.index), cmp.Compare(c.node, other.node)) < 0
}

// startElectionTimer lets an only voter campaign at once.
func (s *session) startElectionTimer(resigned bool) {
	s.election.leaderless = map[uint64]candidate{}
	if countVoters(s.applied.members) == 1 {
		return
	}
	s.election.wait = settleTicks
	if resigned {
		s.election.yield = electionTicks
	}
}

// isMajority reports whether this replica and the voters that satisfy a condition are a majority of the voters.
func (s *session) isMajority(counts func(Member) bool) bool {
	count := 0
	for _, m := range s.applied.members {
		if !m.Learner && (m.ID == s.self.ID || counts(m)) {
			count++
		}
	}
	return 2*count > countVoters(s.applied.members)
}

func (s *session) isHeard(m Member) bool {
	p := s.membership.peers[m.Node]
	return p.id == m.ID && s.ticks-p.heard < leaseTicks
}

func (s *session) isLeaderless(m Member) bool {
	_, announced := s.election.leaderless[m.ID]
	return announced
}

// candidacy returns what this replica announces while it has no leader.
func (s *session) candidacy() candidate {
	own := candidate{node: s.self.Node}
	if s.impaired == nil && s.election.yield <= 0 && isVoter(s.applied.members, s.self.ID) {
		c, _ := s.store.view()
		own.term, own.index = c.termAt(c.lastIndex()), c.lastIndex()
		own.ready = s.isMajority(s.isLeaderless)
	}
	return own
}

// announce also reaches replicas whose addition this one has not applied yet, because they may need its vote.
func (s *session) announce() {
	own := s.candidacy()
	s.election.announced = own
	m := message{kind: kindLeaderless, term: own.term, index: own.index}
	if own.ready {
		m.kind = kindCandidate
	}
	s.broadcast(m)
	for id, other := range s.election.leaderless {
		_, isMember := findMember(s.applied.members, id)
		if !isMember && !(*s.membership.wanted)[other.node] {
			s.send(other.node, m)
		}
	}
}

// hearAnnouncement ends the lease at once if the sender is the leader, which has then resigned.
func (s *session) hearAnnouncement(m message) {
	s.election.leaderless[m.from.ID] = candidate{node: m.from.Node, term: m.term, index: m.index, ready: m.kind == kindCandidate, heard: s.ticks}
	if m.from.ID == s.leader {
		_ = s.node.ForgetLeader() // it cannot fail
	}
}

func (s *session) hearLeader(m *pb.Message) {
	if m.GetTerm() >= s.hard.term {
		s.election.silence, s.election.wait = 0, settleTicks
		s.election.announced = candidate{}
		delete(s.election.leaderless, m.GetFrom())
	}
}

// turn returns for how many ticks this replica lets others campaign first. Voters that are not ready share one turn: they are either about to be,
// or can send but not receive.
func (s *session) turn(own candidate) int {
	ready, unready := 0, 0
	for id, other := range s.election.leaderless {
		switch {
		case !other.precedes(own) || !isVoter(s.applied.members, id):
		case other.ready:
			ready++
		default:
			unready = 1
		}
	}
	return (ready + unready) * turnTicks
}

// postponeCampaign leaves time for an election, in which the voters and then the winner have to sync. Voters that do not hear each other have
// the same turn. Without the random part, they would split the vote again and again.
func (s *session) postponeCampaign() {
	s.election.wait = electionTicks + rand.IntN(2*turnTicks) + int(s.lastWrite/tickEvery)
}

func (s *session) tickElection() {
	e := &s.election
	maps.DeleteFunc(e.leaderless, func(_ uint64, c candidate) bool { return s.ticks-c.heard > liveTicks })
	e.yield = max(0, e.yield-1)
	e.impaired++
	if s.impaired == nil {
		e.impaired = 0
	}
	if e.impaired == 5*impairedTicks {
		s.cfg.Logger.Warn("this node cannot follow the log of strict decisions, and does not lead until it can", "err", s.impaired)
	}
	if s.leads() {
		s.tickLeader()
	} else {
		s.tickFollower()
	}
}

// tickLeader does not wait for CheckQuorum, which takes up to two periods. Meanwhile the heartbeats of a leader that can only send would keep the
// others from replacing it.
func (s *session) tickLeader() {
	e := &s.election
	e.silence, e.wait, e.announced = 0, settleTicks, candidate{}
	s.resign = s.resign || e.impaired >= impairedTicks || !s.isMajority(s.isHeard)
	s.node.Tick()
}

func (s *session) tickFollower() {
	e := &s.election
	e.silence++
	if e.silence >= leaseTicks && s.leader != raft.None {
		_ = s.node.ForgetLeader() // it cannot fail
	}
	if s.writer.current == nil {
		e.wait--
	}
	if s.leader != raft.None || !s.candidacy().ready {
		e.wait = max(e.wait, settleTicks)
	}
}

// campaignIfDue waits until all committed entries are applied, because a leader that cannot apply them decides nothing.
func (s *session) campaignIfDue() {
	if s.leader != raft.None {
		return
	}
	own := s.candidacy()
	if own != s.election.announced {
		s.announce()
	}
	if own.ready && s.election.wait+s.turn(own) <= 0 && s.applied.index >= s.hard.commit {
		s.election.wait = retryTicks + rand.IntN(retryTicks+len(s.applied.members))
		_ = s.node.Campaign() // it cannot fail
	}
}
