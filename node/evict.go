package node

import (
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/ledger"
)

// evictsSince is the gossip version from which a member that was removed automatically keeps its data.
const evictsSince = 5

// evict removes an unreachable member so that it can return with its data. While an older release is running, it forgets the member instead.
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

// rejoin implements gossip.Config.Rejoin. It reports whether this node may return with its data after an eviction. It may not if it was absent for
// longer than erasure tombstones last, because its data could bring erased customers back.
func (n *Node) rejoin(absentSince time.Time) bool {
	if own := n.inMajorityAt.Load(); own > 0 && own < absentSince.UnixMilli() { // the peer measures the absence only from its own start, so it may be longer
		absentSince = time.UnixMilli(own)
	}
	if !absentSince.IsZero() && n.wallNow().Sub(absentSince) >= ledger.TombstoneTTL {
		n.log.Error("this node was absent for longer than erasures are remembered, so it cannot rejoin with its data", "since", absentSince)
		return false
	}
	n.strict.Rejoin()
	return true
}
