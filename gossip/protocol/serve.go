package protocol

import "time"

const countPerTick = 16 // batches of items that are counted in one tick

// serving is the state of the latest scan of all items for a peer.
type serving struct {
	since   time.Time // the time with which its items are queued
	scanned int       // items queued so far, including those that were under way when it began
	isDone  bool      // the peer has acknowledged all of them

	delivered  int       // the most items that were acknowledged so far
	advancedAt time.Time // when that number last rose, or the scan began

	total     int    // items counted so far
	cursor    uint64 // of the count, which runs ahead of the scan
	isCounted bool
}

// owed returns how many queued or sent items p must acknowledge before its sync is done. Later
// changes are not among them, as those never end.
func (p *peer) owed() int {
	count := len(p.backlog.ids)
	if !p.large.since.After(p.serving.since) {
		count += len(p.large.ids)
	}
	for i := range p.inFlight {
		if s := &p.inFlight[i]; s.queue == &p.backlog || s.queue == &p.large && !s.since.After(p.serving.since) {
			count += len(s.ids)
		}
	}
	return count
}

// noteDelivered returns how many items of its sync p has acknowledged, and records whether that has
// advanced.
func (n *Node) noteDelivered(p *peer) int {
	s := &p.serving
	items := max(0, s.scanned-p.owed())
	if items > s.delivered {
		s.delivered, s.advancedAt = items, n.now
	}
	return items
}

// syncServed reports whether p has acknowledged everything that it asked for.
func (p *peer) syncServed() bool {
	if !p.syncing {
		return false
	}
	p.serving.isDone = p.serving.isDone || p.scanSince.IsZero() && p.owed() == 0
	return p.serving.isDone
}

// countItems continues to count the items of the sync for p, which shows them as Load.Total.
func (n *Node) countItems(p *peer) {
	s := &p.serving
	for i := 0; i < countPerTick && p.syncing && !s.isCounted; i++ {
		n.ids, s.cursor = n.cfg.State.Scan(s.cursor, n.ids[:0], scanBatch)
		s.total += len(n.ids)
		s.isCounted = s.cursor == 0
	}
}
