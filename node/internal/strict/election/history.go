package election

import (
	"slices"
	"time"
)

// Clusters that formed separately can meet. Each has decided without the other, so neither epoch says anything about the decisions of the other
// cluster. Nobody coordinates then until one node has copied from a majority of both lists of voters.

// History is the decisions of one cluster, as far as the election is concerned. Its slices are never changed in place.
type History struct {
	// Origins has the writer of its first coordinator, and those of the histories that were merged into it. Two values that have one in common
	// describe the same history, and the higher epoch is the later one.
	Origins []uint64
	Epoch   Epoch // zero: there has been no coordinator
	Voters  []ID  // sorted
	Used    bool  // a coordinator has decided something
}

const (
	// Unnamed is the origin of every history that comes from a node that does not know about origins.
	Unnamed = 0
	// MaxOrigins bounds Origins. Dropping one only costs a needless merge with a node that has been away since then.
	MaxOrigins = 16
)

func (h *History) exists() bool { return h.Epoch != Epoch{} }

// isSame tells whether two values describe one history. An older node drops the origins of what it hears, so its history is also recognized by
// its term or its voters. One common voter is not enough: that may be a node that has lost its disk, and has begun a history of its own.
func (h *History) isSame(o *History) bool {
	if h.isUnnamed() != o.isUnnamed() && h.exists() && o.exists() {
		common := slices.DeleteFunc(slices.Clone(h.Voters), func(id ID) bool { return !slices.Contains(o.Voters, id) })
		if h.Epoch.Term == o.Epoch.Term || len(common) > 1 {
			return true
		}
	}
	return slices.ContainsFunc(h.Origins, func(origin uint64) bool { return slices.Contains(o.Origins, origin) })
}

func (h *History) isUnnamed() bool { return len(h.Origins) == 1 && h.Origins[0] == Unnamed }

func (h *History) equal(o *History) bool {
	return h.Epoch == o.Epoch && h.Used == o.Used && slices.Equal(h.Origins, o.Origins)
}

// join returns the later of two values, with the origins of both.
func (h History) join(o History) History {
	if same := h.isSame(&o); same && h.isUnnamed() {
		h.Origins = o.Origins
	} else if same && o.isUnnamed() {
		o.Origins = h.Origins
	}
	if o.Epoch.compare(h.Epoch) > 0 {
		h, o = o, h
	}
	for _, origin := range o.Origins {
		if len(h.Origins) < MaxOrigins && !slices.Contains(h.Origins, origin) {
			h.Origins = append(slices.Clip(h.Origins), origin)
		}
	}
	h.Used = h.Used || o.Used
	return h
}

// histories returns all that a node knows, its own first.
func (s *Saved) histories() []History {
	if !s.exists() {
		return nil
	}
	return append([]History{s.History}, s.Unmerged...)
}

// learn takes in a history that a peer knows.
func (n *Node) learn(now time.Time, h History) {
	s := &n.status
	if h.equal(&s.History) {
		return
	}
	known, at := s.histories(), -1
	for i := 0; i < len(known); i++ {
		if !known[i].isSame(&h) {
			continue
		}
		if h = known[i].join(h); at < 0 {
			at = i
		} else {
			known, i = slices.Delete(known, i, i+1), i-1
		}
		known[at] = h
	}
	if at < 0 {
		known = append(known, h)
	}
	if slices.ContainsFunc(known, func(h History) bool { return h.Used }) {
		known = slices.DeleteFunc(known, func(h History) bool { return !h.Used })
	} else {
		known = []History{slices.MaxFunc(known, func(a, b History) int { return a.Epoch.compare(b.Epoch) })}
	}

	own, unmerged := known[0], known[1:]
	if slices.ContainsFunc(own.Origins, func(origin uint64) bool { return !slices.Contains(s.Origins, origin) }) {
		s.Synced, s.Serving, n.mergedAt = Epoch{}, false, own.Epoch // it has decisions that this node has not copied
		s.Enrolled = s.Enrolled && own.isSame(&s.History)
	}
	if len(unmerged) > len(s.Unmerged) {
		s.Serving, n.unfitTill = false, now.Add(Silence) // gossip needs a moment to tell this node of the other cluster's members
	}
	s.History, s.Unmerged = own, unmerged
}

// agrees tells whether a peer's term and role say anything about this node's history.
func (n *Node) agrees(peer *Status) bool {
	own := &n.status
	return len(own.Unmerged) == 0 && (!own.exists() || !peer.exists() || own.isSame(&peer.History))
}

// Use records that the coordinator makes a decision.
func (n *Node) Use() { n.status.Used = true }

// remaining returns the voters of a history without those that will not decide anything apart from this node.
func (n *Node) remaining(h *History) []ID {
	// Voters that stopped together may each have seen the others leave, and must not each start again as the whole cluster.
	// A node with a new name stands for the one whose disk it has, which will not return.
	stopped := func(id ID) bool { s := n.statusOf(id); return s != nil && s.StoppedAs == id && !s.Leaving }
	stoppedTogether := stopped(n.self.ID) || slices.ContainsFunc(h.Voters, stopped)
	return slices.DeleteFunc(slices.Clone(h.Voters), func(id ID) bool {
		if m, ok := n.member(id); ok {
			return slices.Contains(n.waived, m)
		}
		return !stoppedTogether || !slices.Contains(n.cluster.Left, id)
	})
}

// hasRemainingMajority tells whether more than half of the remaining voters of a history count, or none remains.
func (n *Node) hasRemainingMajority(h *History, counts func(ID) bool) bool {
	voters := n.remaining(h)
	return len(voters) == 0 || isMajority(voters, counts)
}

// Awaited returns the unreachable voters of each history of which no majority is reachable, if they are not simply members that have failed:
// they belong to another cluster, or have left.
func (n *Node) Awaited() (ids []ID) {
	for _, h := range n.status.histories() {
		if n.hasRemainingMajority(&h, n.reaches) {
			continue
		}
		missing := slices.DeleteFunc(n.remaining(&h), n.reaches)
		if len(n.status.Unmerged) > 0 || slices.ContainsFunc(missing, func(id ID) bool { return slices.Contains(n.cluster.Left, id) }) {
			ids = append(ids, missing...)
		}
	}
	return ids
}
