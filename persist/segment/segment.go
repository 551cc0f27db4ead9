// Package segment is the format of stored snapshots. A snapshot is divided into segments, and a
// segment into parts where it is too large for one value.
package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt/wire"
)

// A stored segment is a magic number, msgpack values in their shortest form, and a checksum:
//
//	┌────────────┬────────┬─────────────────────────────────────┬─────────────────────────┐
//	│ "OCsg" (4) │ format │ what this format has                │ xxhash64 of all before, │
//	│            │        │                                     │ big endian (8)          │
//	└────────────┴────────┴─────────────────────────────────────┴─────────────────────────┘
//	format 1:  name, part, cluster, node, writer, sequence, time ms, clock, payload
//
// Later formats keep magic number, format and checksum in their places, so that a newer segment can
// be told from a damaged one.
const (
	magic   = "OCsg"
	format  = 1
	sumSize = 8

	maxSize = 3<<20 - 1 // largest stored segment in bytes, chosen so that its base64 form is below 4 MiB
	maxHead = 1 << 10   // bytes reserved for everything but the clock and payload; enough for the longest names
	maxPart = 1<<16 - 1
	maxTime = 1<<47 - 1 // ms; the year 6429

	// MaxClock is the maximum size of Segment.Clock, in bytes.
	MaxClock = 64 << 10
	// MaxPayload is the maximum size of Segment.Payload in bytes, about 2.9 MiB.
	MaxPayload = maxSize - MaxClock - maxHead
)

// Names become parts of store keys, so they must not contain characters that are special in a URL
// or a glob pattern.
var (
	segmentName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)
	nodeName    = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,128}$`) // also used for cluster names
)

var (
	// ErrDamaged is the error for data that was truncated or corrupted, or is not a segment at all.
	ErrDamaged = errors.New("persist: segment is damaged")
	// ErrNewer is the error for a segment of a format that this version does not know.
	ErrNewer = errors.New("persist: segment has a newer format")
)

// Segment is one value of a snapshot.
type Segment struct {
	Name     string // 1 to 64 letters, digits, '_' or '-'
	Part     int    // part number, starting at 0; a segment that is too large for one value has several parts
	Cluster  string // 1 to 128 letters, digits, '.', '_' or '-'
	Node     string // same characters and length as Cluster
	Writer   uint64 // ID of the process that wrote the segment; a node gets a new one with each start
	Sequence uint64 // grows with each segment that the writer writes
	Time     time.Time
	Clock    []byte
	Payload  []byte
}

// Bytes encodes a segment.
func (s *Segment) Bytes() ([]byte, error) {
	own := *s
	own.Payload = ClonePayload(s.Payload)
	return own.BytesInPlace()
}

// ClonePayload returns a copy of a payload, with room for the rest of a typical segment.
func ClonePayload(payload []byte) []byte {
	return append(make([]byte, 0, len(payload)+maxHead), payload...)
}

// BytesInPlace is like Bytes, but overwrites s.Payload, which should come from ClonePayload.
func (s *Segment) BytesInPlace() ([]byte, error) {
	if err := s.check(); err != nil {
		return nil, fmt.Errorf("persist: segment %.64q part %d: %w", s.Name, s.Part, err)
	}
	buf := bytes.NewBuffer(make([]byte, 0, maxHead+len(s.Clock)))
	buf.WriteString(magic)
	e := msgpack.NewEncoder(buf) // writes to a buffer, which returns no errors
	e.EncodeUint(format)
	e.EncodeString(s.Name)
	e.EncodeUint(uint64(s.Part))
	e.EncodeString(s.Cluster)
	e.EncodeString(s.Node)
	e.EncodeUint(s.Writer)
	e.EncodeUint(s.Sequence)
	e.EncodeUint(uint64(s.Time.UnixMilli()))
	e.EncodeBytesLen(len(s.Clock))
	buf.Write(s.Clock)
	e.EncodeBytesLen(len(s.Payload))
	all := slices.Insert(s.Payload, 0, buf.Bytes()...)
	return binary.BigEndian.AppendUint64(all, xxhash.Sum64(all)), nil
}

func (s *Segment) check() error {
	switch ms := s.Time.UnixMilli(); {
	case !segmentName.MatchString(s.Name):
		return errors.New("the name must be 1 to 64 letters, digits, '_' or '-'")
	case s.Part < 0 || s.Part > maxPart:
		return fmt.Errorf("the part must be from 0 to %d", maxPart)
	case !nodeName.MatchString(s.Cluster):
		return fmt.Errorf("cluster %.128q must be 1 to 128 letters, digits, '.', '_' or '-'", s.Cluster)
	case !nodeName.MatchString(s.Node):
		return fmt.Errorf("node %.128q must be 1 to 128 letters, digits, '.', '_' or '-'", s.Node)
	case ms < 0 || ms > maxTime:
		return fmt.Errorf("time %v is out of range", s.Time)
	case len(s.Clock) > MaxClock:
		return fmt.Errorf("clock is %d bytes (maximum %d)", len(s.Clock), MaxClock)
	case len(s.Payload) > MaxPayload:
		return fmt.Errorf("payload is %d bytes (maximum %d)", len(s.Payload), MaxPayload)
	}
	return nil
}

// Decode decodes the output of Bytes, and rejects any other input. Errors wrap ErrDamaged or
// ErrNewer. Clock and Payload point into b.
func Decode(b []byte) (*Segment, error) {
	body := len(b) - sumSize
	if body <= len(magic) || string(b[:len(magic)]) != magic {
		return nil, fmt.Errorf("%w: no segment header in %d bytes", ErrDamaged, len(b))
	}
	if xxhash.Sum64(b[:body]) != binary.BigEndian.Uint64(b[body:]) {
		return nil, fmt.Errorf("%w: checksum mismatch (%d bytes)", ErrDamaged, len(b))
	}
	r := wire.NewReader(b[len(magic):body])
	if f := r.Uint(1<<64 - 1); f > format {
		return nil, fmt.Errorf("%w: format %d, but this version supports up to %d; the segment is left unchanged; run the version that wrote it", ErrNewer, f, format)
	} else if f < format {
		r.Fail("missing format version")
	}
	s := &Segment{
		Name: string(r.String(0, 64)), Part: int(r.Uint(maxPart)),
		Cluster: string(r.String(0, 128)), Node: string(r.String(0, 128)),
		Writer: r.Uint(1<<64 - 1), Sequence: r.Uint(1<<64 - 1),
		Time:  time.UnixMilli(int64(r.Uint(maxTime))).UTC(),
		Clock: r.Bytes(MaxClock), Payload: r.Bytes(MaxPayload),
	}
	if r.Left() > 0 {
		r.Fail("trailing data after the segment")
	}
	err := r.Err()
	if err == nil {
		err = s.check()
	}
	if err != nil {
		return nil, fmt.Errorf("%w or is not a segment: %w", ErrDamaged, err)
	}
	return s, nil
}

// Key is the key under which a store has a segment:
//
//	rating_bucket:07:edge-1:00f3a91c5be02d47      prefix:segment:node:writer (16 hex digits)
//	rating_bucket:07:edge-1:00f3a91c5be02d47.2    a part after the first
//
// A key has at most 281 bytes. It does not include the cluster's name, so clusters that share a
// store by mistake notice that when they read each other's segments.
type Key struct {
	Prefix  string // same characters as a segment's name
	Segment string
	Node    string
	Writer  uint64
	Part    int
}

func (k Key) String() string {
	s := fmt.Sprintf("%s:%s:%s:%016x", k.Prefix, k.Segment, k.Node, k.Writer)
	if k.Part > 0 {
		s += "." + strconv.Itoa(k.Part)
	}
	return s
}

// Key returns the key of a segment.
func (s *Segment) Key(prefix string) Key { return Key{prefix, s.Name, s.Node, s.Writer, s.Part} }

var keyText = regexp.MustCompile(`^([A-Za-z0-9_-]{1,64}):([A-Za-z0-9_-]{1,64}):([A-Za-z0-9_.-]{1,128}):([0-9a-f]{16})(?:\.([1-9][0-9]{0,4}))?$`)

// ParseKey parses the output of Key.String, and rejects any other input.
func ParseKey(text string) (Key, error) {
	m := keyText.FindStringSubmatch(text)
	if m == nil {
		return Key{}, fmt.Errorf("persist: %.64q is not a segment key", text)
	}
	k := Key{Prefix: m[1], Segment: m[2], Node: m[3]}
	k.Writer, _ = strconv.ParseUint(m[4], 16, 64) // 16 hex digits always fit
	k.Part, _ = strconv.Atoi(m[5])                // 0 if the key has no part suffix
	if k.Part > maxPart {
		return Key{}, fmt.Errorf("persist: %.64q is not a segment key: the highest part is %d", text, maxPart)
	}
	return k, nil
}
