package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/refill"
)

// maxNames is the maximum number of nodes that a message lists.
const maxNames = 20

// Ready reports whether the node is ready for traffic. If it is not, the string gives the reason.
func (n *Node) Ready() (bool, string) {
	s, why := n.State()
	return s == api.Ready, why
}

// State returns the readiness state of the node. Unless the state is api.Ready, the string gives the reason and what to do.
func (n *Node) State() (api.State, string) {
	v := n.gossip.View()
	switch {
	case n.refill.Stopping():
		return api.Leaving, "leaving the cluster"
	case n.storage.Restoring():
		return api.Restoring, n.storage.Progress()
	case v.Phase == gossip.Joining:
		return api.Joining, "joining: " + cmp.Or(v.PhaseNote, "looking for other nodes")
	case v.Phase == gossip.Syncing:
		return api.Syncing, "syncing: " + cmp.Or(v.PhaseNote, "looking for other nodes") + n.unreachedNote(v)
	case n.CannotObey() != nil:
		return api.OtherLimits, n.CannotObey().Error()
	case !n.CaughtUp():
		return api.Syncing, "syncing: waiting for the refill clock" + n.unreachedNote(v)
	case !n.tokens.IsReady():
		return api.Syncing, "syncing: fetching the keys of the JWT issuer"
	case n.lacksMajority() && (n.voteWait.over.Load() || n.voteWait.blocked.Load()):
		return api.NoMajority, noMajority(v, n.refill.State.Load(), n.gossip.OtherKey())
	case n.voteWait.over.Load():
	case !n.cfg.NoVote && !n.refill.State.Load().Majority:
		return api.Joining, "joining: waiting for a majority" + n.unreachedNote(v)
	case n.HasStrict() && n.refill.State.Load().HasVote(n.cfg.Node):
		return api.Syncing, "syncing: copying the state of strict limits"
	case n.cfg.NoVote:
		return api.Joining, "joining: looking for the members that vote"
	default:
		return api.Joining, fmt.Sprintf("joining: waiting for a vote; taking over the vote of an unreachable member takes about %v", 3*n.cfg.Lease)
	}
	return api.Ready, ""
}

// unreachedNote names the members that may vote, and that this node does not reach. It continues a sentence, and is empty if there are none.
func (n *Node) unreachedNote(v *gossip.View) string {
	a := n.refill.State.Load()
	var names []string
	for _, m := range a.Expected(v) {
		if m.Node != v.Self && !m.NonVoter && !a.Reaches(m.Node) {
			names = append(names, m.Node)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; this node has not reached " + strings.Join(names[:min(maxNames, len(names))], ", ")
}

// starting reports whether the node is running but has not caught up with the cluster yet.
func (n *Node) starting() bool { return n.gossip.Addr() != "" && !n.CaughtUp() }

// majorityLog is the state of logNoMajority.
type majorityLog struct {
	next time.Time // the time of the next check
	said string    // the last message that was logged; "" if the node has had a majority since then
}

// logNoMajority logs what /readyz says once the majority has been missing for the duration gossip.lease, and whenever that text changes.
func (n *Node) logNoMajority(now time.Time) {
	l := &n.majorityLog
	if !n.lacksMajority() {
		*l = majorityLog{next: now.Add(n.cfg.Lease)}
	}
	if now.Before(l.next) {
		return
	}
	l.next = now.Add(n.cfg.Lease)
	if state, why := n.State(); state == api.NoMajority && why != l.said {
		l.said = why
		n.log.Warn(why)
	}
}

// noMajority returns a message that names the missing members and says what to do. otherKey lists the nodes that use a different gossip key.
func noMajority(v *gossip.View, a *refill.Authority, otherKey []string) string {
	if !slices.ContainsFunc(v.Members, func(m gossip.Member) bool { return !m.NonVoter }) {
		return "no majority: all members have gossip.vote: false, so quorum limits do not refill; start a node that votes, or check that --join and the gossip key match those of the other nodes"
	}
	votes, names := a.Votes()
	if len(names) == 0 { // after a clean stop, the node does not know which members vote
		for _, m := range v.Members {
			if !m.NonVoter && !a.HasLinkTo(m.Node) {
				names = append(names, m.Node)
			}
		}
		if len(names) > 0 && len(otherKey) == 0 {
			return fmt.Sprintf("no majority: this node has not reached %s since it started; start them, or check that --join and the gossip key match; "+
				"only if they are permanently gone, run: openclaw-edge forget %s --force", strings.Join(names, ", "), strings.Join(names, " "))
		}
		return "no majority: this node has not reached any other node yet; if this lasts more than a few seconds, check that its --join and gossip key match those of the other nodes"
	}
	missing := fmt.Sprintf("%d of %d votes are missing (%s)", len(names), votes, strings.Join(names[:min(maxNames, len(names))], ", "))
	if others := unconfirmedMembers(v, a); len(others) > 0 {
		missing += fmt.Sprintf(", as are members that may have a vote (%s)", strings.Join(others[:min(maxNames, len(others))], ", "))
		names = append(names, others...)
	}
	if len(otherKey) > 0 {
		return fmt.Sprintf("no majority: %s, so quorum limits do not refill on this node; %s uses a different gossip key: correct gossip.keys, then run openclaw-edge reload",
			missing, otherKey[0])
	}
	return fmt.Sprintf("no majority: %s, so quorum limits do not refill on this node; send traffic to another region and restart the missing nodes with their disks; only if they are permanently gone, run: openclaw-edge forget %s --force",
		missing, strings.Join(names[:min(maxNames, len(names))], " "))
}

// unconfirmedMembers returns the unreachable members that count for the majority, although this node knows of no vote of theirs.
func unconfirmedMembers(v *gossip.View, a *refill.Authority) (names []string) {
	for _, m := range v.Members {
		isKnown := m.NonVoter || a.HasVote(m.Node) || a.IsReplaced(m.Node)
		if !isKnown && !a.HasLinkTo(m.Node) {
			names = append(names, m.Node)
		}
	}
	return names
}
