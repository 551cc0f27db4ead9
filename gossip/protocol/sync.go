package protocol

import (
	"log/slog"
	"slices"
	"time"
)

// This file implements rule 4 of the package comment. After its start, a node requests a full sync
// from one peer, and repeats the request in every frame to that peer. The peer queues all its
// items, and reports the sync as done when they have all been acknowledged.
//
// If the peer fails before that, this node may be the only one left with some of the items. An
// early audit finds them. It also finds changes that a member on the other side of a partition
// delivered to the peer before that member knew of this node.
const (
	syncPeerTimeout = 5 * time.Second  // another peer is asked if no items arrive for this long; see syncState.patience
	syncTimeout     = 15 * time.Second // the node continues without its initial sync after this long; a first load, after this long without progress
	catchUpTimeout  = 30 * time.Second // a sync counts as advancing for this long after its start or progress, because it arrives in large chunks
	syncAlone       = 10 * time.Second // replaces syncTimeout if no peer is reachable
	versionPatience = 2 * time.Second  // how long the end of a peer's sync is delayed while it has not announced a version
	syncPreferred   = 3 * time.Second  // for this long after joining, only peers that have the cluster's state are asked
)

// syncState is the progress of this node's own full sync.
type syncState struct {
	started  time.Time
	needed   bool
	rejoined bool      // this non-voter was removed and rejoined; it syncs only from voters, as other non-voters may lack the same changes
	peer     *peer     // the peer that is being asked, or nil
	itemsAt  time.Time // when that peer last sent items
	founders founders  // the clusters whose state this node has; 0 if it has only its own changes
	offered  founders  // the peer's founders at the time of the request
	worth    holding   // what the peer held at that time
	doneBy   string    // the peer whose sync has ended last

	advancedAt time.Time // when the node joined, or a sync last got further than before; new changes and repeated items do not count

	// patience is added to syncPeerTimeout for a peer that is heard. It grows with each change of
	// peers, which starts over and would otherwise keep a slow sync from ending.
	patience time.Duration

	askedAt map[string]time.Time // when each node was last asked, by name
}

// founders is a Bloom filter of the nodes that founded a cluster, with three bits for each. Usually
// there is one founder, but clusters that formed separately may merge. A node that lacks one of a
// peer's bits requests a full sync from that peer.
type founders uint64

func founderOf(writer uint64) founders {
	return 1<<(writer%64) | 1<<(writer>>6%64) | 1<<(writer>>12%64)
}

// hasMore reports whether this node needs a full sync from p: either p has the state of a
// separately founded cluster, or p may have changes that this node missed while it was evicted.
func (n *Node) hasMore(p *peer) bool { return p.syncDue || p.founders&^n.sync.founders != 0 }

// noteHeard is called while p is reachable. It schedules an early audit if p was unreachable when
// this node's sync ended, unless p was only slow to be discovered, that is, within half a lease of
// joining.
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
		n.phase = Synced
		n.phaseNote = "no other members to sync from"
		n.sync.founders = founderOf(n.cfg.Writer)
		return
	}
	n.phase = Syncing
	n.phaseNote = "fetching state from other members"
	n.sync.needed = true
	n.sync.advancedAt = n.now
}

// isCatchingUp reports whether the initial sync advances. Its peer must have been established, or
// nodes that restart together would wait for each other.
func (n *Node) isCatchingUp() bool {
	s := &n.sync
	isInitial := s.doneBy == "" && s.peer != nil
	return isInitial && s.worth == holdsAll && !n.silent(s.peer) && n.now.Sub(s.advancedAt) <= catchUpTimeout
}

// endSyncing ends the phase Syncing if nothing is left to wait for.
func (n *Node) endSyncing() {
	s := &n.sync
	if n.phase != Syncing {
		return
	}
	age := n.now.Sub(s.started)
	isAlone := s.peer == nil && n.bestSyncPeer(true) == nil
	switch {
	case s.doneBy != "" && (n.load.From == "" || n.load.data == ReadingData):
		n.phase = Synced
		n.noteSynced("initial sync")
		return
	case n.load.Source == Delivering:
		return
	case age > syncTimeout:
		n.phaseNote = "initial sync timed out; continuing in the background"
	case age > syncPreferred && isAlone && !slices.ContainsFunc(n.peers, (*peer).mayVote):
		n.phaseNote = "only non-voting members are listed, and none is reachable"
	case age > syncAlone && isAlone:
		n.phaseNote = "no member is reachable; the initial sync starts when one is"
	default:
		return
	}
	n.phase = Synced
	n.log(slog.LevelWarn, "initial sync incomplete", "reason", n.phaseNote)
}

func (n *Node) tickSync() {
	s := &n.sync
	n.endSyncing()
	s.needed = s.needed || slices.ContainsFunc(n.peers, func(p *peer) bool { return !n.silent(p) && n.offer(p) != holdsNothing })
	if n.phase == Synced && len(n.peers) == 0 {
		s.needed, s.peer = false, nil
	}
	if n.phase == Synced && !s.needed {
		s.needed = n.bestSyncPeer(false) != nil
		if !s.needed && s.founders == 0 && !slices.ContainsFunc(n.peers, n.silent) {
			// No member has founded a cluster or synced from one, so their combined state becomes
			// the cluster's. The lowest writer ID counts as the founder.
			first := n.cfg.Writer
			for _, p := range n.peers {
				first = min(first, p.Writer)
			}
			s.founders = founderOf(first)
		}
	}
	if !s.needed {
		return
	}
	if p := n.bestSyncPeer(n.now.Sub(s.started) > syncPreferred); p != nil && n.shouldAsk(p) {
		n.requestSync(p)
	}
}

// shouldAsk reports whether a new request to p, the best peer, should replace the present one.
func (n *Node) shouldAsk(p *peer) bool {
	s := &n.sync
	switch {
	case s.peer == nil || n.byName[s.peer.Node] != s.peer:
		return true
	case s.worth < holdsStored && n.offer(p) >= holdsStored:
		return true
	case p == s.peer: // it still has the request
		return false
	case n.silent(s.peer):
		return n.now.Sub(s.itemsAt) >= syncPeerTimeout
	}
	return n.now.Sub(s.itemsAt) >= syncPeerTimeout+s.patience
}

// bestSyncPeer returns the peer to request a full sync from, or nil. It prefers the best offer for
// a first load, then a peer with state that this node lacks, then the least recently asked one,
// then one in our region. Unless the parameter any is true, it considers only peers with the
// cluster's state.
func (n *Node) bestSyncPeer(any bool) (best *peer) {
	better := func(p, q *peer) bool {
		if a, b := n.offer(p), n.offer(q); a != b {
			return a > b
		}
		if n.hasMore(p) != n.hasMore(q) {
			return n.hasMore(p)
		}
		if a, b := n.sync.askedAt[p.Node], n.sync.askedAt[q.Node]; !a.Equal(b) {
			return a.Before(b)
		}
		return p.Region == n.cfg.Region && q.Region != n.cfg.Region
	}
	for _, p := range n.peers {
		eligible := !n.silent(p) && (!n.sync.rejoined || p.mayVote())
		useful := any || n.hasMore(p) || n.offer(p) == holdsAll
		if eligible && useful && (best == nil || better(p, best)) {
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
	n.abandonSync()
	p.abandonCatchUp()
	s.peer = p
	s.offered, s.worth = p.founders, p.report.holds
	s.itemsAt = n.now
	p.syncRequest = uint64(n.now.UnixNano()) | 1
	p.next = n.now // send the request at the next tick
}

// abandonSync withdraws the present request, if there is one.
func (n *Node) abandonSync() {
	s := &n.sync
	if s.peer == nil {
		return
	}
	s.peer.syncRequest = 0
	s.peer = nil
	s.patience += syncPeerTimeout
	n.auditSoon()
}

// syncDone handles p's report that it has delivered all items for the sync request with this ID.
func (n *Node) syncDone(p *peer, id uint64) {
	if id != p.syncRequest {
		return
	}
	s := &n.sync
	p.syncRequest = 0
	s.needed = false
	s.rejoined = false
	s.peer = nil
	s.founders |= s.offered
	p.syncDue = false
	for _, q := range n.peers {
		q.missedSync = !n.hearsNow(q)
	}
	s.doneBy = p.Node
	s.patience = 0
	p.fetched = 0
	n.load.got = max(n.load.got, s.worth)
	n.load.advancedAt = n.now
	if n.phase == Synced {
		n.noteSynced("full resync")
	}
	n.updateLoad()
	n.endSyncing()
}

func (n *Node) noteSynced(what string) {
	n.phaseNote = what + " completed from " + n.sync.doneBy
	n.log(slog.LevelInfo, n.phaseNote, "took", n.now.Sub(n.sync.started).Round(time.Millisecond))
}
