package node

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/refill"
)

// Ready tells whether the node is fit for traffic, and if not, why.
func (n *Node) Ready() (bool, string) {
	s, why := n.State()
	return s == api.Ready, why
}

// State tells whether the node is fit for traffic. If not, the text says why, and what to do.
func (n *Node) State() (api.State, string) {
	v := n.gossip.View()
	switch {
	case n.refill.Stopping():
		return api.Leaving, "leaving the cluster"
	case !n.keeper.Load().hasRestored():
		return api.Restoring, n.keeper.Load().progress()
	case v.Phase == gossip.Joining:
		return api.Joining, "joining: " + cmp.Or(v.PhaseNote, "looking for the other nodes")
	case v.Phase == gossip.Syncing:
		return api.Syncing, "syncing: " + cmp.Or(v.PhaseNote, "looking for the other nodes")
	case n.CannotObey() != nil:
		return api.OtherLimits, n.CannotObey().Error()
	case !n.CaughtUp():
		return api.Syncing, "syncing: learning the refill clock"
	case n.refill.RefillStopped(crdt.Quorum) && n.Uses(crdt.Quorum):
		return api.NoMajority, noMajority(n.refill.State.Load(), n.gossip.OtherKey())
	}
	return api.Ready, ""
}

// starting tells whether the node runs, and has not caught up yet.
func (n *Node) starting() bool { return n.gossip.Addr() != "" && !n.CaughtUp() }

// noMajority says which members are missing, and what to do. otherKey has the nodes that send with another gossip key.
func noMajority(a *refill.Authority, otherKey []string) string {
	votes, names := a.Votes()
	if len(names) == 0 {
		return "no majority: this node has not met the others yet; wait some seconds, then compare its --join and its gossip key with another node's"
	}
	const most = 20
	gone := strings.Join(names[:min(most, len(names))], " ")
	if len(otherKey) > 0 {
		return fmt.Sprintf("no majority: %d of %d votes are missing (%s), so quorum limits do not refill here; %s has another gossip key: compare them, then run openclaw-edge reload",
			len(names), votes, strings.ReplaceAll(gone, " ", ", "), otherKey[0])
	}
	return fmt.Sprintf("no majority: %d of %d votes are missing (%s), so quorum limits do not refill here; send traffic to another region, and start them again, even with empty disks; only if they never come back: openclaw-edge forget %s --force",
		len(names), votes, strings.ReplaceAll(gone, " ", ", "), gone)
}
