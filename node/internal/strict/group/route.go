package group

import (
	"context"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/founding"
)

// Way says how a request reaches the leader.
type Way uint8

// The ways.
const (
	Wait    Way = iota // a leader may be ready soon
	Fail               // no majority is reachable
	Local              // this node is the leader, and has applied an entry of its term
	Direct             // this node applies the log, and has a stream to the leader
	Relayed            // the request goes through a peer whose Way is Local or Direct

	retiredWay // a status may carry it, and it is read as Wait
)

// Term identifies a Raft term of one log.
type Term struct{ Log, Number uint64 }

// Route says where a request is sent. Leader and To identify nodes by their gossip writer IDs.
type Route struct {
	Way    Way
	Term   Term
	Leader uint64
	To     uint64 // the leader, or the peer that relays
}

func (r Route) isAvailable() bool { return r.Way >= Local }

func (r Route) appliesLog() bool { return r.Way == Local || r.Way == Direct }

type currentRoute struct {
	Route
	ctx context.Context
	end context.CancelFunc
}

func newCurrentRoute(r Route) *currentRoute {
	ctx, end := context.WithCancel(context.Background())
	return &currentRoute{r, ctx, end}
}

// Route returns where a request goes now, and a context that ends when that changes. It is cheap,
// and may be called under any lock of the node.
func (g *Group) Route() (Route, context.Context) {
	r := g.route.Load()
	return r.Route, r.ctx
}

func (g *Group) setRoute(r Route) {
	before := g.route.Load()
	if r == before.Route {
		return
	}
	g.own.route = r
	g.route.Store(newCurrentRoute(r))
	before.end()
	if r.isAvailable() && !before.isAvailable() {
		g.Wake() // the next tick records the leader's term and voters
	}
	switch {
	case r.Way == Local:
		g.takeovers.Inc()
		g.cfg.Log.Info("this node is now the leader of strict limits", "term", r.Term.Number, "voters", len(g.own.Current().Voters))
	case before.Way == Local && g.own.Failing:
		g.cfg.Log.Warn("this node steps down as the leader of strict limits, because it cannot write to its disk")
	}
}

func (g *Group) findRoute() Route {
	if len(g.saved.Met) == 0 { // while the log of another cluster has yet to be merged, the leader lacks that cluster's usage
		own, hasOwn := g.replicaRoute()
		waitsForSlowDisk := own.Way == Direct && g.own.slow // a follower responds only after its own sync
		if hasOwn && !waitsForSlowDisk {
			return own
		}
		if r, ok := g.relayedRoute(); ok && (!hasOwn || !g.peers[r.To].status.slow) {
			return r
		}
		if hasOwn {
			return own
		}
	}
	switch {
	case g.own.Attends:
		return Route{Way: Wait}
	case g.isBlocked(), g.lacksMajority():
		return Route{Way: Fail}
	}
	return Route{Way: Wait}
}

func (g *Group) replicaRoute() (Route, bool) {
	s := g.replicaStatus()
	term := Term{Log: logID(g.saved.Log), Number: s.Term}
	if s.Leading {
		return Route{Way: Local, Term: term, Leader: g.cfg.Writer, To: g.cfg.Writer}, true
	}
	if !s.CaughtUp || s.Err != nil {
		return Route{}, false
	}
	leader, _ := g.memberNamed(s.Leader)
	p := g.peers[leader.Writer]
	if p == nil || p.isSilent() || !g.streams.Connected(leader.Writer) {
		return Route{}, false
	}
	return Route{Way: Direct, Term: term, Leader: leader.Writer, To: leader.Writer}, true
}

func (g *Group) relayedRoute() (Route, bool) {
	var best *peer
	for _, m := range g.view.Members {
		p := g.peers[m.Writer]
		if p != nil && g.canRelay(p) && (best == nil || g.isBetterRelay(p, best)) {
			best = p
		}
	}
	if best == nil {
		return Route{}, false
	}
	r := best.status.route
	r.Way, r.To = Relayed, best.Writer
	return r, true
}

// canRelay reports whether requests may be relayed to the leader through p. It excludes a peer that
// may merely be slower to notice that the leader has failed. It is then better to wait for the next
// leader, whose entries show whether this node's pending batches were committed.
func (g *Group) canRelay(p *peer) bool {
	if !p.isReachable() || !p.status.route.appliesLog() {
		return false
	}
	if p.status.overdue && g.saved.Runs() && p.Writer != g.own.route.To {
		return false
	}
	own, theirs := g.replicaStatus(), p.status.route
	if theirs.Term.Log == logID(g.saved.Log) && theirs.Term.Number < own.Term {
		return false
	}
	// Do not relay through the leader itself: the stream to it is about to connect, or it has failed.
	if theirs.Way == Local && own.CaughtUp && own.Err == nil {
		return false
	}
	return theirs.Leader != g.cfg.Writer && p.status.Log.Covers(g.saved.Log)
}

// isBetterRelay reports whether p is a better relay than other. Among other criteria, it prefers a
// follower to the leader, because a follower can report the outcome of a batch if the leader fails.
func (g *Group) isBetterRelay(p, other *peer) bool {
	a := p.status
	b := other.status
	current := g.own.route.To
	switch {
	case a.route.Term.Number != b.route.Term.Number:
		return a.route.Term.Number > b.route.Term.Number
	case p.isOverdue() != other.isOverdue():
		return other.isOverdue()
	case a.Leaving != b.Leaving:
		return b.Leaving
	case a.slow != b.slow:
		return b.slow
	case a.route.Way != b.route.Way:
		return a.route.Way == Direct
	case p.Writer == current:
		return p.RTT <= 2*other.RTT+time.Millisecond
	case other.Writer == current:
		return other.RTT > 2*p.RTT+time.Millisecond
	}
	return p.RTT < other.RTT
}

// lacksMajority reports whether waiting is pointless, because neither the voters of the log nor
// those of the cluster have a working majority.
func (g *Group) lacksMajority() bool {
	if time.Since(g.resumedAt) < silence {
		return false
	}
	a, voters := g.cfg.Refill.State.Load(), g.own.Current().Voters
	var inLog, inCluster int
	for _, m := range g.cfg.Peers.View().Members {
		if !g.works(m) {
			continue
		}
		if founding.Lists(voters, m.Node) {
			inLog++
		}
		if a.HasVote(m.Node) {
			inCluster++
		}
	}
	votes, _ := a.Votes()
	return 2*inLog <= len(voters) && 2*inCluster <= votes
}

// works reports whether a member is alive and not known to have a failing disk. For members without
// a recent status, it relies on gossip's failure detection.
func (g *Group) works(m gossip.Member) bool {
	if m.Writer == g.cfg.Writer {
		return !g.own.Failing
	}
	if p := g.peers[m.Writer]; p != nil && p.isReachable() {
		return !p.status.Failing
	}
	return time.Since(m.ProvenAt) < silence+m.RTT
}
