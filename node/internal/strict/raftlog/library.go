package raftlog

import (
	"fmt"
	"io"
	"log"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// newRawNode starts the Raft library at the applied position, which its caller keeps up to date.
func newRawNode(id uint64, store *Store, applied *position) (*raft.RawNode, error) {
	return raft.NewRawNode(&raft.Config{
		ID:                        id,
		Storage:                   storage{store, applied},
		Applied:                   applied.index,
		HeartbeatTick:             heartbeatTicks,
		ElectionTick:              electionTicks,
		PreVote:                   true,
		CheckQuorum:               true,
		AsyncStorageWrites:        true,
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
		MaxSizePerMsg:             512 << 10,
		MaxInflightMsgs:           1024,
		MaxInflightBytes:          4 << 20,
		MaxCommittedSizePerReady:  64 << 20,
		MaxUncommittedEntriesSize: maxProposed,
		Logger:                    quietLogger{&raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}},
	})
}

// quietLogger discards the library's messages, and never exits the process.
type quietLogger struct{ *raft.DefaultLogger }

func (quietLogger) Infof(string, ...any)           {}
func (quietLogger) Fatal(v ...any)                 { panic(fmt.Sprint(v...)) }
func (quietLogger) Fatalf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }

// storage implements raft.Storage.
type storage struct {
	store   *Store
	applied *position
}

func (s storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	c, _ := s.store.view()
	return &pb.HardState{Term: new(c.term), Vote: new(c.vote), Commit: new(c.commit)}, confState(s.applied.members), nil
}

func (s storage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	c, _ := s.store.view()
	if lo <= c.start.index {
		return nil, raft.ErrCompacted
	}
	entries := c.between(lo-1, hi-1)
	size := uint64(0)
	for i, e := range entries {
		size += uint64(sizeOf(e))
		if i > 0 && size > maxSize {
			return entries[:i:i], nil
		}
	}
	return entries, nil
}

func (s storage) Term(index uint64) (uint64, error) {
	c, _ := s.store.view()
	switch {
	case index < c.start.index:
		return 0, raft.ErrCompacted
	case index > c.lastIndex():
		return 0, raft.ErrUnavailable
	}
	return c.termAt(index), nil
}

func (s storage) FirstIndex() (uint64, error) {
	c, _ := s.store.view()
	return c.start.index + 1, nil
}

func (s storage) LastIndex() (uint64, error) {
	c, _ := s.store.view()
	return c.lastIndex(), nil
}

// Snapshot returns a Raft snapshot with only the applied position and the members. The follower
// then copies a state that is at least as new.
func (s storage) Snapshot() (*pb.Snapshot, error) {
	p := *s.applied
	metadata := &pb.SnapshotMetadata{Index: new(p.index), Term: new(p.term), ConfState: confState(p.members)}
	return &pb.Snapshot{Metadata: metadata, Data: appendMembers(nil, p.members)}, nil
}

func positionOf(s *pb.Snapshot) position {
	members, _ := decodeMembers(s.GetData()) // validated when it was received
	return position{s.GetMetadata().GetIndex(), s.GetMetadata().GetTerm(), members}
}

func confState(members []Member) *pb.ConfState {
	state := &pb.ConfState{AutoLeave: new(false)}
	for _, m := range members {
		if m.Learner {
			state.Learners = append(state.Learners, m.ID)
		} else {
			state.Voters = append(state.Voters, m.ID)
		}
	}
	return state
}
