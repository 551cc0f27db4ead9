package refill

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/bits"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// A header goes with every frame: what nodes tell each other of the refill clock.
//
//	┌────────┬─────────┬──────────────────────┬───────────────────────────────┐
//	│ format │ roster  │ reach, recent, votes │ readings                      │
//	│ 1 byte │ 8 bytes │ each: len, bytes     │ varint, two differences to it │
//	└────────┴─────────┴──────────────────────┴───────────────────────────────┘
//
// roster is the fingerprint of the members that the sets are of: bit sets over their names in order, without trailing zero bytes.
// Once a replacement has been proposed, a node's stance follows:
//
//	┌────────┬───────────────────────────┬──────────────────┬────────────┐
//	│ tag    │ epoch, promised, accepted │ durable, out, in │ replaced   │
//	│ 1 byte │ varints                   │ varints          │ len, bytes │
//	└────────┴───────────────────────────┴──────────────────┴────────────┘
//
// If members are demoted, another tag and their set follow. If the node has gossip.voters, a last tag and that number follow, as a varint.
//
// Anything else that follows is a later version's (gossip.Version), and skipped.
const (
	headerFormat = 2
	stanceTag    = 'v'
	demotedTag   = 'd'
	votersTag    = 'n'
)

// report is what a peer says in a header.
type report struct {
	roster  uint64
	reach   Members
	recent  Members
	votes   Members
	reading crdt.Readings
	stance  stance
	voters  int // its gossip.voters; 0: not set
}

var errHeader = errors.New("refill: invalid frame header")

// AppendHeader appends the header of a frame.
func (r *Clock) AppendHeader(dst []byte) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.State.Load()
	s := report{roster: r.roster, reach: a.Reach, recent: a.recent, votes: a.votes, reading: r.reading, stance: a.stance, voters: int(r.Voters.Load())}
	return s.append(dst)
}

// VotersOf returns the gossip.voters of another member, by its newest frame, or 0.
func (r *Clock) VotersOf(node string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.peers[node]; p != nil {
		return p.report.voters
	}
	return 0
}

// ReachOf is which members another one reaches, by its newest frame. It tells false if that spoke of other members.
func (r *Clock) ReachOf(node string, v *gossip.View) (Members, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if node == v.Self {
		return r.State.Load().Reach, true
	}
	p := r.peers[node]
	if p == nil || p.report.roster != v.Roster {
		return Members{}, false
	}
	return p.report.reach, true
}

func (s *report) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, headerFormat), s.roster)
	dst = s.votes.append(s.recent.append(s.reach.append(dst)))
	dst = s.stance.append(appendReadings(dst, s.reading))
	if s.voters > 0 {
		dst = binary.AppendUvarint(append(dst, votersTag), uint64(s.voters))
	}
	return dst
}

// readTag consumes the next byte if it is tag.
func readTag(r *bytes.Reader, tag byte) bool {
	next, err := r.ReadByte()
	if err == nil && next != tag {
		_ = r.UnreadByte() // it cannot fail after a read
	}
	return next == tag
}

func (s *stance) append(dst []byte) []byte {
	if s.Progress == (Progress{}) {
		return dst
	}
	durable := uint64(0)
	if s.durable {
		durable = 1
	}
	dst = append(dst, stanceTag)
	for _, n := range [...]uint64{s.Epoch, s.Promised, s.Accepted, durable, uint64(s.out), uint64(s.in)} {
		dst = binary.AppendUvarint(dst, n)
	}
	if dst = s.replaced.append(dst); s.demoted != (Members{}) {
		dst = s.demoted.append(append(dst, demotedTag))
	}
	return dst
}

func readStance(r *bytes.Reader) stance {
	if !readTag(r, stanceTag) {
		return stance{}
	}
	var n [6]uint64
	for i := range n {
		n[i], _ = binary.ReadUvarint(r)
	}
	if n[0]|n[1]|n[2] == 0 {
		return stance{}
	}
	s := stance{Progress{n[0], n[1], min(n[1], n[2])}, n[3] == 1, int(min(n[4], MaxMembers)), int(min(n[5], MaxMembers)), readMembers(r), Members{}}
	if readTag(r, demotedTag) {
		s.demoted = readMembers(r)
	}
	return s
}

// decodeHeader reads missing bytes as zeros. Encoded again, the header is longer than b then, and refused.
func decodeHeader(b []byte) (s report, err error) {
	r := bytes.NewReader(b[min(1, len(b)):])
	_ = binary.Read(r, binary.BigEndian, &s.roster)
	s.reach, s.recent, s.votes, s.reading = readMembers(r), readMembers(r), readMembers(r), readReadings(r)
	s.stance = readStance(r)
	if readTag(r, votersTag) {
		voters, _ := binary.ReadUvarint(r)
		s.voters = int(min(voters, MaxMembers))
	}
	var again [gossip.MaxHeader]byte
	if !bytes.HasPrefix(b, s.append(again[:0])) {
		return s, errHeader
	}
	return s, nil
}

func (s *Members) append(dst []byte) []byte {
	var b [MaxMembers / 8]byte
	size := 0
	for i, w := range s {
		if w != 0 {
			binary.LittleEndian.PutUint64(b[8*i:], w)
			size = 8*i + (bits.Len64(w)+7)/8
		}
	}
	return append(append(dst, byte(size)), b[:size]...)
}

func readMembers(r *bytes.Reader) (s Members) {
	var b [MaxMembers / 8]byte
	size, _ := r.ReadByte()
	_, _ = r.Read(b[:min(int(size), len(b))])
	for i := range s {
		s[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
	return s
}

// maxReading bounds a reading, in 73 years. Any two can be added.
const maxReading = 1 << 61

func appendReadings(dst []byte, c crdt.Readings) []byte {
	dst = binary.AppendUvarint(dst, uint64(c[0]))
	for _, r := range c[1:] {
		dst = binary.AppendVarint(dst, int64(r-c[0]))
	}
	return dst
}

func readReadings(r *bytes.Reader) (c crdt.Readings) {
	first, _ := binary.ReadUvarint(r)
	for p := range c {
		more := int64(0)
		if p > 0 {
			more, _ = binary.ReadVarint(r)
		}
		c[p] = min(max(0, crdt.Instant(first)+crdt.Instant(more)), maxReading)
	}
	return c
}
