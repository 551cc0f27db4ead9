package raftlog

import (
	"cmp"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

const (
	helloTicks  = 3   // ticks between the announcements of a replica that has no leader or is leaving; more in large clusters
	liveTicks   = 10  // ticks for which the sender of a message counts as live
	leaveTicks  = 30  // ticks without a leader after which Leave gives up
	forgetTicks = 600 // ticks after which a silent peer is dropped from memory
)

// peer holds the information from the last message of a node.
type peer struct {
	id                uint64
	heard             int // the tick at which the message arrived
	rollCall          int // the value of membership.rollCall at that time
	leaving, impaired bool
}

// membership is a session's state for changes of members.
type membership struct {
	peers    map[string]peer
	wanted   *map[string]bool // the last values of Replica.voters, Replica.leaving and Replica.yielding that were seen
	leaving  bool
	yielding bool
	helloDue bool
	keptIn   uint64 // the term whose leader has told this replica that it remains a voter when it stops

	// A new roll call begins with each new leader and each request to leave. Only peers that have
	// sent a message in the current roll call count as live, so that a voter is not allowed to
	// leave on the assumption that a peer that has just died is still there.
	rollCall, rollCallBegan int

	due          bool      // the leader has to call nextChange again
	unsettled    bool      // a replica is joining or leaving, so any message may allow the next change
	commits      [2]uint64 // two recent commit indexes; a learner that has reached the older one has caught up
	handoverEnds int       // the tick at which the leadership handover times out; 0 if there is none
}

func (s *session) beginRollCall() {
	m := &s.membership
	m.rollCall++
	m.rollCallBegan, m.due = s.ticks, true
}

// resetMembership is called when the role or the leader has changed.
func (s *session) resetMembership() {
	s.membership.handoverEnds = 0
	s.membership.commits = [2]uint64{s.hard.commit, s.hard.commit}
	s.beginRollCall()
}

func (s *session) notePeer(from message) {
	m := &s.membership
	old := m.peers[from.from.Node]
	if from.leaving && !old.leaving {
		s.beginRollCall()
	}
	m.peers[from.from.Node] = peer{id: from.from.ID, heard: s.ticks, rollCall: m.rollCall, leaving: from.leaving, impaired: from.impaired}
	acknowledges := from.raft.GetType() == pb.MsgAppResp
	if from.isHello() || m.unsettled && (acknowledges || old.rollCall != m.rollCall) {
		m.due = true
	}
}

// nodeOf returns the node name for a Raft ID, or "" if the ID is unknown. It also finds replicas
// whose addition to the log has not been applied here yet.
func (s *session) nodeOf(id uint64) string {
	if m, ok := findMember(s.applied.members, id); ok {
		return m.Node
	}
	for node, p := range s.membership.peers {
		if p.id == id {
			return node
		}
	}
	return ""
}

func (s *session) tickMembers() {
	m := &s.membership
	m.due = m.due || m.unsettled
	if s.ticks%liveTicks == 0 {
		m.due = true
		m.commits = [2]uint64{m.commits[1], s.hard.commit}
		maps.DeleteFunc(m.peers, func(_ string, p peer) bool { return s.ticks-p.heard > forgetTicks })
		s.invite()
	}
	if s.ticks%min(helloTicks+len(*m.wanted)/8, liveTicks-1) == 0 {
		m.helloDue = true
	}
	if m.handoverEnds != 0 && s.ticks >= m.handoverEnds {
		s.resign = true // the handover timed out, and this term no longer accepts proposals
	}
}

// invite asks the nodes that should vote (see Replica.SetVoters) to introduce themselves if the
// leader is not one of them. They announce themselves only to each other, so the leader would not
// learn of them otherwise.
func (s *session) invite() {
	wanted := *s.membership.wanted
	if s.leads() && len(wanted) > 0 && !wanted[s.self.Node] {
		s.broadcast(message{kind: kindInvite})
	}
}

func (s *session) manageMembers() {
	m := &s.membership
	if wanted := s.voters.Load(); wanted != m.wanted {
		m.wanted = wanted
		m.due = true
		m.helloDue = true
	}
	if s.leaving.Load() && !m.leaving {
		m.leaving, m.helloDue = true, true
		s.beginRollCall()
	}
	if s.yielding.Load() && !m.yielding {
		m.yielding = true
		s.beginRollCall()
	}
	if m.yielding && !s.leads() {
		s.finishLeave(false)
	}
	switch {
	case m.helloDue && s.leader == raft.None:
		s.announce()
	case m.helloDue && m.leaving:
		s.broadcast(message{kind: kindHello})
	}
	m.helloDue = false

	kept := m.keptIn == s.hard.term // the leader said to stop without being removed; also true if this replica has never heard a leader
	if m.leaving && (kept || s.election.silence >= leaveTicks) {
		s.finishLeave(false)
	}
	established := s.leads() && s.applied.term == s.hard.term && m.handoverEnds == 0
	if established && m.due && !s.changePending() {
		m.due = false
		s.changeMembers()
	}
}

// broadcast sends a message to all members, and to the nodes that should vote (see Replica.SetVoters).
func (s *session) broadcast(m message) {
	wanted := *s.membership.wanted
	for node := range wanted {
		s.send(node, m)
	}
	for _, member := range s.applied.members {
		if !wanted[member.Node] {
			s.send(member.Node, m)
		}
	}
}

// survey returns the input of nextChange, sorted by node.
func (s *session) survey() []replicaState {
	m := &s.membership
	replicas := make([]replicaState, 0, len(s.applied.members))
	s.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		member, _ := findMember(s.applied.members, id)
		r := s.stateOf(member)
		r.joined, r.match = true, p.Match
		r.caughtUp = p.State == tracker.StateReplicate && p.Match >= m.commits[0]
		replicas = append(replicas, r)
	})
	for node, p := range m.peers {
		if _, joined := findMember(s.applied.members, p.id); !joined {
			replicas = append(replicas, s.stateOf(Member{ID: p.id, Node: node}))
		}
	}
	slices.SortFunc(replicas, func(a, b replicaState) int { return cmp.Compare(a.Node, b.Node) })
	return replicas
}

func (s *session) stateOf(member Member) replicaState {
	m := &s.membership
	wanted := (*m.wanted)[member.Node]
	if len(*m.wanted) == 0 {
		_, wanted = findMember(s.applied.members, member.ID)
	}
	p, known := m.peers[member.Node]
	switch {
	case member.ID == s.self.ID:
		return replicaState{Member: member, leader: true, live: true, wanted: wanted && !m.leaving, leaving: m.leaving, impaired: m.yielding}
	case !known:
		return replicaState{Member: member, wanted: wanted}
	case p.id != member.ID:
		return replicaState{Member: member}
	}
	live := p.rollCall == m.rollCall && s.ticks-p.heard <= liveTicks
	return replicaState{Member: member, wanted: wanted && !p.leaving, leaving: p.leaving, live: live, impaired: p.impaired}
}

// changeMembers makes the leader carry out the next membership change, if one is needed, and
// answers the replicas that are leaving.
func (s *session) changeMembers() {
	m := &s.membership
	replicas := s.survey()
	next, member := nextChange(replicas)
	m.unsettled = next != noAction || m.yielding || slices.ContainsFunc(replicas, func(r replicaState) bool { return r.joined && (r.Learner || !r.wanted) })
	switch next {
	case addLearner:
		s.proposeChange(pb.ConfChangeAddLearnerNode, member)
	case promote:
		s.proposeChange(pb.ConfChangeAddNode, member)
	case remove:
		s.proposeChange(pb.ConfChangeRemoveNode, member)
	case handOver:
		s.closeTerm()
		s.appendProposals()
		s.node.TransferLeader(member.ID)
		m.handoverEnds = s.ticks + electionTicks
	}
	allLeave := !slices.ContainsFunc(replicas, func(r replicaState) bool { return r.joined && r.wanted })
	final := allLeave || s.ticks-m.rollCallBegan > liveTicks // if enough ticks have passed, every live member has been heard
	s.sendVerdicts(replicas, next == noAction && final)
}

func (s *session) proposeChange(change pb.ConfChangeType, member Member) {
	members := slices.DeleteFunc(slices.Clone(s.applied.members), func(m Member) bool { return m.ID == member.ID })
	if change != pb.ConfChangeRemoveNode {
		member.Learner = change == pb.ConfChangeAddLearnerNode
		members = append(members, member)
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.Node, b.Node) })
	s.cfg.Logger.Debug("changing the members of the log", "change", change, "peer", member.Node)
	cc := &pb.ConfChange{Type: change.Enum(), NodeId: new(member.ID), Context: appendMembers(nil, members)}
	_ = s.node.ProposeConfChange(cc) // a dropped change is planned again
}

// sendVerdicts tells the replicas that are leaving whether they have been removed or must keep
// their votes. They cannot learn this from their own logs: a removed member gets no more entries,
// and must not stop before the leader has synced the commit of its removal.
func (s *session) sendVerdicts(replicas []replicaState, keepVotes bool) {
	kept := message{kind: kindKept, term: s.hard.term}
	for _, r := range replicas {
		switch {
		case r.leader && r.leaving && keepVotes:
			s.broadcast(kept) // the leader is stopping too, so nobody could remove the others; they all remain voters
			s.finishLeave(false)
		case !r.live || !r.leaving || r.leader:
		case !r.joined:
			s.send(r.Node, message{kind: kindRemoved, term: s.hard.term})
		case keepVotes:
			s.send(r.Node, kept)
		}
	}
}

func (s *session) receiveVerdict(m message) {
	switch {
	case m.term < s.hard.term:
	case s.membership.leaving:
		s.finishLeave(m.kind == kindRemoved)
	case m.kind == kindKept && m.leaving:
		s.membership.keptIn = m.term
	}
}
