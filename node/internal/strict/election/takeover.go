package election

import (
	"slices"
	"time"
)

const (
	// patience is how long a takeover waits for reachable voters beyond those that it needs.
	patience = time.Second
	// giveUpAfter is how long a node tries to take over before it lets another one try.
	giveUpAfter = 10 * time.Second
)

// takeover is the progress of a node that has started a term, and does not serve yet.
type takeover struct {
	began  time.Time
	copied map[ID]bool // whose state this node has, and whether they were informed
}

// Copy is a request to merge all strict state of a peer into this node's.
type Copy struct {
	From Member

	term     Term  // of the takeover, if it is for one
	informed bool  // the peer was, after it had accepted that term
	epoch    Epoch // of the serving coordinator, otherwise
}

// Copies returns the copies that this node needs now. Report each that has succeeded to Copied.
func (n *Node) Copies() (all []Copy) {
	for _, m := range n.cluster.Members {
		s := n.reachable(m.ID)
		switch {
		case s == nil || s.Term != n.status.Term || !n.cluster.CaughtUp:
		case n.takeover != nil:
			if _, done := n.takeover.copied[m.ID]; !done && n.isVoter(m) {
				all = append(all, Copy{From: m, term: s.Term, informed: s.Informed()})
			}
		case s.Serving && s.Epoch.compare(n.status.Synced) > 0 && (!n.status.Leaving && !n.cluster.NonVoter || slices.Contains(s.Voters, n.self.ID)):
			all = append(all, Copy{From: m, epoch: s.Epoch})
		}
	}
	return all
}

// Copied records that a copy is complete.
func (n *Node) Copied(now time.Time, c Copy) {
	if n.takeover != nil && c.term == n.status.Term {
		n.takeover.copied[c.From.ID] = c.informed
	}
	if c.epoch.compare(n.status.Synced) > 0 {
		n.status.Synced = c.epoch
	}
	n.Tick(now, n.cluster)
}

func (n *Node) isVoter(m Member) bool { return m.Votes || slices.Contains(n.status.Voters, m.ID) }

// isFit tells whether this node reaches enough others to finish a takeover.
func (n *Node) isFit() bool {
	if !n.cluster.CaughtUp || n.cluster.NonVoter || n.status.Leaving || n.now.Before(n.unfitTill) {
		return false
	}
	return n.hasInformedMajority(func(id ID) bool { s := n.statusOf(id); return s != nil && s.Informed() }) || n.hasEveryVoter(n.reaches)
}

// hasInformedMajority is the ordinary condition for a takeover.
func (n *Node) hasInformedMajority(informed func(ID) bool) bool {
	return slices.Contains(n.status.Voters, n.self.ID) && isMajority(n.status.Voters, informed)
}

// hasEveryVoter is the condition when too few nodes are informed, as in a cold start. It goes by the cluster's members, so that it also holds
// after an operator has removed voters that are gone for good.
func (n *Node) hasEveryVoter(has func(ID) bool) bool {
	self, _ := n.member(n.self.ID)
	return n.cluster.Majority && self.Votes && !slices.ContainsFunc(n.cluster.Members, func(m Member) bool { return m.Votes && !has(m.ID) })
}

// shouldTakeOver tells whether the coordinator is lost, and this node is the first that can replace it. A coordinator that any reachable peer
// can use is not lost, so one broken link changes nothing.
func (n *Node) shouldTakeOver() bool {
	if !n.status.Fit || !n.coordinatorHasEnded() && n.now.Sub(n.workedAt) <= n.grace() {
		return false
	}
	for _, m := range n.cluster.Members {
		if s := n.statusOf(m.ID); s != nil && s.Fit {
			return m.ID == n.self.ID
		}
	}
	return false
}

// grace is how long a coordinator may not work before it is replaced. One that had worked in this term has been silent for long enough already.
func (n *Node) grace() time.Duration {
	if p := n.peers[n.status.Term.Node]; p != nil && p.Term == n.status.Term && p.Working && !p.respondedAt.IsZero() {
		return 0
	}
	return Silence
}

// coordinatorHasEnded tells whether it is certain that the coordinator will not decide again: there is none, or it has restarted or is leaving.
func (n *Node) coordinatorHasEnded() bool {
	t := n.status.Term
	if t.Node == n.self.ID {
		return t.Writer != n.self.Writer
	}
	p := n.peers[t.Node]
	return t == Term{} || p != nil && p.Term == t && (p.writer != t.Writer || p.Leaving)
}

func (n *Node) startTakeover() {
	n.Accept(n.now, Term{n.status.Term.Number + 1, n.self.Writer, n.self.ID})
	n.takeover = &takeover{began: n.now, copied: map[ID]bool{n.self.ID: n.status.Informed()}}
}

// continueTakeover starts to serve once this node has copied enough.
func (n *Node) continueTakeover() {
	t, s := n.takeover, &n.status
	copied := func(id ID) bool { _, done := t.copied[id]; return done }
	waiting := slices.ContainsFunc(n.cluster.Members, func(m Member) bool { return n.isVoter(m) && n.reaches(m.ID) && !copied(m.ID) })
	switch elapsed := n.now.Sub(t.began); {
	case elapsed > giveUpAfter:
		n.takeover, n.unfitTill, s.Fit = nil, n.now.Add(2*Silence), false
		return
	case waiting && elapsed < patience:
		return
	case n.hasInformedMajority(func(id ID) bool { return t.copied[id] }):
	case n.hasEveryVoter(copied):
		s.Voters = n.clusterVoters()
	default:
		return
	}
	s.Epoch = Epoch{Term: s.Term}
	n.takeover, s.Serving, s.Synced = nil, true, s.Epoch
}

// clusterVoters returns the members that have a vote, sorted.
func (n *Node) clusterVoters() (ids []ID) {
	for _, m := range n.cluster.Members {
		if m.Votes {
			ids = append(ids, m.ID)
		}
	}
	slices.Sort(ids)
	return ids
}
