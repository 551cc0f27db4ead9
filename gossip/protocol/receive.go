package protocol

import (
	"errors"
	"log/slog"
	"time"
)

// Receive handles a frame that arrived at the given time. A frame that is not valid changes
// nothing, and is counted in Output.Dropped.
func (n *Node) Receive(now, arrived time.Time, b []byte) {
	n.now = now
	f, err := decodeFrame(b)
	if err != nil {
		n.drop(DropGarbage)
		return
	}
	p := n.sender(f)
	if p == nil || n.err != nil {
		return
	}
	newest := f.seq > p.received.newest
	if newest {
		if err := n.cfg.State.Heard(p.Node, f.header); err != nil {
			n.drop(DropRefused)
			n.log(slog.LevelDebug, "frame rejected", "peer", p.Node, "err", err)
			return
		}
	}
	p.catchUp.HasHandedOver = p.catchUp.HasHandedOver || f.isHandover
	if f.roster != nil {
		n.merge(f.roster)
		if n.byName[p.Node] != p || n.err != nil {
			return // the sender has left, or we were forgotten
		}
	}
	n.out.From = p.Node
	// After a silence, or if it has just joined, p needs time to hear all members, so updateHears
	// ignores its reports for a while from steadySince. That is not needed for the first frame of a
	// peer that joined before us.
	if !n.hearsNow(p) && (!p.heardAt.IsZero() || p.Counter > n.roster[n.cfg.Node].Counter) {
		p.steadySince = now
	}
	if arrived.After(p.heardAt) { // large frames may have waited longer
		p.heardAt = arrived
	}
	if newest {
		p.newestAt = arrived
		n.updatePeer(p, f)
		p.acknowledged(&f.head, arrived, now)
	}
	isHeartbeat := len(f.items) == 0 && f.flags&flagStream == 0 && f.seq == p.received.newest+1
	p.awaitsAck = p.awaitsAck || !isHeartbeat
	p.received.add(f.seq)
	n.noteQuiet(p, isHeartbeat)
	n.receiveSections(p, f)
}

// sender returns the peer that f is from, or nil if f is to be ignored. After a restart, a node is
// unknown until its new entry has come by MergeRoster.
func (n *Node) sender(f *frame) *peer {
	e, known := n.roster[f.node]
	p := n.byName[f.node]
	switch {
	case f.cluster != n.cluster:
		n.drop(DropCluster)
	case f.writer == n.cfg.Writer: // one of our own frames, reflected back
		n.drop(DropUnknown)
	case n.isTooOld(f.node, f.writer):
		n.drop(DropTooOld)
	case !known || f.writer != e.Writer && f.counter > e.Counter:
		n.contacted = n.contacted || len(n.roster) == 0
		n.drop(DropUnknown)
	case f.writer == e.Writer && e.State == Left && f.roster != nil: // the sender is repeating its announcement that it has left
	case f.writer == e.Writer && e.State != Joined:
		n.drop(DropStale)
		n.sendRemoval(e)
	case f.writer != e.Writer:
		n.drop(DropStale)
	case p == nil || f.to != n.cfg.Writer: // the sender has our name, or the frame is for an earlier run of this node
	case f.acks.newest > p.seq:
		n.drop(DropReceipt)
	default:
		return p
	}
	return nil
}

// sendRemoval sends the roster to a node that does not know yet that it was removed. It sends at
// most one such frame a second.
func (n *Node) sendRemoval(e Entry) {
	if n.phase == Joining || n.now.Sub(n.removalSent) < time.Second {
		return
	}
	n.removalSent = n.now
	p := n.newPeer(e)
	d := n.newFrame(p, 0, maxPacket)
	n.addRoster(p, d)
	n.send(p, d)
}

// updatePeer copies the sender's state from f, the newest frame of p.
func (n *Node) updatePeer(p *peer, f *frame) {
	p.rosterHash = f.rosterHash
	p.founders = f.founders
	if f.flags&flagStream == 0 { // streams carry neither requests nor reports
		p.syncing = f.syncRequest != 0
		old := p.report
		n.noteReport(p, f)
		n.noteProgress(p, old)
	}
	if f.syncRequest != 0 && f.syncRequest != p.syncID {
		p.syncID, p.syncSince = f.syncRequest, n.now
		n.serveSync(p)
	}
	if p.rosterHash == n.rosterHash { // with a different roster, the bits would refer to other members
		n.updateHears(p, f.hears)
	}
}

func (n *Node) receiveSections(p *peer, f *frame) {
	if f.syncDone != 0 {
		n.syncDone(p, f.syncDone)
		n.catchUpDone(p, f)
	}
	for _, items := range f.items {
		n.receiveItems(p, f, items)
	}
	if f.auditSums != nil {
		n.compareSums(p, f.auditSums)
	}
	if f.auditDigests != nil {
		n.compareDigests(p, f.auditDigests)
	}
	if f.auditWanted != nil {
		n.answerWanted(p, f.auditWanted)
	}
	if f.auditReply != nil {
		n.repair(p, f.auditReply)
	}
}

// receiveItems merges items from p. If the state cannot take them yet, their frame counts as lost,
// so p sends them again.
func (n *Node) receiveItems(p *peer, f *frame, items []byte) {
	changed, err := n.unpack(items)
	n.changed(changed, p)
	switch {
	case errors.Is(err, ErrNotYet):
		p.received.remove(f.seq)
		p.refusedItems = true
		if n.phase == Synced { // p may fail before it resends them, and other nodes do not send us what they expect p to send
			n.auditSoon()
		}
	case p.syncRequest == 0:
	case !n.lacks(p): // a first load does not take new changes for progress
		n.sync.itemsAt = n.now
	}
}
