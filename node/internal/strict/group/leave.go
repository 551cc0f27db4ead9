package group

import (
	"context"
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/founding"
)

// Leave hands over leadership if this node is the leader, and gives up its vote unless the other
// voters need it. Gossip must still be running. A node that keeps its vote in the cluster passes
// false for givesUpVote and keeps its vote in the log too, so that the cluster and the log have the
// same majorities.
func (g *Group) Leave(givesUpVote bool) {
	g.beginStop()
	if r := g.replica.Load(); r != nil && givesUpVote {
		ctx, cancel := context.WithTimeout(context.Background(), Deadline)
		defer cancel()
		g.removed.Store(r.Leave(ctx))
	}
}

// Stay is for a node that stops, and keeps its vote because of gossip.voters. It only hands over
// leadership. Gossip must still be running.
func (g *Group) Stay() {
	g.beginStop()
	if r := g.replica.Load(); r != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 2*silence)
		defer cancel()
		r.Yield(ctx)
	}
}

func (g *Group) beginStop() {
	g.mu.Lock()
	g.leaving = true
	g.mu.Unlock()
	g.Wake()
}

// Retire gives up this node's Raft ID, and reports whether that has been saved to disk. Only then
// may the node leave the cluster, because the others may found a new log without it, and the nodes
// that have left must not be able to form a second majority in the old log. It keeps the ID, and
// reports false, if the others may lack some of its entries.
func (g *Group) Retire() bool {
	g.mu.Lock()
	if !g.running { // the stored log has not been loaded, so this node may be a voter without knowing it
		g.mu.Unlock()
		return g.cfg.NonVoter || !g.data.Limiter.HasStrict()
	}
	if g.saved.Log.Exists() && !g.isOnlyVoter() {
		if !g.isDispensable() {
			g.mu.Unlock()
			g.cfg.Log.Info("stopping without leaving the cluster, because no leader of strict limits has confirmed that they work without this node; " +
				"if it does not return, remove it with openclaw-edge forget")
			return false
		}
		g.saved.Left = true
		g.retire()
	} else if len(g.saved.Seals) > 0 {
		g.retire()
	}
	g.mu.Unlock()
	g.Wake()
	err := g.awaitSaved()
	if err != nil {
		g.cfg.Log.Error("stopping without leaving the cluster, because the log of strict limits cannot be written", "err", err)
	}
	return err == nil
}

// isDispensable reports whether the log goes on without this node: the leader has removed it, or
// leads without a link to it.
func (g *Group) isDispensable() bool {
	return g.removed.Load() || g.own.route.Way == Relayed || g.cfg.NonVoter
}

// isOnlyVoter reports whether this node is the only voter of the log, and no other member could
// become a voter.
func (g *Group) isOnlyVoter() bool {
	if !slices.Equal(votersOf(g.data.Store.Info().LastMembers), []founding.Voter{g.saved.Self}) {
		return false
	}
	return !slices.ContainsFunc(g.cfg.Peers.View().Members, func(m gossip.Member) bool { return m.Node != g.cfg.Node && !m.NonVoter })
}

func (g *Group) awaitSaved() error {
	for end := time.Now().Add(saveHungAfter); time.Now().Before(end); time.Sleep(time.Millisecond) {
		g.mu.Lock()
		d := g.disk
		g.mu.Unlock()
		if d.isClean() || d.err != nil {
			return d.err
		}
	}
	return errSaveHung
}
