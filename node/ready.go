package node

import (
	"cmp"
	"fmt"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
)

// Ready reports whether the node is ready for traffic. If it is not, the string gives the reason.
func (n *Node) Ready() (bool, string) {
	s, why := n.State()
	return s == api.Ready, why
}

// State returns the readiness state of the node. Unless the state is api.Ready, the string gives the reason and what to do.
func (n *Node) State() (api.State, string) {
	if state, _ := n.readiness(); state == api.Ready {
		return state, ""
	}
	s := n.memberFacts()
	return s.Readiness, findings.NotReady(s)
}

// readiness returns the state of the node, and what it waits for.
func (n *Node) readiness() (state api.State, waitsFor string) {
	v := n.gossip.View()
	switch {
	case n.refill.Stopping():
		return api.Leaving, "leaving the cluster"
	case n.storage.Restoring():
		return api.Restoring, n.storage.Progress()
	case v.Phase == gossip.Joining:
		return api.Joining, cmp.Or(v.PhaseNote, "looking for other nodes")
	case v.Phase == gossip.Syncing:
		return api.Syncing, cmp.Or(v.PhaseNote, "looking for other nodes")
	case n.CannotObey() != nil:
		return api.OtherLimits, n.CannotObey().Error()
	case !n.CaughtUp():
		return api.Syncing, "waiting for the refill clock"
	case !n.tokens.IsReady():
		return api.Syncing, "fetching the keys of the JWT issuer"
	case n.lacksMajority() && (n.voteWait.over.Load() || n.voteWait.blocked.Load()):
		return api.NoMajority, ""
	case n.voteWait.over.Load():
		return api.Ready, ""
	case n.cfg.NoVote:
		return api.Joining, "looking for the members that vote"
	case !n.refill.State.Load().Majority:
		return api.Joining, "waiting for a majority"
	case n.HasStrict() && n.refill.State.Load().HasVote(n.cfg.Node):
		return api.Syncing, "copying the state of strict limits"
	}
	return api.Joining, fmt.Sprintf("waiting for a vote, and taking over that of an unreachable member takes about %v", 3*n.cfg.Lease)
}

// starting reports whether the node is running but has not caught up with the cluster yet.
func (n *Node) starting() bool { return n.gossip.Addr() != "" && !n.CaughtUp() }
