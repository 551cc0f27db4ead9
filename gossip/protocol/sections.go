package protocol

import (
	"encoding/binary"
	"slices"
)

// The bodies of a frame's sections are encoded as follows. The roster section is described in
// roster.go, the report in progress.go, and the stores in stores.go. Items run to the end of the body.
//
//	sync request, sync done   id (8)
//	items                     items
//	audit sums                id (8), point, n × sum (8)        checksums of all ranges, as of point
//	audit diff                id (8), point, n × range, items   the ranges that differ, and the sender's items in them
//	audit reply               items                             the receiver's items in them, or those that are wanted
//	audit digests, wanted     id (8), point, n × range, m × digest (8), items     see digests.go

const (
	auditRanges = 1024    // ranges that the items are divided into
	auditRepair = 64      // most ranges in an audit diff
	maxDigests  = 1 << 19 // most digests in a message, which then has 4 MB
	maxPoint    = 4096    // maximum size of State.AuditPoint, in bytes
)

// auditMessage is a message of an audit, except for the reply, in which two nodes compare checksums
// of their items to find and repair differences. The first, "audit sums", sets sums to one checksum
// for each range of items. The answer, "audit diff", sets ranges to the indexes of the ranges whose
// checksums differ, and items to the answering node's items in them. Both carry the audit's id, and
// in point the moment for which the checksums are computed (see State.AuditPoint).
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
	b = appendBytes(b, a.point)
	return binary.AppendUvarint(b, uint64(count))
}

func (a *auditMessage) encodeSums() []byte {
	b := a.appendStart(len(a.sums))
	for _, s := range a.sums {
		b = binary.BigEndian.AppendUint64(b, s)
	}
	return b
}

func (a *auditMessage) appendRanges() []byte {
	b := a.appendStart(len(a.ranges))
	for _, i := range a.ranges {
		b = binary.AppendUvarint(b, i)
	}
	return b
}

func (a *auditMessage) encodeDiff() []byte { return append(a.appendRanges(), a.items...) }

func (a *auditMessage) encodeDigests() []byte {
	b := a.appendRanges()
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
	a := &auditMessage{id: r.uint(8), point: r.bytes(maxPoint)}
	for range r.count(auditRanges) {
		a.sums = append(a.sums, r.uint(8))
	}
	return a
}

func (r *reader) auditRanges(most int) *auditMessage {
	a := &auditMessage{id: r.uint(8), point: r.bytes(maxPoint)}
	for range r.count(most) {
		i := r.uvarint()
		r.bad = r.bad || i >= auditRanges || len(a.ranges) > 0 && i <= a.ranges[len(a.ranges)-1]
		a.ranges = append(a.ranges, i)
	}
	return a
}

func (r *reader) auditDiff() *auditMessage {
	a := r.auditRanges(auditRepair)
	a.items = r.rest()
	return a
}

func (r *reader) auditDigests() *auditMessage {
	a := r.auditRanges(auditRanges)
	encoded := r.take(8 * r.count(maxDigests))
	a.digests = make([]digest, len(encoded)/8)
	for i := range a.digests {
		a.digests[i] = digest(binary.BigEndian.Uint64(encoded[8*i:]))
		r.bad = r.bad || i > 0 && a.digests[i] <= a.digests[i-1]
	}
	a.items = r.rest()
	return a
}
