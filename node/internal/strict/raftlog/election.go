package raftlog

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Only a leader calls Tick on the Raft library. Followers do not use the library's election timer,
// because it cannot be suspended, and it waits a random time of up to twice the timeout, again
// after each split vote. Instead, replicas without a leader announce the last entry of their logs,
// and the voter with the longest log campaigns first. All timers count ticks, so that a process
// that was paused does not conclude that its peers have failed.
const (
	tickEvery = 100 * time.Millisecond

	heartbeatTicks = 2
	leaseTicks     = 10 // ticks of silence after which a follower forgets its leader, and a leader resigns
	settleTicks    = 2  // ticks from a majority's announcements to the first campaign, so that the other announcements can arrive
	turnTicks      = 3  // ticks between the campaigns of two voters: time for a cross-region message and one tick of skew
	retryTicks     = 4  // minimum ticks between two rounds of PreVote
	electionTicks  = 12 // ticks allowed for one election or handover; also the period of CheckQuorum
	impairedTicks  = 10 // ticks after which a leader resigns if Apply keeps failing or its log stays full
)

// election holds a session's election timers and the announcements of the other candidates.
type election struct {
	silence  int // ticks since the last message from a leader
	wait     int // ticks until the first voter may campaign; negative while earlier voters have their turns
	yield    int // ticks for which this replica, having resigned, still does not campaign
	impaired int // ticks for which this replica has been unable to lead; see session.impaired

	leaderless map[uint64]candidate // recent announcements, by Raft ID
	announced  candidate            // this replica's last announcement
	handover   *pb.Message          // the leader's request to campaign at once; see acceptHandover
}

// candidate is the announcement of a replica without a leader.
type candidate struct {
	node        string
	term, index uint64 // of the replica's last entry; 0 if it does not want to lead
	ready       bool   // a majority of the voters has announced to the replica that they have no leader
	heard       int    // the tick at which the announcement arrived
}

// precedes reports whether c campaigns before other. The more up-to-date log goes first, and ties
// are broken by node name.
func (c candidate) precedes(other candidate) bool {
	return cmp.Or(cmp.Compare(other.term, c.term), cmp.Compare(other.index, c.index), cmp.Compare(c.node, other.node)) < 0
}

// startElectionTimer initializes the election timers. If the log has a single voter, that voter may
// campaign immediately.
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

// isMajority reports whether this replica and the voters that satisfy a condition are a majority of
// the voters.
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
	if s.mayLead() && s.election.yield <= 0 && isVoter(s.applied.members, s.self.ID) {
		c, _ := s.store.view()
		own.term, own.index = c.termAt(c.lastIndex()), c.lastIndex()
		own.ready = s.isMajority(s.isLeaderless)
	}
	return own
}

// announce tells the other replicas that this one has no leader. It also sends to replicas whose
// addition to the log has not been applied here yet, because they may need this replica's vote.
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

// hearAnnouncement records that the sender has no leader. If the sender is this replica's leader,
// it has resigned, so this replica forgets it without waiting for the lease to end. A voter ignores
// PreVote while it has a leader, so its first announcement ends the pause between rounds.
func (s *session) hearAnnouncement(m message) {
	if s.role == raft.StatePreCandidate && !s.isLeaderless(m.from) {
		s.election.wait = min(s.election.wait, 0)
	}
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

// turn returns the number of ticks that this replica waits so that the voters that precede it can
// campaign first. Voters that have not yet heard a majority announce the loss of the leader (see
// candidate.ready) share a single turn, because each of them either is about to hear that, or
// cannot receive messages and will never campaign. A replica with a slow disk lets two more turns
// pass, so that a faster one wins if it can.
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
	turns := ready + unready
	if !s.slowAt.IsZero() {
		turns += 2
	}
	return turns * turnTicks
}

// postponeCampaign delays this replica's next campaign after it has voted. The delay leaves time
// for the election, in which the voters and then the winner have to sync. It has a random part
// because voters that cannot reach each other have the same turn, and would otherwise split the
// vote repeatedly.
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

// tickLeader advances a leader's timers, and resigns if the leader cannot apply entries, has a full
// log, or has lost contact with a majority. It does not rely on CheckQuorum, which takes up to two
// periods. During that time, the heartbeats of a leader that can send but not receive would keep
// the others from replacing it.
func (s *session) tickLeader() {
	e := &s.election
	e.silence = 0
	e.wait = settleTicks
	e.announced = candidate{}
	s.resign = s.resign || e.impaired >= impairedTicks || !s.isMajority(s.isHeard)
	s.tickRace()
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

// acceptHandover passes a leader's request to take over to the library. It waits until all changes
// of members are applied, because the library ignores the request before that.
func (s *session) acceptHandover() {
	m := s.election.handover
	if m == nil || s.changePending() {
		return
	}
	s.election.handover = nil
	if s.mayLead() {
		s.step(m)
	}
}

// campaignIfDue starts a campaign if there is no leader and it is this replica's turn. All
// committed entries must be applied first, because a leader that cannot apply them cannot decide
// requests.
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
