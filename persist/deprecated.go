package persist

import (
	"time"

	"github.com/openclaw/edge/persist/segment"
)

// Size limits of a segment, in bytes.
//
// Deprecated: Use [segment.MaxClock] and [segment.MaxPayload]. An encoded segment always fits into
// [MaxValue].
const (
	MaxClock   = segment.MaxClock
	MaxPayload = segment.MaxPayload
	MaxSegment = 3<<20 - 1
)

// Errors of DecodeSegment.
//
// Deprecated: Use [segment.ErrDamaged] and [segment.ErrNewer], which are the same errors.
var (
	ErrDamaged = segment.ErrDamaged
	ErrNewer   = segment.ErrNewer
)

// Segment is one value of a snapshot.
//
// Deprecated: Use [segment.Segment], where Incarnation is named Writer.
type Segment struct {
	Name        string
	Part        int
	Cluster     string
	Node        string
	Incarnation uint64
	Sequence    uint64
	Time        time.Time
	Clock       []byte
	Payload     []byte
}

// Bytes encodes the segment.
func (s *Segment) Bytes() ([]byte, error) {
	return (&segment.Segment{Name: s.Name, Part: s.Part, Cluster: s.Cluster, Node: s.Node, Writer: s.Incarnation,
		Sequence: s.Sequence, Time: s.Time, Clock: s.Clock, Payload: s.Payload}).Bytes()
}

// DecodeSegment decodes a stored segment.
//
// Deprecated: Use [segment.Decode].
func DecodeSegment(b []byte) (*Segment, error) {
	s, err := segment.Decode(b)
	if err != nil {
		return nil, err
	}
	return &Segment{s.Name, s.Part, s.Cluster, s.Node, s.Writer, s.Sequence, s.Time, s.Clock, s.Payload}, nil
}

// Key identifies a segment in a store.
//
// Deprecated: Use [segment.Key], where Incarnation is named Writer.
type Key struct {
	Prefix      string
	Segment     string
	Node        string
	Incarnation uint64
	Part        int
}

// String returns the key as it is stored.
func (k Key) String() string {
	return segment.Key{Prefix: k.Prefix, Segment: k.Segment, Node: k.Node, Writer: k.Incarnation, Part: k.Part}.String()
}

// ParseKey is the inverse of Key.String.
//
// Deprecated: Use [segment.ParseKey].
func ParseKey(text string) (Key, error) {
	k, err := segment.ParseKey(text)
	return Key{k.Prefix, k.Segment, k.Node, k.Writer, k.Part}, err
}

// SegmentKey returns the key under which s is stored.
//
// Deprecated: Use [segment.Segment.Key].
func SegmentKey(prefix string, s *Segment) string {
	return Key{prefix, s.Name, s.Node, s.Incarnation, s.Part}.String()
}
