package node

import (
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/ledger"
)

// evictsSince is the gossip version from which a member that was removed automatically keeps its data.
const evictsSince = 5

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
	return !slices.ContainsFunc(members, func(m gossip.Member) bool { return m.Version < evictsSince && running(m) })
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
