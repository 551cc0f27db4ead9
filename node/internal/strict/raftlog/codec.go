package raftlog

import (
	"encoding/binary"
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Files and messages consist of unsigned varints, and of byte strings that follow their length.
//
//	member:  ID | learner | node
//	members: count | member...
//
// A membership change is a raftpb.ConfChange whose Context holds the list of members after the change.

var errMalformed = errors.New("raftlog: malformed data")

func appendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func appendBytes[T string | []byte](b []byte, value T) []byte {
	return append(appendUints(b, uint64(len(value))), value...)
}

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}

func appendMember(b []byte, m Member) []byte {
	return appendBytes(appendUints(b, m.ID, bit(m.Learner)), m.Node)
}

func appendMembers(b []byte, members []Member) []byte {
	b = appendUints(b, uint64(len(members)))
	for _, m := range members {
		b = appendMember(b, m)
	}
	return b
}

// reader decodes varints and byte strings. After an error, its methods return zero values.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) require(ok bool) bool {
	if !ok {
		r.rest, r.err = nil, errMalformed
	}
	return ok
}

func (r *reader) uint() uint64 {
	v, size := binary.Uvarint(r.rest)
	if !r.require(size > 0) {
		return 0
	}
	r.rest = r.rest[size:]
	return v
}

func (r *reader) bool() bool {
	v := r.uint()
	r.require(v <= 1)
	return v == 1
}

// count reads the length of a list whose items take at least one byte each.
func (r *reader) count() int {
	n := r.uint()
	if !r.require(n <= uint64(len(r.rest))) {
		return 0
	}
	return int(n)
}

// bytes returns a copy, so that one entry does not keep a whole file in memory.
func (r *reader) bytes() []byte {
	n := r.count()
	b := append([]byte(nil), r.rest[:n]...)
	r.rest = r.rest[n:]
	return b
}

func (r *reader) member() Member {
	return Member{ID: r.uint(), Learner: r.bool(), Node: string(r.bytes())}
}

func (r *reader) members() (members []Member) {
	for n := r.count(); n > 0 && r.err == nil; n-- {
		members = append(members, r.member())
	}
	return members
}

func (r *reader) end() error {
	r.require(len(r.rest) == 0)
	return r.err
}

func decodeMembers(b []byte) ([]Member, error) {
	r := reader{rest: b}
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
