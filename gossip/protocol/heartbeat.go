package protocol

import "time"

// A frame without items is a heartbeat. The number of heartbeats grows with the square of the
// cluster size, so peers in the same region do not always get one in every round. Changes,
// acknowledgements and retransmissions are never delayed.
//
//   - An idle node skips every other round. Its peers still count it as heard (see hearsNow).
//   - In a large cluster, a peer gets one in every fourth round, and hearsNow waits four times as
//     long, as it does between regions.

const (
	largeCluster = 16 // number of peers from which a cluster counts as large
	sparseRounds = 4

	// heartbeatMargin is the number of rounds that Config.MaxSilence and Config.Lease must last
	// before any round is skipped. With skipped rounds, the latest proof that a peer hears this
	// node can be up to nine rounds old.
	heartbeatMargin = 3 * sparseRounds
)

func (n *Node) maySkip(p *peer) bool {
	return p.interval == n.cfg.RoundRegion && min(n.cfg.MaxSilence, n.cfg.Lease) >= heartbeatMargin*p.interval
}

// heartbeatEvery returns the time between two frames that this node and p expect of each other.
func (n *Node) heartbeatEvery(p *peer) time.Duration {
	if len(n.peers) >= largeCluster && n.maySkip(p) {
		return sparseRounds * p.interval
	}
	return p.interval
}

// isInStep reports whether a frame to p would be only a heartbeat.
func (n *Node) isInStep(p *peer) bool {
	settled := n.phase == Synced && n.leaveAt.IsZero()
	sameRoster := p.rosterHash == n.rosterHash && p.sentRoster == n.rosterHash
	syncing := p.syncing || p.syncRequest != 0 || p.catchUp.request != 0
	if !settled || !sameRoster || syncing || p.awaitsAck {
		return false
	}
	return p.waitingSince().IsZero() || n.silent(p)
}

// isIdle reports whether nothing has changed here for a lease, and all peers are heard.
func (n *Node) isIdle() bool {
	for _, p := range n.peers {
		if p.hears == nil {
			return false
		}
	}
	return len(n.changes) == 0
}

// skipsRound reports whether p gets no frame in the round that is due.
func (n *Node) skipsRound(p *peer, idle bool) bool {
	every, half := n.heartbeatEvery(p), p.interval/2 // ticks may be a little early
	if idle && n.maySkip(p) {
		every = max(every, 2*p.interval)
	}
	if every == p.interval || n.now.Sub(p.sentAt) >= every-half || !n.isInStep(p) {
		return false
	}
	p.next = n.now.Add(half)
	return true
}
