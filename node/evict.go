package node

import (
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/account/ledger"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// evictIfDue evicts a silent member after gossip.forget_after. With gossip.voters, it evicts only a member that has lost its vote, because the nodes do
// not agree on evictions, and evicting a voter could leave two majorities. Such a member goes at once if it has announced its stop, and the cluster
// has enough voters.
func (n *Node) evictIfDue(v *gossip.View, m *gossip.Member) {
	a := n.refill.State.Load()
	wanted := n.voters()
	silent := n.silent[m.Writer]
	votes, _ := a.Votes()
	isOverdue := n.cfg.ForgetAfter > 0 && silent >= n.cfg.ForgetAfter && !slices.Contains(n.gossip.OtherKey(), m.Node)
	switch {
	case wanted > 0 && (a.HasVote(m.Node) || n.strict.Needs(m.Node)):
		return
	case wanted > 0 && votes >= wanted && a.HasEnded(m.Node):
		n.log.Info("removing a stopped member, because the cluster has enough voters without it", "member", m.Node)
	case isOverdue:
		n.log.Warn("removing a member that has been unreachable for longer than gossip.forget_after", "member", m.Node, "silent", silent)
	default:
		return
	}
	if err := n.evict(v, m.Node); err != nil {
		n.log.Info("member was not removed", "member", m.Node, "err", err) // another node was faster
	}
}

// evict removes an unreachable member in a way that lets it return with its data. Older releases do not support that, so while one is running, evict
// removes the member for good with Gossip.Forget.
func (n *Node) evict(v *gossip.View, node string) error {
	a, absentSince := n.refill.State.Load(), n.Now()
	if !allEvict(v.Members, func(m gossip.Member) bool { return a.HasLinkTo(m.Node) && n.gossip.VersionKnown(m) }) {
		return n.gossip.Forget(node)
	}
	for _, m := range v.Members {
		if m.Node == node {
			absentSince = absentSince.Add(-n.silent[m.Writer])
		}
	}
	return n.gossip.Evict(node, absentSince)
}

// allEvict reports whether no running member is too old for evictions. Dead members are never upgraded, so they do not count.
func allEvict(members []gossip.Member, running func(gossip.Member) bool) bool {
	return !slices.ContainsFunc(members, func(m gossip.Member) bool { return m.Version < peerapi.EvictionSince && running(m) })
}

// rejoin implements gossip.Config.Rejoin. It reports whether this node may return with its data after the cluster has removed it as unreachable. It may
// not if it was absent for longer than the cluster remembers erasures, because its data could bring erased customers back.
func (n *Node) rejoin(absentSince time.Time) bool {
	// absentSince comes from a peer, which cannot count the time before its own start. Prefer the time when this node last had a majority, if that is
	// earlier.
	if own := n.inMajorityAt.Load(); own > 0 && own < absentSince.UnixMilli() {
		absentSince = time.UnixMilli(own)
	}
	if !absentSince.IsZero() && n.wallNow().Sub(absentSince) >= ledger.TombstoneTTL {
		n.log.Error("this node was absent for longer than erasures are remembered, so it cannot rejoin with its data", "since", absentSince)
		return false
	}
	n.strict.Rejoin()
	return true
}
