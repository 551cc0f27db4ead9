package protocol

import "slices"

// Version is the gossip protocol version that this node announces to its peers. During an upgrade,
// it works together with nodes of MinVersion:
//
//   - A new kind of item is sent only to nodes whose version supports it; see State.
//   - The same applies to new sections, and to additions at the end of a header.
//
// Each release raises Version, even if no format changes. That is how the next release tells it
// from its predecessors.
const Version = 15

// MinVersion is the Version that the previous release announces. A node that announces less is
// turned away. A member whose announcement has not arrived yet is treated as having MinVersion.
const MinVersion = 14

// isTooOld reports whether a run of a node is known to have announced less than MinVersion.
func (n *Node) isTooOld(node string, writer uint64) bool {
	version, known := n.cfg.Announced(node, writer)
	return known && version < MinVersion
}

// lacksCluster implements View.LacksCluster.
func (n *Node) lacksCluster() bool {
	if n.phase == Joining {
		return !n.cfg.Returns
	}
	return n.metCluster && !slices.ContainsFunc(n.peers, func(p *peer) bool { return !p.provenAt.IsZero() })
}

// commonVersion returns the highest Version that both this node and p support.
func (p *peer) commonVersion() int { return min(max(p.version, MinVersion), Version) }

// awaitsVersion reports whether p's sync should stay open because p's announcement may still
// arrive, and would make more kinds of items eligible.
func (n *Node) awaitsVersion(p *peer) bool {
	return p.version == 0 && n.now.Sub(p.syncSince) < versionPatience && n.cfg.State.Beyond(MinVersion)
}

// updateVersion records the version that p has announced. If items were withheld because of their
// kind, all items are queued again.
func (n *Node) updateVersion(p *peer) {
	assumed := p.commonVersion()
	if version, known := n.cfg.Announced(p.Node, p.Writer); known {
		p.version = version
	}
	if p.commonVersion() > assumed && n.cfg.State.Beyond(assumed) {
		p.queueAll(n.now)
	}
}
