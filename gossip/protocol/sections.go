package protocol

import "encoding/binary"

// The bodies of a frame's sections are encoded as follows. The roster section is described in roster.go, and the report in progress.go.
// Items run to the end of the body.
//
//	sync request, sync done   id (8)
//	items                     items
//	audit sums                id (8), point, n × sum (8)        checksums of all ranges, as of point
//	audit diff                id (8), point, n × range, items   the ranges that differ, and the sender's items in them
//	audit reply               items                             the receiver's items in them

const (
	auditRanges = 1024 // ranges that the items are divided into
	auditRepair = 64   // ranges that one audit repairs at most
	maxPoint    = 4096 // maximum size of State.AuditPoint, in bytes
)

// auditMessage is one of the first two messages of an audit, in which two nodes compare checksums of their items to find and repair differences. The
// first, "audit sums", sets sums to one checksum for each range of items. The answer, "audit diff", sets ranges to the indexes of the ranges whose
// checksums differ, and items to the answering node's items in them. Both carry the audit's id, and in point the moment for which the checksums are
// computed (see State.AuditPoint).
type auditMessage struct {
	id     uint64
	point  []byte
	sums   []uint64
	ranges []uint64 // ascending
	items  []byte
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

func (a *auditMessage) encodeDiff() []byte {
	b := a.appendStart(len(a.ranges))
	for _, i := range a.ranges {
		b = binary.AppendUvarint(b, i)
	}
	return append(b, a.items...)
}

func (r *reader) auditSums() *auditMessage {
	a := &auditMessage{id: r.uint(8), point: r.bytes(maxPoint)}
	for range r.count(auditRanges) {
		a.sums = append(a.sums, r.uint(8))
	}
	return a
}

func (r *reader) auditDiff() *auditMessage {
	a := &auditMessage{id: r.uint(8), point: r.bytes(maxPoint)}
	for range r.count(auditRepair) {
		i := r.uvarint()
		r.bad = r.bad || i >= auditRanges || len(a.ranges) > 0 && i <= a.ranges[len(a.ranges)-1]
		a.ranges = append(a.ranges, i)
	}
	a.items = r.rest()
	return a
}
