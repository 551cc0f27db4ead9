package raftlog

import (
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/openclaw/edge/crdt/wire/varint"
)

type kind uint64

const (
	kindRaft       kind = iota
	kindHello           // announces the sender's ID and flags
	kindInvite          // from the leader, which the recipient may not know: asks for a hello
	kindRemoved         // from the leader: the recipient is not a member
	kindKept            // from the leader: the recipient cannot be removed, and remains a voter when it stops
	kindCopied          // to the leader: the follower has copied the state for the snapshot at message.index
	kindCopyValid       // the response to kindCopied, if the leader still leads in that term
	kindCopying         // to the leader: the follower is still copying the state for the snapshot at message.index
	kindLeaderless      // a hello from a replica without a leader; see candidate for term and index
	kindCandidate       // like kindLeaderless, but the sender is ready to campaign
	kinds
)

// message is what replicas send to each other. In a Raft snapshot, the Data field holds the list of
// members. The wire format is:
//
//	kind | log | from | leaving | impaired | term | index | raftpb.Message (kindRaft only)
type message struct {
	kind        kind
	log         uint64
	from        Member
	leaving     bool
	impaired    bool   // the sender cannot lead
	term, index uint64 // 0 for kindRaft
	raft        *pb.Message
}

func (m *message) isHello() bool {
	return m.kind == kindHello || m.kind == kindLeaderless || m.kind == kindCandidate
}

func (m *message) encode() []byte {
	b := varint.Append(make([]byte, 0, 96), uint64(m.kind), m.log)
	b = appendMember(b, m.from)
	b = varint.Append(b, bit(m.leaving), bit(m.impaired), m.term, m.index)
	if m.kind == kindRaft {
		b, _ = proto.MarshalOptions{}.MarshalAppend(b, m.raft) // a raftpb.Message has no field that can fail to marshal
	}
	return b
}

func decodeMessage(b []byte) (message, error) {
	r := reader{varint.NewReader(b)}
	m := message{kind: kind(r.Uint()), log: r.Uint(), from: r.member(), leaving: r.bool(), impaired: r.bool(), term: r.Uint(), index: r.Uint()}
	r.Require(m.kind < kinds && m.from.ID != 0)
	if r.Failed() || m.kind != kindRaft {
		return m, r.end()
	}
	m.raft = &pb.Message{}
	if err := proto.Unmarshal(r.Take(r.Len()), m.raft); err != nil {
		return m, err
	}
	r.Require(m.raft.GetFrom() == m.from.ID && m.raft.GetTerm() != 0 && isPeerMessage(m.raft))
	return m, r.end()
}

// isPeerMessage reports whether a replica could have sent m.
func isPeerMessage(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgApp:
		for i, e := range m.Entries {
			if !isValid(e) || e.GetIndex() != m.GetIndex()+1+uint64(i) {
				return false
			}
		}
		return true
	case pb.MsgSnap:
		_, err := decodeMembers(m.GetSnapshot().GetData())
		return err == nil
	case pb.MsgAppResp, pb.MsgHeartbeat, pb.MsgHeartbeatResp, pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgVote, pb.MsgVoteResp, pb.MsgTimeoutNow:
		return true
	}
	return false
}
