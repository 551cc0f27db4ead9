package raftlog

import (
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/openclaw/edge/crdt/wire/varint"
)

// Files and messages consist of unsigned varints, and of byte strings that follow their length.
//
//	member:  ID | learner | node
//	members: count | member...
//
// A membership change is a raftpb.ConfChange whose Context holds the list of members after the change.

var errMalformed = errors.New("raftlog: malformed data")

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}

func appendMember(b []byte, m Member) []byte {
	return varint.AppendBytes(varint.Append(b, m.ID, bit(m.Learner)), m.Node)
}

func appendMembers(b []byte, members []Member) []byte {
	b = varint.Append(b, uint64(len(members)))
	for _, m := range members {
		b = appendMember(b, m)
	}
	return b
}

type reader struct{ varint.Reader }

func (r *reader) bool() bool { return r.UpTo(1) == 1 }

// bytes returns a copy, so that one entry does not keep a whole file in memory.
func (r *reader) bytes() []byte { return append([]byte(nil), r.Bytes()...) }

func (r *reader) member() Member {
	return Member{ID: r.Uint(), Learner: r.bool(), Node: string(r.Bytes())}
}

func (r *reader) members() (members []Member) {
	for n := r.Count(); n > 0 && !r.Failed(); n-- {
		members = append(members, r.member())
	}
	return members
}

func (r *reader) end() error {
	if r.Failed() || r.Len() > 0 {
		return errMalformed
	}
	return nil
}

func decodeMembers(b []byte) ([]Member, error) {
	r := reader{varint.NewReader(b)}
	members := r.members()
	return members, r.end()
}

func decodeChange(b []byte) (*pb.ConfChange, []Member, error) {
	cc := &pb.ConfChange{}
	if err := proto.Unmarshal(b, cc); err != nil {
		return nil, nil, err
	}
	members, err := decodeMembers(cc.Context)
	return cc, members, err
}

func isValid(e *pb.Entry) bool {
	if !isChange(e) {
		return e.GetType() == pb.EntryNormal
	}
	_, _, err := decodeChange(e.Data)
	return err == nil
}
