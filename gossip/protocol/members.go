package protocol

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"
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
	if n.phase == Joining { // a start that fails leaves what was saved
		return
	}
	me := n.roster[n.cfg.Node]
	if me.isEvicted() {
		if n.left = !n.leaveAt.IsZero(); !n.left { // otherwise the next run joins again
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

// updatePeers makes one peer of each other member, and keeps those that exist.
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
}

// queueForNewPeer queues what p may not get from the peer that it asks for everything: the changes of the last lease, and
// those that we have not delivered to the others yet. If p has restarted, its previous run is one of the others.
func (n *Node) queueForNewPeer(p *peer, others map[string]*peer) {
	for _, c := range n.changes[:n.relayed] {
		n.queueChange(p, c)
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		q := others[name]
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

// Join puts this node into the roster, with a higher counter than anybody else. Call it again to take the name back from Output.Rival.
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
	}
	n.merge([]Entry{{Node: n.cfg.Node, Region: n.cfg.Region, Addr: n.cfg.Addr, Writer: n.cfg.Writer, Counter: n.roster.next(), State: Joined}})
}

// Forget removes another node from the cluster, also one that was only evicted so far. A non-voter may return.
func (n *Node) Forget(now time.Time, node string) error {
	n.now = now
	e, known := n.roster[node]
	switch {
	case node == n.cfg.Node:
		return errors.New("gossip: a node cannot remove itself; stop it, and it leaves the cluster")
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

// MergeRoster takes in a roster that came outside of frames, by a stream that anybody can open if there are no keys. A restarted node becomes
// a member this way. A node that has joined takes only joined entries from it. It learns from the frames of members which nodes left or were
// forgotten. Only a node that is evicted itself takes the whole roster, so that those evicted with it cannot give it back its vote.
func (n *Node) MergeRoster(now time.Time, b []byte) {
	n.now = now
	r := reader{b: b}
	es := r.entries()
	if r.bad || len(r.b) > 0 {
		n.drop(DropGarbage)
		return
	}
	if n.phase != Joining {
		n.undoMutualForget(es)
	}
	if n.phase != Joining && !n.evictsUs(es) {
		for i, e := range es {
			if e.Node == n.cfg.Node && e.Writer != n.cfg.Writer && e.State != Joined && e.compare(n.roster[e.Node]) > 0 {
				es[i].State, es[i].Counter = Joined, e.Counter+1 // an earlier run of this node has left: its entry becomes a rival, and Join takes the name back
			}
		}
		es = slices.DeleteFunc(es, func(e Entry) bool { return e.State != Joined && !n.removesUs(e) })
	}
	n.merge(es)
}

// undoMutualForget handles the roster of a side that has forgotten us, as we have forgotten it. It makes those of us that we hear members
// again. This happens if a partition moves while a node is being forgotten, so that each side had a majority of its own.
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
		if e.State == Forgotten && e.Writer == ours.Writer && (e.Writer == n.cfg.Writer || p != nil && !n.silent(p)) {
			es[i].State, es[i].Counter, es[i].Region = Joined, max(e.Counter, ours.Counter)+1, ours.Region
		}
	}
	n.log(slog.LevelWarn, "cluster merged again after both sides of a partition had removed each other")
}

const (
	flushTimeout   = 2 * time.Second
	leaveAnnounced = 3 // rounds in which a node says that it has left, as frames may be lost
)

// Leave begins the shutdown of this node: its peers get the changes up to now, and then hear that it has left. With stay it remains a member,
// as it will be started again. Call Tick until Done.
func (n *Node) Leave(now time.Time, stay bool) {
	n.now = now
	n.drain()
	n.leaveAt, n.stay = now, stay
}

// Done reports whether the node has left, or cannot go on: then err says why.
func (n *Node) Done() (done bool, err error) { return n.left || n.err != nil, n.err }

func (n *Node) tickLeave() {
	flushed := n.flushed() || n.now.Sub(n.leaveAt) > flushTimeout
	switch {
	case n.phase == Joining || n.announced == leaveAnnounced || flushed && n.stay:
		n.left = true
	case n.announced > 0:
		n.announced++
	case flushed:
		me := n.roster[n.cfg.Node]
		me.State, me.Counter = Left, n.roster.next()
		n.merge([]Entry{me})
		n.announced = 1
	}
	for _, p := range n.peers {
		p.next = n.now // in every tick, as there is no time for rounds
	}
}

// flushed reports whether all peers that hear us have what had changed when the leave began. Later changes can come from others.
func (n *Node) flushed() bool {
	for _, p := range n.peers {
		since := p.waitingSince()
		if n.now.Sub(p.provenAt) < n.cfg.Lease && !since.IsZero() && !since.After(n.leaveAt) {
			return false
		}
	}
	return true
}
