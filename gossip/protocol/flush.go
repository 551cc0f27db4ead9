package protocol

import "time"

// Frames between rounds have a budget: one for each flushEvery, of which flushBurst can be saved
// up. Under load, they therefore become a short round, of 4 ms with two peers in the region.
const (
	flushEvery = 2 * time.Millisecond
	flushBurst = 512
)

// TimedState is a State that is told when its changes were drained, so that it can send only the
// recent part of an item. Its methods replace Drain and Pack. It is for use within this module.
type TimedState interface {
	// DrainAt is Drain. isRound is false for a Flush.
	DrainAt(ids []uint32, now time.Time, isRound bool) []uint32
	// PackSince is Pack for a peer that has, or is being sent, all changes that were drained before
	// since. If that is zero, the peer may have none.
	PackSince(dst []byte, ids []uint32, max, version int, since time.Time) (items []byte, covered int)
}

// Flush sends this node's changes to the peers in its region, without waiting for the next round.
// It returns how long the caller must wait before the next call.
func (n *Node) Flush(now time.Time) (wait time.Duration) {
	n.now = now
	if n.err != nil || n.phase != Synced || !n.hasPeerInRegion() {
		return n.cfg.RoundRegion
	}
	n.drain(false)
	n.queueChanges()
	before := len(n.out.Messages)
	for _, p := range n.peers {
		if p.Region == n.cfg.Region && len(p.fresh.ids) > 0 && !p.more && n.takesItems(p) {
			next := p.next // the rounds keep their times
			n.sendRound(p)
			p.next = next
		}
	}
	if oldest := now.Add(-flushBurst * flushEvery); n.flushedUntil.Before(oldest) {
		n.flushedUntil = oldest
	}
	n.flushedUntil = n.flushedUntil.Add(flushEvery * time.Duration(max(1, len(n.out.Messages)-before)))
	return max(0, n.flushedUntil.Sub(now))
}

func (n *Node) hasPeerInRegion() bool {
	for _, p := range n.peers {
		if p.Region == n.cfg.Region {
			return true
		}
	}
	return false
}
