package election

import "time"

// Statuses between all pairs of nodes would make an idle cluster busy. So two followers of a working coordinator tell each other only of
// changes, and take each other's liveness from gossip. The coordinator, and a node that has lost it, rely on responses alone.

// isSettled tells whether this node follows a working coordinator, and waits for nothing from its other peers.
func (n *Node) isSettled() bool { return n.status.Relays && !n.status.Leaving && !n.cluster.Busy }

// Watches tells whether this node exchanges statuses with a peer regularly.
func (n *Node) Watches(id ID) bool { return !n.isSettled() || id == n.status.Term.Node }

// Alive records that gossip has seen the link to a peer work both ways at a time. That keeps an unwatched peer reachable. Only a response
// makes it reachable again, as its status may have changed meanwhile.
func (n *Node) Alive(now time.Time, m Member, at time.Time) {
	p := n.peers[m.ID]
	if p != nil && p.writer == m.Writer && !n.Watches(m.ID) && now.Sub(p.respondedAt) < Silence && at.After(p.respondedAt) {
		p.respondedAt = at
	}
}

// IsOverdue tells whether a peer will, at a time, have been silent for so long that it must be asked before it counts as unreachable.
func (n *Node) IsOverdue(at time.Time, id ID) bool {
	p := n.peers[id]
	return p == nil || at.Sub(p.respondedAt) > Silence/2
}

// Rests tells whether this node is a settled follower that is far from any timeout, so that it needs few ticks.
func (n *Node) Rests() bool { return n.isSettled() && !n.IsOverdue(n.now, n.status.Term.Node) }

// IsNews tells whether a peer that has an earlier status needs this one. An unwatched peer learns changes of the voters from the coordinator,
// or from the responses that a takeover waits for.
func (s Status) IsNews(earlier Status, watched bool) bool {
	if !watched {
		s.Epoch.Changes, s.Synced.Changes = earlier.Epoch.Changes, earlier.Synced.Changes
	}
	return !s.Equal(&earlier.Saved) || s.Synced != earlier.Synced || s.Serving != earlier.Serving || s.Working != earlier.Working ||
		s.Relays != earlier.Relays || s.Fit != earlier.Fit || s.Leaving != earlier.Leaving || s.Failing != earlier.Failing
}
