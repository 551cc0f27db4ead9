package protocol

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"hash/fnv"

	"github.com/openclaw/edge/crdt/wire/varint"
)

// A frame is one message between two nodes, in a packet or, if it is larger, on a stream. Integers are
// big endian where their width is given, otherwise minimal uvarints. Strings have a uvarint length.
//
//	┌────────┬───────┬─────────────┬─────────────────────────────────────────────┐
//	│ format │ flags │ cluster (4) │ sender: name, writer (8), counter           │
//	├────────┴───────┴─────────────┴──────────┬──────────────────────────────────┤
//	│ receiver's writer (8)                   │ sequence number, wall clock µs   │
//	├─────────────────┬──────────────┬────────┴───────────────┬──────────────────┤
//	│ acks            │ founders (8) │ hash of the roster (8) │ members it hears │
//	├─────────────────┴───────────┬──┴────────────────────────┴──────┬───────────┤
//	│ header: length, State bytes │ n × section: kind, length, body  │ CRC-32C   │
//	└─────────────────────────────┴──────────────────────────────────┴───────────┘
//
// Sections are in the order of their kinds. Only items may repeat.
const (
	frameFormat = 1

	flagStream = 1 // the frame was sent by stream, so its transit time does not measure the link

	maxPacket  = 1200      // largest frame that is sent as a packet, in bytes
	maxChunk   = 256 << 10 // bytes of items in an audit, and in a stream until its window has adapted
	maxAddr    = 64
	minRoom    = 64 // no more items are added to a packet with fewer free bytes than this
	crcSize    = 4
	sectionMax = 3 // bytes that precede a section's body in a packet

	// MaxName is the maximum length of a node, region or cluster name, in bytes.
	MaxName = 64
	// MaxFrame is the maximum size of a frame, in bytes.
	MaxFrame = 8 << 20
	// MaxHeader is the most that State.Header may append, in bytes.
	MaxHeader = 430
)

type kind byte

const (
	kindRoster kind = 1 + iota
	kindSyncRequest
	kindSyncDone
	kindItems
	kindAuditSums
	kindAuditDiff // skipped; the previous release answers an audit with it until it knows this node's version
	kindAuditReply
	kindReport
	kindAuditDigests
	kindAuditWanted
	kindStores
	kindHandover
)

// head is a frame without its sections.
type head struct {
	flags           byte
	cluster         uint32
	node            string
	writer, counter uint64
	to              uint64 // the receiver's writer
	seq, wall       uint64
	acks            acks
	founders        founders
	rosterHash      uint64
	hears           bitset
	header          []byte
}

// frame is a decoded frame. Its slices point into the buffer that it was decoded from.
type frame struct {
	head
	roster       []Entry
	syncRequest  uint64 // ID of the sync that the sender requests, or 0
	syncDone     uint64 // ID of the sync that the sender has finished serving, or 0
	items        [][]byte
	auditSums    *auditMessage
	auditReply   []byte // nil if the frame has no such section
	report       *report
	auditDigests *auditMessage
	auditWanted  *auditMessage
	stores       *storeReport
	isHandover   bool
}

// ErrGarbage is returned for bytes that do not decode.
var ErrGarbage = errors.New("gossip: malformed frame")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// hashName returns a 32-bit hash of a name. Frames use it to identify the cluster.
func hashName(name string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(name))
	return h.Sum32()
}

func appendHead(b []byte, h *head) []byte {
	b = append(b, frameFormat, h.flags)
	b = binary.BigEndian.AppendUint32(b, h.cluster)
	b = varint.AppendBytes(b, h.node)
	b = binary.BigEndian.AppendUint64(b, h.writer)
	b = binary.AppendUvarint(b, h.counter)
	b = binary.BigEndian.AppendUint64(b, h.to)
	b = binary.AppendUvarint(b, h.seq)
	b = binary.AppendUvarint(b, h.wall)
	b = appendAcks(b, &h.acks)
	b = binary.BigEndian.AppendUint64(b, uint64(h.founders))
	b = binary.BigEndian.AppendUint64(b, h.rosterHash)
	b = varint.AppendBytes(b, h.hears)
	return varint.AppendBytes(b, h.header)
}

func appendSection(b []byte, k kind, body []byte) []byte {
	return varint.AppendBytes(append(b, byte(k)), body)
}

func appendChecksum(b []byte) []byte {
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeFrame decodes a frame. It accepts only what the encoders write, and skips sections of later
// versions.
func decodeFrame(b []byte) (*frame, error) {
	end := len(b) - crcSize
	if end < 0 || len(b) > MaxFrame || crc32.Checksum(b[:end], castagnoli) != binary.BigEndian.Uint32(b[end:]) {
		return nil, ErrGarbage
	}
	r := reader{varint.NewReader(b[:end])}
	f := new(frame)
	r.head(&f.head)
	for last := kind(0); r.Len() > 0; {
		k := kind(r.fixed(1))
		s := reader{varint.NewReader(r.bytes(MaxFrame))}
		s.section(k, f)
		outOfOrder := k < last || k == last && k != kindItems
		r.Require(!s.Failed() && s.Len() == 0 && !outOfOrder)
		last = k
	}
	if r.Failed() {
		return nil, ErrGarbage
	}
	return f, nil
}

func (r *reader) head(h *head) {
	format := r.fixed(1)
	h.flags = byte(r.fixed(1))
	h.cluster = uint32(r.fixed(4))
	h.node = string(r.bytes(MaxName))
	h.writer = r.fixed(8)
	h.counter = r.Uint()
	h.to = r.fixed(8)
	h.seq, h.wall = r.Uint(), r.Uint()
	h.acks = r.acks()
	h.founders, h.rosterHash = founders(r.fixed(8)), r.fixed(8)
	h.hears = r.bytes(MaxRoster / 8)
	h.header = r.bytes(MaxHeader)
	unknownFormat := format != frameFormat || h.flags&^flagStream != 0
	noSender := h.node == "" || h.writer == 0
	r.Require(!unknownFormat && !noSender)
}

func (r *reader) section(k kind, f *frame) {
	switch k {
	case kindRoster:
		f.roster = r.entries()
		r.Require(len(f.roster) > 0) // the sender itself is in its roster
	case kindSyncRequest:
		f.syncRequest = r.fixed(8)
		r.Require(f.syncRequest != 0)
	case kindSyncDone:
		f.syncDone = r.fixed(8)
		r.Require(f.syncDone != 0)
	case kindItems:
		f.items = append(f.items, r.takeRest())
	case kindAuditSums:
		f.auditSums = r.auditSums()
	case kindAuditReply:
		f.auditReply = r.takeRest()
	case kindReport:
		f.report = r.report()
	case kindAuditDigests:
		f.auditDigests = r.auditDigests()
	case kindAuditWanted:
		f.auditWanted = r.auditDigests()
	case kindStores:
		f.stores = r.storeReport()
	case kindHandover:
		f.isHandover = true
	default: // skip kindAuditDiff, and sections that a later version has added
		r.takeRest()
	}
}
