package protocol

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt/wire/varint"
)

var (
	// ErrForgotten is returned once the cluster has forgotten this node.
	ErrForgotten = errors.New("gossip: this node was removed from the cluster; to rejoin as a new node, start it with an empty data directory")
	// ErrUnknown is wrapped by Forget's error: there is no such member.
	ErrUnknown = errors.New("gossip: no such member")
)

// merge merges entries into the roster, and updates what depends on it.
func (n *Node) merge(es []Entry) {
	changed, dropped := n.roster.merge(es)
	for range dropped {
		n.drop(DropRoster)
	}
	if !changed {
		return
	}
	n.updatePeers()
	if n.phase == Joining { // save nothing yet, so that a failed start leaves the saved roster intact
		return
	}
	me := n.roster[n.cfg.Node]
	if me.isEvicted() {
		if n.left = !n.leaveAt.IsZero(); !n.left { // a node that is leaving stays out, and its next run joins again
			n.Join(n.now)
		}
		return
	}
	if me.State == Forgotten {
		n.err = ErrForgotten
		return
	}
	if n.removesUs(me) {
		n.rejoin()
		return
	}
	n.out.Roster, n.out.Rival = n.entries, me.Writer != n.cfg.Writer
}

// updatePeers rebuilds n.peers from the roster, the replicated list of members. A member that still
// has the same writer ID has not restarted, so it keeps its peer value, with the changes that are
// queued for it. A new or restarted member gets a new one.
func (n *Node) updatePeers() {
	n.entries = n.roster.sorted()
	n.rosterHash, n.memberHash = hashEntries(n.entries)
	n.rosterBytes = appendEntries(nil, n.entries)
	old := n.byName
	n.byName = make(map[string]*peer, len(n.entries))
	n.peers = n.peers[:0]
	for i, e := range n.entries {
		if e.Node == n.cfg.Node || e.State != Joined {
			continue
		}
		p := old[e.Node]
		if p == nil || p.Writer != e.Writer {
			syncDue := p != nil && p.syncDue
			p = n.newPeer(e)
			p.syncDue = syncDue
			p.catchUp.needsAll = p.mayVote()
		}
		p.Entry, p.index = e, i
		n.byName[e.Node] = p
		n.peers = append(n.peers, p)
	}
	for _, p := range n.peers {
		if old[p.Node] != p {
			n.queueForNewPeer(p, old)
		}
	}
	for name, p := range old {
		if n.byName[name] != p && !p.catchUp.HasHandedOver {
			n.doubtAll()
		}
	}
}

// queueForNewPeer queues for the new peer p the changes that its initial sync from another node may
// miss: those of the last lease, and those that this node has not yet delivered to the other peers.
// If p has restarted, the parameter others includes the peer from before the restart.
func (n *Node) queueForNewPeer(p *peer, others map[string]*peer) {
	for _, c := range n.changes[:n.relayed] {
		n.queueChange(p, c)
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		q := others[name]
		p.mayLackMore = p.mayLackMore || !q.scanSince.IsZero() || !q.droppedSince.IsZero()
		for _, waiting := range [...]*queue{&q.fresh, &q.backlog, &q.large} {
			p.backlog.add(waiting.ids, n.now)
		}
		for _, s := range q.inFlight {
			p.backlog.add(s.ids, n.now)
		}
		for _, from := range q.relaysFrom() {
			n.queueChange(p, change{at: n.now, ids: q.relayPending[from].ids, from: from})
		}
	}
}

// Join adds this node to the roster, with a counter above all others. After Output.Rival was set,
// call it again to reclaim the node's name.
func (n *Node) Join(now time.Time) {
	n.now = now
	me := n.roster[n.cfg.Node]
	forgotten := me.State == Forgotten && n.restarted && n.phase == Joining
	if me.isEvicted() {
		forgotten = !n.acceptEviction(me)
	}
	if forgotten {
		n.err = ErrForgotten
		return
	}
	if n.phase == Joining {
		n.founded = len(n.roster) == 0
		if me.State == Joined {
			n.resumes = me.Writer
		}
		n.startSync()
		n.updateLoad()
	}
	n.merge([]Entry{{Node: n.cfg.Node, Region: n.cfg.Region, Addr: n.cfg.Addr, Writer: n.cfg.Writer, Counter: n.roster.next(), State: Joined}})
}

// SetAddr replaces Config.Addr. The next Join announces it.
func (n *Node) SetAddr(addr string) { n.cfg.Addr = addr }

// Forget removes another node from the cluster, also one that was only evicted so far. A non-voter
// may return.
func (n *Node) Forget(now time.Time, node string) error {
	n.now = now
	e, known := n.roster[node]
	switch {
	case node == n.cfg.Node:
		return errors.New("gossip: a node cannot remove itself; stop it, and it leaves the cluster")
	case e.Region == expiredRegion:
		return nil
	case e.isEvicted():
		e.Region = ""
	case !known || e.State == Forgotten || e.State == Left && isNonVoter(e.Node, e.Writer):
		return fmt.Errorf("%w: %q", ErrUnknown, node)
	}
	e.State, e.Counter = Forgotten, n.roster.next()
	if isNonVoter(e.Node, e.Writer) {
		e.State = Left
	}
	n.merge([]Entry{e})
	return nil
}

// MergeRoster merges a roster that arrived outside of frames, on a stream that anybody can open
// unless gossip is encrypted. This is how a restarted node becomes a member.
//
// Once this node has joined, it accepts only Joined entries from such a roster, and learns from the
// frames of members which nodes have left or were forgotten. The exception is a roster that evicts
// this node. It is merged whole, so that nodes that were evicted together with this one cannot
// restore its vote.
//
// This is also the only way by which a node that is too old could become a member, so its entry is
// left out. A node that lacks a cluster keeps it, because that node may be its cluster.
func (n *Node) MergeRoster(now time.Time, b []byte) {
	n.now = now
	r := reader{varint.NewReader(b)}
	es := r.entries()
	if r.Failed() || r.Len() > 0 {
		n.drop(DropGarbage)
		return
	}
	if n.phase != Joining {
		listsThisRun := slices.ContainsFunc(es, func(e Entry) bool { return e.Writer == n.cfg.Writer })
		n.metCluster = n.metCluster || n.founded && !listsThisRun
		n.undoMutualForget(es)
	}
	if !n.lacksCluster() {
		es = slices.DeleteFunc(es, func(e Entry) bool { return n.isTooOld(e.Node, e.Writer) })
	}
	if n.phase != Joining && !n.evictsUs(es) {
		for i, e := range es {
			if e.Node == n.cfg.Node && e.Writer != n.cfg.Writer && e.State != Joined && e.compare(n.roster[e.Node]) > 0 {
				// The entry says that an earlier process of this node was removed or has left. Mark
				// it as Joined, so that it is reported as Output.Rival and the caller reclaims the
				// name with Join.
				es[i].State, es[i].Counter = Joined, e.Counter+1
			}
		}
		es = slices.DeleteFunc(es, func(e Entry) bool { return e.State != Joined && !n.removesUs(e) })
	}
	n.merge(es)
}

// undoMutualForget handles the roster es from the other side of a partition, if each side has
// forgotten the other. It changes es so that this node and the peers that it hears are members
// again. Sides can forget each other if a partition shifts while a node is being forgotten, so that
// each had a majority of its own.
func (n *Node) undoMutualForget(es []Entry) {
	forgotByThem, forgotByUs := false, false
	for _, e := range es {
		ours := n.roster[e.Node]
		if e.Writer == ours.Writer {
			forgotByThem = forgotByThem || e.Writer == n.cfg.Writer && e.State == Forgotten
			rejoined := ours.isEvicted() && e.compare(ours) > 0
			forgotByUs = forgotByUs || e.State == Joined && ours.State == Forgotten && !rejoined
		}
	}
	if !forgotByThem || !forgotByUs {
		return
	}
	for i, e := range es {
		ours, p := n.roster[e.Node], n.byName[e.Node]
		onOurSide := e.Writer == n.cfg.Writer || p != nil && !n.silent(p)
		if e.State == Forgotten && e.Writer == ours.Writer && onOurSide {
			es[i].State = Joined
			es[i].Counter = max(e.Counter, ours.Counter) + 1
			es[i].Region = ours.Region
		}
	}
	n.log(slog.LevelWarn, "cluster merged again after both sides of a partition had removed each other")
}

const (
	flushTimeout   = 2 * time.Second
	leaveAnnounced = 3 // rounds in which a node says that it has left, as frames may be lost
)

// Leave starts a graceful shutdown. The node delivers its changes so far to its peers, and then
// announces that it has left. If stay is true, it remains a member instead, because it will be
// restarted. The caller must keep calling Tick until Done reports true.
func (n *Node) Leave(now time.Time, stay bool) {
	n.now = now
	n.drain(true)
	n.leaveAt, n.stay = now, stay
}

// Done reports whether the node has left or cannot continue. In the latter case, err is the reason.
func (n *Node) Done() (done bool, err error) { return n.left || n.err != nil, n.err }

func (n *Node) tickLeave() {
	flushed := n.flushed() || n.now.Sub(n.leaveAt) > flushTimeout
	switch {
	case n.phase == Joining || n.announced == leaveAnnounced:
		n.left = true
	case n.announced > 0 || flushed && n.stay:
		n.announced++
	case flushed:
		me := n.roster[n.cfg.Node]
		me.State, me.Counter = Left, n.roster.next()
		n.merge([]Entry{me})
		n.announced = 1
	}
	for _, p := range n.peers {
		p.next = n.now // send in every tick, because the shutdown cannot wait for regular rounds
	}
}

// flushed reports whether every peer that hears this node has acknowledged the changes from before
// Leave. Peers can get later changes from other nodes.
func (n *Node) flushed() bool {
	for _, p := range n.peers {
		since := p.waitingSince()
		if n.now.Sub(p.provenAt) < n.cfg.Lease && !since.IsZero() && !since.After(n.leaveAt) {
			return false
		}
	}
	return true
}
