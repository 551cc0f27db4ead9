package raftlog

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// session is one run of the Raft library on the store. One goroutine owns it, and never waits for
// the disk, the network or Config.Apply.
type session struct {
	*Replica
	node  *raft.RawNode
	tasks sync.WaitGroup
	ticks int

	// The following fields reflect the library's last raft.Ready.
	hard       hardState
	role       raft.StateType
	leader     uint64
	lastChange uint64 // an upper bound on the index of the last membership change in the log

	applied  position      // the applied position, as last reported to the library
	applying []*pb.Message // the library's outstanding requests to apply entries, oldest first
	impaired error         // why this replica cannot lead (Apply fails or the log is full); nil if it can
	resign   bool          // set to end the session

	writer     writer
	election   election
	race       race
	catchUp    catchUp
	membership membership
	pins       map[string]pin // by follower: the entries that stay in memory for it
}

// runSession runs Raft until ctx ends or the leader resigns, and then returns nil. It returns an
// error if the disk fails or Raft panics. If resigned is true, the other voters get the first
// chance to campaign.
func runSession(ctx context.Context, r *Replica, resigned bool) (err error) {
	defer recoverAsLost(&err)
	c, applied := r.store.view()
	if applied.index < c.base.index {
		applied = c.base
	}
	s := &session{Replica: r, hard: c.hardState, applied: applied, pins: map[string]pin{}}
	s.noteChanges(c.stored())
	s.node, err = newRawNode(r.self.ID, r.store, &s.applied)
	if err != nil {
		return err
	}
	defer s.tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.catchUp.done = make(chan error, 1)
	s.membership.peers = map[string]peer{}
	s.startWriter(ctx)
	s.startElectionTimer(resigned)
	err = s.run(ctx)
	if s.leads() && ctx.Err() == nil { // release the followers now, because the next session first waits for the disk
		s.broadcast(message{kind: kindLeaderless})
	}
	return err
}

func (s *session) run(ctx context.Context) (err error) {
	ticker := time.NewTicker(tickEvery)
	defer ticker.Stop()
	for err == nil {
		s.process(ctx)
		if s.resign {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.wake:
		case result := <-s.writer.done:
			err = s.finishWrite(result)
		case result := <-s.catchUp.done:
			s.finishCopy(result)
		case <-ticker.C:
			s.ticks++
			s.tickElection()
			s.tickCatchUp()
			s.tickMembers()
			err = s.tickWriter()
		}
	}
	return err
}

// process passes all input to the library, and acts on its output.
func (s *session) process(ctx context.Context) {
	s.followStore()
	s.drain()
	for _, m := range s.takeInbox() {
		s.receive(ctx, m)
		s.drain()
	}
	s.manageMembers()
	s.acceptHandover()
	s.campaignIfDue()
	if s.writer.current == nil { // proposals that arrive during a write are batched into the next write and one message
		s.appendProposals()
	}
	s.drain()
	s.startWrite()
	s.updateStatus()
}

func (s *session) leads() bool { return s.role == raft.StateLeader }

func (s *session) mayLead() bool { return s.impaired == nil && !s.yielding.Load() }

// step passes a message to the library. It ignores errors, which only mean that the sender is not a
// member.
func (s *session) step(m *pb.Message) { _ = s.node.Step(m) }

func (s *session) receive(ctx context.Context, m message) {
	s.notePeer(m)
	switch m.kind {
	case kindRaft:
		if m.raft.GetTo() == s.self.ID { // otherwise the message is for an earlier replica on this node
			s.receiveRaft(ctx, m.from.Node, m.raft)
		}
	case kindLeaderless, kindCandidate:
		s.hearAnnouncement(m)
	case kindInvite:
		s.send(m.from.Node, message{kind: kindHello})
	case kindRemoved, kindKept:
		s.receiveVerdict(m)
	case kindCopying:
		s.pinEntries(m)
	case kindCopied:
		s.validateCopy(m)
	case kindCopyValid:
		s.installCopy(m)
	}
}

func (s *session) receiveRaft(ctx context.Context, from string, m *pb.Message) {
	switch m.GetType() {
	case pb.MsgHeartbeat:
		s.hearLeader(m)
	case pb.MsgApp:
		s.hearLeader(m)
		if s.isFull() {
			return
		}
		s.commitEarly(m)
	case pb.MsgSnap:
		if m.GetSnapshot().GetMetadata().GetIndex() > s.hard.commit {
			s.startCopy(ctx, from, m)
			return
		}
	case pb.MsgTimeoutNow:
		s.election.handover = m
		return
	}
	s.step(m)
}

// commitEarly raises the commit index in an incoming append to its last entry, if the leader and
// this follower form a majority. This is safe because the leader has already synced the entries,
// and this follower applies them only after its own sync.
func (s *session) commitEarly(m *pb.Message) {
	if len(m.Entries) == 0 || s.changePending() || slices.ContainsFunc(m.Entries, isChange) {
		return
	}
	members := s.applied.members
	majority := countVoters(members) <= 3 && isVoter(members, s.self.ID) && isVoter(members, m.GetFrom())
	last := m.Entries[len(m.Entries)-1]
	if majority && last.GetTerm() == m.GetTerm() {
		m.Commit = new(max(m.GetCommit(), last.GetIndex()))
	}
}

func (s *session) noteChanges(entries []*pb.Entry) {
	for _, e := range entries {
		if isChange(e) {
			s.lastChange = max(s.lastChange, e.GetIndex())
		}
	}
}

func (s *session) changePending() bool { return s.lastChange > s.applied.index }

func (s *session) appendProposals() {
	term, proposals := s.takeProposals()
	if len(proposals) == 0 || term != s.hard.term || !s.leads() {
		return
	}
	m := &pb.Message{Type: pb.MsgProp.Enum(), From: new(s.self.ID)}
	for _, data := range proposals {
		m.Entries = append(m.Entries, &pb.Entry{Data: data})
	}
	if s.node.Step(m) != nil {
		s.resign = true
	}
}

// drain handles the library's output until there is none.
func (s *session) drain() {
	for s.node.HasReady() {
		ready := s.node.Ready()
		s.noteState(ready)
		for _, m := range ready.Messages {
			switch m.GetType() {
			case pb.MsgStorageAppend:
				s.queueWrite(m, ready.MustSync)
			case pb.MsgStorageApply:
				s.queueApply(m)
			case pb.MsgApp:
				s.writer.held = append(s.writer.held, m)
			default:
				s.deliver(m)
			}
		}
		s.followStore()
	}
	s.sendSynced()
}

func (s *session) noteState(ready raft.Ready) {
	if h := ready.HardState; h != nil {
		voted := h.GetVote() != 0 && (h.GetVote() != s.hard.vote || h.GetTerm() != s.hard.term)
		s.hard = hardState{h.GetTerm(), h.GetVote(), h.GetCommit()}
		if voted {
			s.postponeCampaign()
		}
	}
	if !raft.IsEmptySnap(ready.Snapshot) {
		s.applied = positionOf(ready.Snapshot)
	}
	if len(ready.Entries) > 0 {
		s.lastChange = min(s.lastChange, ready.Entries[0].GetIndex()-1) // later entries are replaced
		s.noteChanges(ready.Entries)
	}
	if ready.SoftState != nil {
		s.role, s.leader = ready.RaftState, ready.Lead
		s.race = race{}
		s.closeTerm()
		s.resetMembership()
	}
}

// queueApply records a request from the library to apply entries. If the last entry is from the
// current term, the entries may be applied immediately. An entry from an older term may have been
// committed by a commitEarly that is not synced yet, so it is applied only after the writer has
// saved the commit index.
func (s *session) queueApply(m *pb.Message) {
	s.applying = append(s.applying, m)
	if last := m.Entries[len(m.Entries)-1]; last.GetTerm() == s.hard.term {
		s.store.commitTo(last.GetIndex())
	}
}

// followStore tells the library which entries have been applied, frees the entries that the library
// no longer reads, and updates s.impaired.
func (s *session) followStore() {
	c, applied := s.store.view()
	for len(s.applying) > 0 {
		m := s.applying[0]
		if m.Entries[len(m.Entries)-1].GetIndex() > applied.index {
			break
		}
		s.applying = slices.Delete(s.applying, 0, 1)
		for _, e := range m.Entries {
			s.advance(e)
		}
		s.deliver(m.Responses...)
	}
	if c.unused > c.start.index {
		s.store.edit(func(c *contents) { c.trim(min(s.applied.index, s.lastUnpinned())) })
	}
	s.impaired = nil
	if err := s.applyErr.Load(); err != nil {
		s.impaired = *err
	} else if c.size >= s.store.limits.full {
		s.impaired = errFull
	}
}

func (s *session) isFull() bool {
	c, _ := s.store.view()
	return c.size >= s.store.limits.full
}

func (s *session) advance(e *pb.Entry) {
	if e.GetIndex() <= s.applied.index { // a copy of a peer's state has already delivered the effects of this entry
		return
	}
	s.applied = s.applied.after(e)
	if isChange(e) {
		cc, _, _ := decodeChange(e.Data)
		s.node.ApplyConfChange(cc)
		s.membership.due = true
	}
}

func (s *session) deliver(messages ...*pb.Message) {
	for _, m := range messages {
		if m.GetTo() == s.self.ID {
			s.step(m)
		} else {
			s.send(s.nodeOf(m.GetTo()), message{raft: m})
		}
	}
}

func (s *session) send(node string, m message) {
	if node == "" || node == s.self.Node {
		return
	}
	m.log, m.from = s.logID, s.self
	m.leaving, m.impaired = s.membership.leaving, !s.mayLead()
	s.cfg.Send(node, m.encode())
}

func (s *session) updateStatus() {
	_, applied := s.store.view()
	status := s.idleStatus(s.impaired)
	status.Term, status.Leader = s.hard.term, s.nodeOf(s.leader)
	current := applied.term == s.hard.term
	if s.leads() && current {
		status.Leading = s.membership.handoverEnds == 0 && s.open(s.hard.term)
		if !status.Leading {
			status.Leader = ""
			s.resign = s.resign || s.membership.handoverEnds == 0 // Propose has dropped an entry
		}
	}
	_, member := findMember(applied.members, s.self.ID)
	status.CaughtUp = member && current && status.Leader != "" && s.catchUp.offer == nil
	s.publish(status)
}
