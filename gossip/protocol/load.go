package protocol

import (
	"slices"
	"time"
)

// Data says where a node's data has come from, apart from its peers.
type Data uint8

// The values of Data. A node goes from ReadingData to one of the others. It may go on from
// UnreadData when a store responds after all.
const (
	OwnData     Data = iota // it has read a complete copy from its own disk, or its first load has ended
	ReadingData             // it is reading its disk, or it has no copy there and is reading shared stores
	StoredData              // it had no copy, and has read one from the shared stores
	NoData                  // it had no copy, and the stores are empty
	UnreadData              // it had no copy, and a store could not be read. It never offers what it has as a copy, so its peers stay incomplete too
)

// Source says what a node can expect from its peers during its first load.
type Source uint8

// The values of Source. Only Delivered is final.
const (
	Searching   Source = iota // the node has just started, and does not know yet whether it can reach a member
	Delivering                // a reachable member has or is reading data that the node lacks, and the transfer advances
	Stalled                   // such a member is reachable, but the transfer does not advance
	Unreachable               // no reachable member has anything that the node lacks, but unreachable members or seeds may have
	NotNeeded                 // no member has anything that the node lacks
	Delivered                 // the node has received everything from a member that had the cluster's data
)

// Load is the progress of a node's first load from its peers.
type Load struct {
	Source Source
	From   string // the member that is asked, while Source is Delivering or Stalled
	Items  uint64 // how many items have arrived
	Total  uint64 // about how many there are; 0: unknown
	Unread Stores // the stores that reachable members without a copy have not read, and that this node does not have

	IsCatchingUp bool // the node has a copy, and the changes that it has missed keep arriving from an established member
}

// holding is what a node has to offer to a peer's first load, in ascending order. A sync is worth
// what its sender held when it was requested, so no sender has to delay the end of a sync, and
// nodes that have data never wait for those that are loading.
type holding uint8

const (
	holdsNothing  holding = iota
	holdsArriving         // it is reading its stores, or loading from a peer that has a copy
	holdsPart             // it has stopped waiting for a copy, and has what it has counted since; or it does not say what it holds
	holdsStored           // a copy from the shared stores
	holdsOwn              // a copy from its disk or from a peer
	holdsAll              // it is established: it has a copy and founders
)

// loadState is the state of this node's first load.
type loadState struct {
	Load
	data       Data
	stores     *storeReport // nil once this node has a copy
	read       uint64       // the progress from Config.Data
	steps      uint64       // how often a sync has advanced
	holds      holding      // of this node
	awaited    holding      // the most that a peer has held while this node waited for it
	lastSource string       // the peer that it has waited for last
	got        holding      // the most that a finished sync was worth
	advancedAt time.Time    // when the load last advanced, or began
}

// lacks reports whether the first load needs what p holds, or is about to hold.
func (n *Node) lacks(p *peer) bool {
	l, holds := &n.load, p.report.holds
	switch {
	case l.data == OwnData || l.Source == Delivered:
		return false
	case l.data == StoredData || max(l.holds, l.got) == holdsAll:
		return holds == holdsAll && n.hasMore(p)
	case holds == holdsArriving:
		return !n.readsInVain(p)
	case holds == holdsPart: // worth one sync, if no better source has been seen
		return l.got < holdsPart && l.awaited <= holdsPart && (n.phase == Syncing || p == n.sync.peer)
	}
	return holds > l.got
}

// readsInVain reports whether p's stores hang before they have returned anything.
func (n *Node) readsInVain(p *peer) bool {
	return p.report.holds == holdsArriving && p.report.progress == 0 && n.now.Sub(p.holdsSince) > syncTimeout
}

// offer returns what a sync from p would add to the first load. A node that is still reading may
// turn out to need none.
func (n *Node) offer(p *peer) holding {
	if n.load.data == ReadingData || p.report.holds == holdsArriving || !n.lacks(p) {
		return holdsNothing
	}
	return p.report.holds
}

// loadSource returns the reachable peer that the first load waits for, or nil.
func (n *Node) loadSource() (best *peer) {
	for _, p := range n.peers {
		switch {
		case n.silent(p) || !n.lacks(p):
		case p == n.sync.peer && p.report.holds >= holdsStored:
			return p
		case best == nil || p.report.holds > best.report.holds:
			best = p
		}
	}
	return best
}

// updateLoad derives the Source, and what this node holds, from the present facts.
func (n *Node) updateLoad() {
	l := &n.load
	if n.cfg.Data != nil {
		l.data, l.read = n.cfg.Data()
	}
	n.updateStores()
	p := n.loadSource()
	if p != nil {
		n.awaitSource(p)
	} else {
		l.Source = n.sourceWithoutPeer()
	}
	if l.Source != Delivering && l.Source != Stalled {
		l.From = ""
	}
	l.holds = n.holding(p)
	l.IsCatchingUp = p == nil && n.isCatchingUp()
}

func (n *Node) awaitSource(p *peer) {
	l := &n.load
	notAskedYet := l.data == ReadingData && !n.sync.needed
	if l.From == "" || p.report.holds > l.awaited || notAskedYet {
		l.advancedAt = n.now
	}
	l.awaited = max(l.awaited, p.report.holds)
	l.Source, l.From = Delivering, p.Node
	l.lastSource = p.Node
	if n.now.Sub(l.advancedAt) > syncTimeout {
		l.Source = Stalled
	}
}

// sourceWithoutPeer returns the Source if no reachable peer has anything that the first load needs.
func (n *Node) sourceWithoutPeer() Source {
	l := &n.load
	interrupted := l.awaited >= holdsStored
	if l.data == StoredData {
		interrupted = l.awaited == holdsAll && n.sync.founders == 0
	}
	isRecent := n.now.Sub(l.advancedAt) < syncAlone
	hasLeft := slices.ContainsFunc(n.entries, func(e Entry) bool { return e.Node == l.lastSource && e.State == Left })
	interrupted = interrupted && (isRecent || hasLeft) // otherwise the source is silent, or has been forgotten or replaced
	anySilent := slices.ContainsFunc(n.peers, n.silent)
	switch {
	case l.got >= holdsStored:
		return Delivered
	case l.data == OwnData:
		return NotNeeded
	case interrupted && l.Source == Delivering && n.sync.needed && isRecent:
		return Delivering // the source may be back in a moment
	case anySilent && n.now.Sub(n.sync.started) <= n.cfg.Lease:
		return Searching
	case anySilent || interrupted || slices.ContainsFunc(n.peers, n.readsInVain):
		return Unreachable
	}
	return NotNeeded
}

// holding returns what this node holds while it waits for source, which may be nil. Waiting for a
// peer that has no copy does not count as holdsArriving, or empty nodes would wait for each other.
func (n *Node) holding(source *peer) holding {
	l := &n.load
	isNew := l.data == NoData && l.Source == NotNeeded // no store or member has any data
	hasCopy := l.data == OwnData || l.data == StoredData || l.Source == Delivered || isNew
	switch {
	case l.data == ReadingData:
		return holdsArriving
	case l.holds == holdsAll:
		return holdsAll
	case source != nil && source.report.holds >= holdsStored:
		return holdsArriving
	case hasCopy && n.phase == Synced && n.sync.founders != 0:
		return holdsAll
	case l.data == OwnData || l.Source == Delivered:
		return holdsOwn
	case l.data == StoredData:
		return holdsStored
	case n.phase == Synced:
		return holdsPart
	}
	return holdsNothing
}
