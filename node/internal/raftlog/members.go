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
	helloTicks  = 3   // between the announcements of a replica that has no leader or is leaving; more in large clusters
	liveTicks   = 10  // for which a message shows that its sender is live
	leaveTicks  = 30  // without a leader, after which Leave gives up
	forgetTicks = 600 // after which a silent peer is dropped from memory
)

// peer is what the last message from a node said.
type peer struct {
	id                uint64
	heard             int // tick
	round             int // see membership
	leaving, impaired bool
}

// membership is a session's state for changes of members.
type membership struct {
	peers    map[string]peer
	wanted   *map[string]bool // the last values of Replica.voters and Replica.leaving that were seen
	leaving  bool
	helloDue bool
	keptIn   uint64 // the term whose leader has told this replica to keep its vote

	// A round begins with each new leader and each request to leave. Only peers that were heard in it count as live, so that a voter does not
	// leave on the strength of one that has just died.
	round, roundBegan int

	due          bool      // the leader has to plan again
	unsettled    bool      // a replica is joining or leaving, so each message may allow a step
	commits      [2]uint64 // recent commit indexes; a learner that has the older one has caught up
	handoverEnds int       // tick; 0: there is no handover
}

func (s *session) beginRound() {
	m := &s.membership
	m.round++
	m.roundBegan, m.due = s.ticks, true
}

// resetMembership is called when the role or the leader has changed.
func (s *session) resetMembership() {
	s.membership.handoverEnds = 0
	s.membership.commits = [2]uint64{s.hard.commit, s.hard.commit}
	s.beginRound()
}

func (s *session) notePeer(from message) {
	m := &s.membership
	old := m.peers[from.from.Node]
	if from.leaving && !old.leaving {
		s.beginRound()
	}
	m.peers[from.from.Node] = peer{id: from.from.ID, heard: s.ticks, round: m.round, leaving: from.leaving, impaired: from.impaired}
	acknowledges := from.raft.GetType() == pb.MsgAppResp
	if from.isHello() || m.unsettled && (acknowledges || old.round != m.round) {
		m.due = true
	}
}

// nodeOf also knows replicas whose addition this one has not applied yet. It returns "" for an unknown ID.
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
		s.resign = true // the term is closed to proposals
	}
}

// invite reaches the wanted voters if the leader is not among them, because they announce themselves only to each other.
func (s *session) invite() {
	wanted := *s.membership.wanted
	if s.leads() && len(wanted) > 0 && !wanted[s.self.Node] {
		s.broadcast(message{kind: kindInvite})
	}
}

func (s *session) manageMembers() {
	m := &s.membership
	if wanted := s.voters.Load(); wanted != m.wanted {
		m.wanted, m.due, m.helloDue = wanted, true, true
	}
	if s.leaving.Load() && !m.leaving {
		m.leaving, m.helloDue = true, true
		s.beginRound()
	}
	switch {
	case m.helloDue && s.leader == raft.None:
		s.announce()
	case m.helloDue && m.leaving:
		s.broadcast(message{kind: kindHello})
	}
	m.helloDue = false

	kept := m.keptIn == s.hard.term // also true for a replica that has never heard a leader
	if m.leaving && (kept || s.election.silence >= leaveTicks) {
		s.finishLeave(false)
	}
	established := s.leads() && s.applied.term == s.hard.term && m.handoverEnds == 0
	if established && m.due && !s.changePending() {
		m.due = false
		s.changeMembers()
	}
}

// broadcast sends a message to all members and wanted voters.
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
		return replicaState{Member: member, leader: true, live: true, wanted: wanted && !m.leaving, leaving: m.leaving}
	case !known:
		return replicaState{Member: member, wanted: wanted}
	case p.id != member.ID:
		return replicaState{Member: member}
	}
	live := p.round == m.round && s.ticks-p.heard <= liveTicks
	return replicaState{Member: member, wanted: wanted && !p.leaving, leaving: p.leaving, live: live, impaired: p.impaired}
}

// changeMembers takes the leader's next step.
func (s *session) changeMembers() {
	m := &s.membership
	replicas := s.survey()
	next, member := nextChange(replicas)
	m.unsettled = next != noAction || slices.ContainsFunc(replicas, func(r replicaState) bool { return r.joined && (r.Learner || !r.wanted) })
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
	final := allLeave || s.ticks-m.roundBegan > liveTicks // every live member has been heard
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

// sendVerdicts ends the wait of replicas that are leaving. They cannot rely on their own logs: a removed member gets no more entries, and must
// not stop before the leader has synced the commit of its removal.
func (s *session) sendVerdicts(replicas []replicaState, keepVotes bool) {
	kept := message{kind: kindKept, term: s.hard.term}
	for _, r := range replicas {
		switch {
		case r.leader && r.leaving && keepVotes:
			s.broadcast(kept) // no leader will be left to remove the others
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
