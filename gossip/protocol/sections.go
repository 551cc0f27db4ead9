package protocol

import (
	"encoding/binary"
	"slices"

	"github.com/openclaw/edge/crdt/wire/varint"
)

// The bodies of a frame's sections are encoded as follows. The roster section is described in
// roster.go, the report in progress.go, and the stores in stores.go. Items run to the end of the body.
//
//	sync request, sync done   id (8)
//	handover                  nothing
//	items                     items
//	audit sums                id (8), point, n × sum (8)        checksums of all ranges, as of point
//	audit reply               items                             the items that are wanted
//	audit digests, wanted     id (8), point, n × range, m × digest (8), items     see digests.go

const (
	auditRanges = 1024    // ranges that the items are divided into
	maxDigests  = 1 << 19 // most digests in a message, which then has 4 MB
	maxPoint    = 4096    // maximum size of State.AuditPoint, in bytes
)

// auditMessage is a message of an audit, except for the reply; digests.go has their order. "Audit
// sums" sets sums to one checksum for each range of items. The answers set ranges to the indexes of
// the ranges whose checksums differ. All carry the audit's id, and in point the moment for which
// the checksums are computed (see State.AuditPoint).
type auditMessage struct {
	id      uint64
	point   []byte
	sums    []uint64
	ranges  []uint64 // ascending
	digests []digest // ascending
	items   []byte
}

func (a *auditMessage) appendStart(count int) []byte {
	b := binary.BigEndian.AppendUint64(nil, a.id)
	b = varint.AppendBytes(b, a.point)
	return binary.AppendUvarint(b, uint64(count))
}

func (a *auditMessage) encodeSums() []byte {
	b := a.appendStart(len(a.sums))
	for _, s := range a.sums {
		b = binary.BigEndian.AppendUint64(b, s)
	}
	return b
}

func (a *auditMessage) encodeDigests() []byte {
	b := a.appendStart(len(a.ranges))
	for _, i := range a.ranges {
		b = binary.AppendUvarint(b, i)
	}
	b = binary.AppendUvarint(b, uint64(len(a.digests)))
	b = slices.Grow(b, 8*len(a.digests)+len(a.items))
	for _, d := range a.digests {
		b = binary.BigEndian.AppendUint64(b, uint64(d))
	}
	return append(b, a.items...)
}

// covered returns the ranges as a set.
func (a *auditMessage) covered() (set [auditRanges]bool) {
	for _, i := range a.ranges {
		set[i] = true
	}
	return set
}

func (r *reader) auditSums() *auditMessage {
	a := &auditMessage{id: r.fixed(8), point: r.bytes(maxPoint)}
	for range r.CountUpTo(auditRanges) {
		a.sums = append(a.sums, r.fixed(8))
	}
	return a
}

func (r *reader) auditDigests() *auditMessage {
	a := &auditMessage{id: r.fixed(8), point: r.bytes(maxPoint)}
	for range r.CountUpTo(auditRanges) {
		i := r.Uint()
		r.Require(i < auditRanges && (len(a.ranges) == 0 || i > a.ranges[len(a.ranges)-1]))
		a.ranges = append(a.ranges, i)
	}
	encoded := r.Take(8 * r.CountUpTo(maxDigests))
	a.digests = make([]digest, len(encoded)/8)
	for i := range a.digests {
		a.digests[i] = digest(binary.BigEndian.Uint64(encoded[8*i:]))
		r.Require(i == 0 || a.digests[i] > a.digests[i-1])
	}
	a.items = r.takeRest()
	return a
}
