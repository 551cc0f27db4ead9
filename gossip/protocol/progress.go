package protocol

import (
	"encoding/binary"
	"hash/crc32"
)

const maxChunkSums = 1 << 16 // limit on fetched.chunks

// report is the section in which a node says what it holds, and how far it has served the
// receiver's sync. It is in every packet, unless the sender is established and serves no sync to
// the receiver. Older releases skip it, and send none.
//
//	holds (1), progress, sync ID (8), items, total
type report struct {
	holds    holding
	progress uint64 // rises while the sender's data arrives
	syncID   uint64 // the request that items and total refer to, or 0
	items    uint64 // acknowledged so far
	total    uint64 // 0: not counted yet
}

func (r *report) encode() []byte {
	b := binary.AppendUvarint([]byte{byte(r.holds)}, r.progress)
	b = binary.BigEndian.AppendUint64(b, r.syncID)
	b = binary.AppendUvarint(b, r.items)
	return binary.AppendUvarint(b, r.total)
}

func (r *reader) report() *report {
	v := &report{holds: holding(r.uint(1)), progress: r.uvarint(), syncID: r.uint(8), items: r.uvarint(), total: r.uvarint()}
	r.bad = r.bad || v.holds > holdsAll
	return v
}

// reportFor returns the encoded report section for a packet to p, or nil.
func (n *Node) reportFor(p *peer) []byte {
	if p.version == 0 || n.load.holds == holdsAll && !p.syncing {
		return nil
	}
	r := report{holds: n.load.holds, progress: n.load.read + n.load.steps}
	if p.syncing {
		r.syncID = p.syncID
		r.items = uint64(n.noteDelivered(p))
		if p.serving.isCounted {
			r.total = uint64(max(p.serving.total, p.serving.scanned))
		}
	}
	return appendSection(nil, kindReport, r.encode())
}

// fetched is how far the syncs from one peer have got since the last one that finished. A sync that
// starts over advances only beyond that.
type fetched struct {
	items  uint64
	chunks map[uint32]bool // checksums of the streams of a peer that sends no reports
}

// noteReport takes the report from f, the newest packet of p.
func (n *Node) noteReport(p *peer, f *frame) {
	r, old := report{holds: holdsPart}, p.report
	if f.report != nil {
		r = *f.report
	} else if f.founders != 0 {
		r.holds = holdsAll
	}
	p.stores = f.stores
	if n.lacksStoreOf(p) {
		r.holds = min(r.holds, holdsPart)
	}
	p.report = r
	if r.holds != old.holds {
		p.holdsSince = n.now
	}
	if r.holds == holdsArriving && r.progress > old.progress {
		if source := n.loadSource(); source != nil && source.report.holds == holdsArriving {
			n.load.advancedAt = n.now
		}
	}
	if r.syncID == 0 || r.syncID != p.syncRequest {
		return
	}
	n.load.Total = r.total
	if r.items > old.items {
		n.sync.itemsAt = n.now
	}
	if r.items > p.fetched.items {
		n.advance(p, r.items)
	}
}

// noteChunk estimates the progress of a sync from a peer that sends no reports. All but the end of
// a sync comes by stream, and new changes rarely do.
func (n *Node) noteChunk(p *peer, items []byte, changed int) {
	n.sync.itemsAt = n.now
	sum := crc32.Checksum(items, castagnoli)
	if p.fetched.chunks[sum] {
		return
	}
	if p.fetched.chunks == nil || len(p.fetched.chunks) >= maxChunkSums {
		p.fetched.chunks = make(map[uint32]bool)
	}
	p.fetched.chunks[sum] = true
	n.advance(p, p.fetched.items+uint64(changed))
}

// advance records that the sync from p has advanced, to this number of items.
func (n *Node) advance(p *peer, items uint64) {
	p.fetched.items, n.load.Items = items, items
	n.sync.advancedAt = n.now
	if n.lacks(p) {
		n.load.advancedAt = n.now
		n.load.steps++
	}
}
