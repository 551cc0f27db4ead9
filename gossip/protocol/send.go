package protocol

import (
	"cmp"
	"encoding/binary"
	"log/slog"
	"slices"
	"time"
)

const (
	// packetsPerTick limits what one peer gets in one tick to some 1 MB/s at the default round, as
	// more would overflow its socket's receive buffer. A larger backlog goes by stream.
	packetsPerTick = 50
	bytesPerTick   = 1 << 20 // no more streams are packed from one queue in a tick, so that heartbeats stay on time
	scanBatch      = 4096    // items that State.Scan returns at a time
)

// draft is a frame that is being written.
type draft struct {
	sentFrame
	b      []byte
	report []byte // the last sections, which send appends
}

func (d *draft) section(k kind, body []byte) { d.b = appendSection(d.b, k, body) }

// room returns the largest section body, in bytes, that still fits into the packet.
func (d *draft) room() int { return maxPacket - crcSize - sectionMax - len(d.b) - len(d.report) }

// newFrame starts a frame to p with room for size bytes.
func (n *Node) newFrame(p *peer, flags byte, size int) *draft {
	p.seq++
	n.seq = max(n.seq, p.seq)
	h := head{
		flags: flags, cluster: n.cluster, node: n.cfg.Node, writer: n.cfg.Writer, counter: n.roster[n.cfg.Node].Counter, to: p.Writer,
		seq: p.seq, wall: uint64(n.now.Add(n.cfg.WallAhead).UnixMicro()), acks: p.received, rosterHash: n.rosterHash, hears: n.hears,
	}
	if p.received.newest > 0 {
		h.acks.delay = max(0, n.now.Sub(p.newestAt))
	}
	if n.phase == Synced {
		h.founders = n.sync.founders
	}
	n.header = n.cfg.State.Header(n.header[:0], p.Node)
	if h.header = n.header; len(h.header) > MaxHeader {
		n.log(slog.LevelError, "frame header is too long; sending the frame without it", "bytes", len(h.header), "max", MaxHeader)
		h.header = nil
	}
	d := &draft{sentFrame: sentFrame{seq: p.seq, at: n.now, stream: flags&flagStream != 0}, b: appendHead(make([]byte, 0, size), &h)}
	if !d.stream {
		d.report = n.appendStores(n.reportFor(p))
	}
	return d
}

// send hands a finished frame to the caller of this node.
func (n *Node) send(p *peer, d *draft) {
	d.b = append(d.b, d.report...)
	p.track(d.sentFrame)
	n.out.Messages = append(n.out.Messages, Message{
		To: p.Entry, Seq: d.seq, Stream: d.stream, Silent: n.silent(p), Items: len(d.ids), Frame: appendChecksum(d.b),
	})
}

// sendRound sends p its queued items. It always sends one frame, to carry the acknowledgements, and
// up to packetsPerTick if there are more items.
func (n *Node) sendRound(p *peer) {
	if !p.more || !n.now.Before(p.next) {
		p.next = p.next.Add(p.interval)
		if p.next.Before(n.now) {
			p.next = n.now.Add(p.interval)
		}
	}
	n.updateVersion(p)
	p.sentAt = n.now
	p.sentRoster = n.rosterHash
	p.awaitsAck = false
	d := n.newFrame(p, 0, maxPacket)
	if n.hasHandedOver(p) {
		d.report = appendSection(d.report, kindHandover, nil)
	}
	n.addRoster(p, d)
	d.addSyncRequest(p)
	if p.syncServed() && !n.awaitsVersion(p) {
		d.section(kindSyncDone, binary.BigEndian.AppendUint64(nil, p.syncID))
	}
	for left := packetsPerTick; ; left-- {
		p.more = n.takesItems(p) && n.addItems(p, d)
		n.send(p, d)
		if !p.more || left <= 1 {
			return
		}
		d = n.newFrame(p, 0, maxPacket)
		d.addSyncRequest(p)
	}
}

// addSyncRequest adds our pending sync request, if any. Every packet of a round must carry it: p
// treats a frame without the request as the end of the sync, and would then never report the sync
// as done.
func (d *draft) addSyncRequest(p *peer) {
	if id := cmp.Or(p.syncRequest, p.catchUp.request); id != 0 {
		d.section(kindSyncRequest, binary.BigEndian.AppendUint64(nil, id))
	}
}

// silent reports whether no frame of p arrived for a lease. It still gets frames, so that the link
// can recover, but no items.
func (n *Node) silent(p *peer) bool { return n.now.Sub(p.heardAt) > n.cfg.Lease }

func (n *Node) takesItems(p *peer) bool { return !n.silent(p) && !n.now.Before(p.pausedUntil) }

// addRoster sends our roster to p, in d or by stream, unless p has reported the same roster hash.
func (n *Node) addRoster(p *peer, d *draft) {
	switch {
	case p.rosterHash == n.rosterHash:
	case len(n.rosterBytes) <= d.room():
		d.section(kindRoster, n.rosterBytes)
	case p.streams() == 0:
		n.sendStream(p, kindRoster, n.rosterBytes, nil, 0)
	}
}

// addItems fills a packet with items that are queued for p. It reports whether there are more.
func (n *Node) addItems(p *peer, d *draft) (more bool) {
	n.scan(p)
	for _, q := range [...]*queue{&p.fresh, &p.backlog} {
		q.compact()
		for len(q.ids) > 0 && !n.needsStream(p, q) {
			room := d.room()
			if room < minRoom {
				return true
			}
			items, count := n.pack(p, q, room)
			switch {
			case len(items) <= room:
				d.section(kindItems, items)
				d.take(q, count)
			case len(d.ids) > 0:
				return true // the item may fit into the next packet
			default:
				ids, since := q.take(count)
				p.large.add(ids, since)
			}
		}
	}
	return false
}

// sendBacklog sends by stream the items that are too many or too large for packets.
func (n *Node) sendBacklog(p *peer) {
	if !n.takesItems(p) {
		return
	}
	for _, q := range [...]*queue{&p.large, &p.fresh, &p.backlog} {
		crowdedOut := q == &p.backlog && p.syncing && p.more && len(p.fresh.ids) > 0 // new changes fill all packets
		for packed := 0; packed < bytesPerTick; {
			n.scan(p)
			byStream := q == &p.large || crowdedOut || n.needsStream(p, q)
			if len(q.ids) == 0 || !byStream || !p.mayStream(q) {
				break
			}
			q.compact()
			items, count := n.pack(p, q, p.window.chunk())
			packed += len(items)
			if !n.sendStream(p, kindItems, items, q, count) {
				q.take(count) // drop the items, which are too large for any frame
			}
		}
	}
}

// sendStream sends one section by stream, with the first count items of q. It reports false if the
// section is too large, or too many streams are under way.
func (n *Node) sendStream(p *peer, k kind, body []byte, q *queue, count int) bool {
	if p.streams() >= p.window.streams()+spareStreams {
		n.drop(DropOutbox)
		return false
	}
	if len(body)+maxPacket > MaxFrame {
		n.drop(DropOversize)
		return false
	}
	d := n.newFrame(p, flagStream, len(body)+maxPacket)
	d.section(k, body)
	d.at = time.Time{}
	if q != nil {
		d.begun, d.bytes = n.now, len(body)
		d.take(q, count)
	}
	n.send(p, d)
	return true
}

// StreamEnded reports the result of sending m by stream. If m was written, the wait for its
// acknowledgement starts now. Otherwise its items are queued again.
func (n *Node) StreamEnded(now time.Time, m Message, written bool) {
	n.now = now
	p := n.byName[m.To.Node]
	if p == nil || p.Writer != m.To.Writer {
		return
	}
	i := slices.IndexFunc(p.inFlight, func(s sentFrame) bool { return s.seq == m.Seq })
	switch {
	case i < 0:
	case written:
		p.inFlight[i].at = now
	default:
		p.lose(&p.inFlight[i])
		p.inFlight = slices.Delete(p.inFlight, i, i+1)
	}
}

// scan continues to queue all items for p, until there are enough for the next stream.
func (n *Node) scan(p *peer) {
	for !p.scanSince.IsZero() && float64(len(p.backlog.ids))*n.itemSize < float64(max(maxChunk, p.window.chunk())) {
		n.ids, p.scanCursor = n.cfg.State.Scan(p.scanCursor, n.ids[:0], scanBatch)
		p.backlog.add(n.ids, p.scanSince)
		p.serving.scanned += len(n.ids)
		if p.scanCursor == 0 {
			p.scanSince = time.Time{}
		}
	}
}

// needsStream reports whether q holds more than packets should carry.
func (n *Node) needsStream(p *peer, q *queue) bool {
	return float64(len(q.ids))*n.itemSize > float64(64<<10*max(1, p.interval/n.cfg.RoundRegion))
}

// pack packs as many leading items of q as fit into room bytes, and returns them with the number of
// IDs covered. If the first item alone exceeds room, so does the result. The result is valid until
// the next call.
func (n *Node) pack(p *peer, q *queue, room int) (items []byte, count int) {
	if len(q.ids) == 0 {
		return nil, 0
	}
	since := q.since
	if p.founders == 0 || p.report.holds != holdsAll { // p has not finished its first load
		since = time.Time{}
	}
	if s, ok := n.cfg.State.(TimedState); ok {
		n.packed, count = s.PackSince(n.packed[:0], q.ids, room, p.commonVersion(), since)
	} else {
		n.packed, count = n.cfg.State.Pack(n.packed[:0], q.ids, room, p.commonVersion())
	}
	count = max(1, min(count, len(q.ids)))
	if len(n.packed) > 0 {
		n.itemSize += (float64(len(n.packed))/float64(count) - n.itemSize) / 16
		n.itemSize = min(1024, max(n.itemSize, 4))
	}
	return n.packed, count
}
