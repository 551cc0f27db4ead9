package protocol

import (
	"log/slog"
	"slices"
	"time"
)

// Rule 4 of the package comment: after its start a node asks one peer for everything, in every frame to it. That peer queues all its items,
// and says when they were all acknowledged.
//
// If the peer fails before that, this node may be the only one left with some of the items. An early audit finds them. It also finds what
// a member on the other side of a partition delivered to that peer before it knew of this node.
const (
	syncPeerTimeout = 5 * time.Second  // without items, after which another peer is asked
	syncTimeout     = 15 * time.Second // after which the node goes on without the first sync
	syncAlone       = 10 * time.Second // the same, if no peer is heard
	versionPatience = 2 * time.Second  // during which a peer that has not announced a version is not told that its sync is done
	syncPreferred   = 3 * time.Second  // during which only a peer is asked that has the cluster's state
)

// syncState is where the sync of this node stands.
type syncState struct {
	started  time.Time
	needed   bool
	rejoined bool      // this non-voter was removed, and other non-voters may have missed the same changes
	peer     *peer     // that is asked; nil: none yet
	itemsAt  time.Time // when it last sent items
	founders founders  // the clusters whose state this node has; 0: only its own changes so far
	offered  founders  // those of the peer when it was asked

	askedAt map[string]time.Time // by node
}

// founders is a Bloom filter of the nodes that founded a cluster, with three bits for each. Usually there is one, but clusters that did not
// know each other may meet. A node that lacks a bit of a peer asks it for everything.
type founders uint64

func founderOf(writer uint64) founders {
	return 1<<(writer%64) | 1<<(writer>>6%64) | 1<<(writer>>12%64)
}

// hasMore reports whether p has the state of a cluster that this node lacks, or may have changes that it missed.
func (n *Node) hasMore(p *peer) bool { return p.syncDue || p.founders&^n.sync.founders != 0 }

// noteHeard brings the next audit forward if p was out of reach during this node's sync, and for longer than it takes to meet a peer.
func (n *Node) noteHeard(p *peer) {
	if p.missedSync && n.now.Sub(n.sync.started) > n.cfg.Lease/2 {
		n.auditSoon()
	}
	p.missedSync = false
}

// startSync is called when the node joins.
func (n *Node) startSync() {
	n.sync.started, n.sync.askedAt = n.now, make(map[string]time.Time)
	if len(n.peers) == 0 {
		n.phase, n.phaseNote, n.sync.founders = Synced, "no other members to sync from", founderOf(n.cfg.Writer)
		return
	}
	n.phase, n.phaseNote, n.sync.needed = Syncing, "fetching state from other members", true
}

func (n *Node) tickSync() {
	s := &n.sync
	age := n.now.Sub(s.started)
	if n.phase == Syncing {
		switch {
		case age > syncTimeout:
			n.phase, n.phaseNote = Synced, "initial sync timed out; continuing in the background"
		case age > syncPreferred && s.peer == nil && n.bestSyncPeer(true) == nil && !slices.ContainsFunc(n.peers, (*peer).mayVote):
			n.phase, n.phaseNote = Synced, "only non-voting members are listed, and none is reachable"
		case age > syncAlone && s.peer == nil && n.bestSyncPeer(true) == nil:
			n.phase, n.phaseNote = Synced, "no member is reachable; the initial sync starts when one is"
		}
		if n.phase == Synced {
			n.log(slog.LevelWarn, "initial sync incomplete", "reason", n.phaseNote)
		}
	}
	if n.phase == Synced && len(n.peers) == 0 {
		s.needed, s.peer = false, nil
	}
	if n.phase == Synced && !s.needed {
		s.needed = n.bestSyncPeer(false) != nil
		if !s.needed && s.founders == 0 && !slices.ContainsFunc(n.peers, n.silent) {
			// Nobody has more, so what all members have together is the cluster's state.
			first := n.cfg.Writer
			for _, p := range n.peers {
				first = min(first, p.Writer)
			}
			s.founders = founderOf(first)
		}
	}
	if !s.needed || s.peer != nil && n.now.Sub(s.itemsAt) < syncPeerTimeout && n.byName[s.peer.Node] == s.peer {
		return
	}
	if p := n.bestSyncPeer(age > syncPreferred); p != nil {
		n.requestSync(p)
	}
}

// bestSyncPeer prefers a peer with state that this node lacks, then the one that was not asked for longest, then one of our region.
func (n *Node) bestSyncPeer(any bool) (best *peer) {
	better := func(p, q *peer) bool {
		if n.hasMore(p) != n.hasMore(q) {
			return n.hasMore(p)
		}
		if a, b := n.sync.askedAt[p.Node], n.sync.askedAt[q.Node]; !a.Equal(b) {
			return a.Before(b)
		}
		return p.Region == n.cfg.Region && q.Region != n.cfg.Region
	}
	for _, p := range n.peers {
		if !n.silent(p) && (!n.sync.rejoined || p.mayVote()) && (any || n.hasMore(p)) && (best == nil || better(p, best)) {
			best = p
		}
	}
	return best
}

func (n *Node) requestSync(p *peer) {
	s := &n.sync
	if len(s.askedAt) > MaxRoster {
		clear(s.askedAt)
	}
	s.askedAt[p.Node] = n.now
	if s.peer != nil {
		s.peer.syncRequest = 0
		n.auditSoon()
	}
	s.peer, s.offered, s.itemsAt = p, p.founders, n.now
	p.syncRequest = uint64(n.now.UnixNano()) | 1
	p.next = n.now // at the next tick
}

// syncDone is called when p says that we have received everything that we asked for by this id.
func (n *Node) syncDone(p *peer, id uint64) {
	if id != p.syncRequest {
		return
	}
	s := &n.sync
	p.syncRequest, s.needed, s.rejoined, s.peer, s.founders = 0, false, false, nil, s.founders|s.offered
	p.syncDue = false
	for _, q := range n.peers {
		q.missedSync = !n.hearsNow(q)
	}
	if n.phase == Syncing {
		n.phaseNote = "initial sync completed from " + p.Node
	} else {
		n.phaseNote = "full resync completed from " + p.Node
	}
	n.phase = Synced
	n.log(slog.LevelInfo, n.phaseNote, "took", n.now.Sub(s.started).Round(time.Millisecond))
}
