package election

import "slices"

// Needs tells whether a takeover may have to copy from a member.
func (n *Node) Needs(id ID) bool {
	m, ok := n.member(id)
	return ok && n.mayHaveVoted(m)
}

// Misses tells whether such a member is unreachable.
func (n *Node) Misses(id ID) bool { return !n.reaches(id) && n.Needs(id) }

// IsFailing tells whether such a member is reachable, and cannot write to its disk.
func (n *Node) IsFailing(id ID) bool { return n.reaches(id) && !n.stores(id) && n.Needs(id) }

// CanRecover tells whether this node or a reachable one is able to take over, so that no operator has to act.
func (n *Node) CanRecover() bool {
	return slices.ContainsFunc(n.cluster.Members, func(m Member) bool { s := n.statusOf(m.ID); return s != nil && s.Fit })
}

// IsDegraded tells whether this node is a voter, and another one could not take part in a takeover.
func (n *Node) IsDegraded() bool {
	voters := n.status.Voters
	return slices.Contains(voters, n.self.ID) &&
		slices.ContainsFunc(voters, func(id ID) bool { return id != n.self.ID && (!n.stores(id) || !n.statusOf(id).Informed()) })
}
