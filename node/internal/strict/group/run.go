package group

import (
	"context"
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/founding"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
)

const (
	silence     = time.Second // the time without a response after which a peer counts as unreachable
	statusEvery = 200 * time.Millisecond
	tickEvery   = 50 * time.Millisecond // the tick interval while the node is not settled; see isSettled
	idleEvery   = time.Second           // the tick interval without strict limits; Wake ends the wait early

)

// Run replays the stored log, and keeps this node in the group until ctx ends. It starts goroutines
// for the streams, the replica, and each call, copy and write, and waits for them.
func (g *Group) Run(ctx context.Context) {
	defer g.stop()
	g.tasks.Go(func() { _ = g.streams.Run(ctx) }) // it ends only with ctx
	select {
	case <-g.data.Store.Loaded():
	case <-ctx.Done():
		return
	}
	g.load(ctx)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.wake:
		case <-timer.C:
		}
		timer.Reset(g.tick(ctx))
	}
}

func (g *Group) stop() {
	g.mu.Lock()
	g.running, g.active = false, false
	g.setRoute(Route{Way: Fail})
	g.mu.Unlock()
	g.tasks.Wait()
	g.termFile.Wait()
}

// tick runs one iteration of the loop, and returns the time until the next one.
func (g *Group) tick(ctx context.Context) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	waitsFor := g.establish(ctx)
	g.updatePeers()
	g.updateSaved()
	g.updateActive()
	g.updateTermFile()
	if g.active {
		g.updateStatus()
		g.takeStep(ctx)
	}
	g.superviseReplica(ctx)
	g.save(ctx)
	g.noteOutage(waitsFor)
	if !g.active {
		g.setRoute(Route{Way: Wait})
		return idleEvery
	}
	g.setRoute(g.findRoute())
	g.updateDetour()
	g.updateSilent()
	g.publish()
	g.sendStatuses(ctx)
	if g.isSettled() {
		return statusEvery
	}
	return tickEvery
}

// isReady reports whether this node has loaded its data, and knows the time.
func (g *Group) isReady() bool { return g.establishment.checked && g.data.Limiter.KnowsTime() }

func (g *Group) updateActive() {
	if !g.active || time.Since(g.tickedAt) > silence {
		g.resumedAt = time.Now()
	}
	g.tickedAt = time.Now()
	needed := g.data.Limiter.HasStrict() || g.saved.Log.Exists() || g.hears(func(s *status) bool { return s.Log.Exists() && !g.cfg.NonVoter })
	g.active = needed && (g.active || g.isReady())
}

// isSettled reports whether this node has the best route that it can get, and waits for nothing
// from its other peers.
func (g *Group) isSettled() bool {
	cannotJoin := func(s *status) bool { return len(s.Seals) > 0 || g.own.Led && !g.own.Log.Covers(s.Log) }
	if g.own.overdue || g.hears(cannotJoin) {
		return false
	}
	if g.cfg.NonVoter {
		return g.own.route.isAvailable()
	}
	return g.own.route.appliesLog()
}

// updateStatus brings this node's status and its view of the members up to date.
func (g *Group) updateStatus() {
	own := &g.own
	own.Failing = g.diskFailure() != nil
	own.slow = g.replicaStatus().Slow
	own.broken = g.brokenStreams()
	own.Leaving = g.leaving
	own.Led = g.replicaStatus().Leader != ""
	if g.canShowSaved() {
		g.showSaved()
	}
	own.Founding = len(own.Seals) > 0 && own.Seal().Ballot == g.proposed
	own.Former = g.formerVoters()
	g.updateView()
	own.Term = max(own.Term, g.termFile.Term())
	for _, m := range g.view.Members {
		if m.Status != nil {
			own.Term = max(own.Term, m.Status.Term)
		}
	}
	own.Awaited = g.view.Awaited()
	own.Attends = g.view.Attends()
	own.Fit = !g.isSettled() && g.view.IsFit()
}

// canShowSaved reports whether the saved state may be published in this node's status. The replica
// must have stopped if the state requires that, and the state must be on disk, unless the disk is
// failing.
func (g *Group) canShowSaved() bool {
	if r := g.replica.Load(); r != nil && (r.stopping.Load() || !g.saved.Runs()) {
		return false
	}
	return g.disk.isClean() || g.own.Failing
}

func (g *Group) showSaved() {
	own, info := &g.own, g.data.Store.Info()
	own.Saved = g.saved
	own.Last, own.Configs = founding.Position{}, nil
	own.Term = max(own.Term, info.Term, own.Log.Base)
	if info.Log != logID(own.Log) {
		return
	}
	if !own.Led { // with a leader, omit the last position, or each new entry would change the status
		own.Last = founding.Position{Term: info.LastTerm, Index: info.LastIndex}
	}
	for _, members := range [][]raftlog.Member{info.Members, info.LastMembers} {
		if voters := votersOf(members); len(voters) > 0 {
			own.Configs = append(own.Configs, voters)
		}
	}
	own.Configs = slices.CompactFunc(own.Configs, slices.Equal)
}

func (g *Group) updateView() {
	a, v := g.cfg.Refill.State.Load(), &g.view
	*v = founding.View{
		Self:     founding.Member{Name: g.cfg.Node, Writer: g.cfg.Writer, Status: &g.own.Status, NonVoter: g.cfg.NonVoter},
		Members:  v.Members[:0],
		Eligible: a.Majority && g.hasData(),
		Attempt:  v.Attempt,
	}
	cluster := g.cfg.Peers.View()
	for _, m := range cluster.Members {
		member := founding.Member{
			Name: m.Node, Writer: m.Writer, NonVoter: m.NonVoter,
			Votes: a.HasVote(m.Node) || g.establishment.awaitsSource(m.Node), Replaced: a.IsReplaced(m.Node),
		}
		if m.Writer == g.cfg.Writer {
			member.Status = v.Self.Status
			v.Self = member
		} else if p := g.peers[m.Writer]; p != nil && p.isReachable() {
			member.Status = &p.status.Status
		}
		v.Members = append(v.Members, member)
	}
	for _, m := range cluster.Known {
		if m.State == gossip.Left {
			v.Left = append(v.Left, m.Node)
		}
	}
}
