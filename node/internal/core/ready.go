package core

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
	"github.com/openclaw/edge/node/internal/lifecycle"
)

// Ready reports whether the node is ready for traffic. If it is not, the string gives the reason.
func (n *Node) Ready() (bool, string) {
	s, why := n.State()
	return s == api.Ready, why
}

// State returns the readiness state of the node. Unless the state is api.Ready, the string gives
// the reason and what to do.
func (n *Node) State() (api.State, string) {
	if n.life.waitsFor(n.gossip.View()) == lifecycle.Nothing {
		return api.Ready, ""
	}
	s := n.memberFacts()
	return s.WaitsFor.State(), findings.NotReady(s)
}

func (c *lifeCycle) waitsFor(v *gossip.View) lifecycle.Reason {
	return c.status().WaitsFor(c.conditions(v))
}

// conditions takes no lock of the node's other parts.
func (c *lifeCycle) conditions(v *gossip.View) lifecycle.Conditions {
	n := c.node
	a := n.refill.State.Load()
	return lifecycle.Conditions{
		ReadsStores: n.storage.Restoring(), IsJoining: v.Phase == gossip.Joining || v.AwaitsUpgrade, IsHeldBack: v.IsHeldBack,
		IsFetching:    v.Phase == gossip.Syncing || isReceiving(v),
		RejectsLimits: n.CannotObey() != nil, AwaitsJWTKeys: !n.tokens.IsReady(),
		Majority: a.Majority, RefillStopped: n.lacksMajority(), HasVote: a.HasVote(n.cfg.Node), NeverVotes: n.cfg.NoVote, HasStrict: n.HasStrict(),
	}
}

// lacksMajority reports whether the node has quorum limits that have stopped refilling because it
// has no majority.
func (n *Node) lacksMajority() bool {
	return n.refill.RefillStopped(crdt.Quorum) && n.Uses(crdt.Quorum)
}
