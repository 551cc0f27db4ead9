package election

import "slices"

// The voters follow the cluster's members, but nodes learn of joins and leaves at different times, and two majorities of different lists need
// not overlap. So the coordinator changes one voter at a time, as in Raft. Before the next change, a majority of the new voters copies its state
// again. That spreads the new list, and restores a majority of copies for decisions that a removed voter had stored.

// changeVoters makes the next change, if one is due.
func (n *Node) changeVoters() {
	s := &n.status
	synced := func(id ID) bool { return n.follows(id) && n.statusOf(id).Synced == s.Epoch }
	if !isMajority(s.Voters, synced) {
		return
	}
	change := func(voters []ID) {
		s.Voters = voters
		s.Epoch.Changes++
		s.Synced = s.Epoch
	}
	for _, id := range s.Voters {
		if m, _ := n.member(id); id != n.self.ID && (!m.Votes || n.isLeaving(id)) && n.canSpare(id) {
			change(without(s.Voters, id))
			return
		}
	}
	for _, m := range n.cluster.Members {
		if m.Votes && synced(m.ID) && !n.isLeaving(m.ID) && !slices.Contains(s.Voters, m.ID) {
			change(slices.Sorted(slices.Values(append(slices.Clone(s.Voters), m.ID))))
			return
		}
	}
}

func (n *Node) isLeaving(id ID) bool {
	s := n.statusOf(id)
	return s != nil && s.Leaving
}

// canSpare tells whether the other voters have a reachable majority with working disks without this one. If not, it keeps its vote for when it returns.
func (n *Node) canSpare(id ID) bool {
	return isMajority(without(n.status.Voters, id), func(id ID) bool { return n.stores(id) && !n.isLeaving(id) })
}

func without(ids []ID, id ID) []ID {
	return slices.DeleteFunc(slices.Clone(ids), func(other ID) bool { return other == id })
}

// HasLeft tells whether a node that is leaving has nothing more to wait for.
func (n *Node) HasLeft() bool {
	return !slices.Contains(n.status.Voters, n.self.ID) || !n.canSpare(n.self.ID)
}
