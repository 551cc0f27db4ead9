package protocol

import "encoding/binary"

// report is the section in which a node says what it holds, and how far it has served the
// receiver's sync. It is in every packet, unless the sender is established and serves no sync to
// the receiver. The previous release also omits it until it knows the receiver's version.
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
	v := &report{holds: holding(r.fixed(1)), progress: r.Uint(), syncID: r.fixed(8), items: r.Uint(), total: r.Uint()}
	r.Require(v.holds <= holdsAll)
	return v
}

// reportFor returns the encoded report section for a packet to p, or nil.
func (n *Node) reportFor(p *peer) []byte {
	if n.load.holds == holdsAll && !p.syncing {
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
	if r.items > p.fetched { // a sync that starts over advances only beyond that
		n.advance(p, r.items)
	}
}

// advance records that the sync from p has advanced, to this number of items.
func (n *Node) advance(p *peer, items uint64) {
	p.fetched, n.load.Items = items, items
	n.sync.advancedAt = n.now
	if n.lacks(p) {
		n.load.advancedAt = n.now
		n.load.steps++
	}
}
