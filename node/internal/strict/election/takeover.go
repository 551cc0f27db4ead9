package election

import (
	"slices"
	"time"
)

const (
	// patience is how long a takeover waits for reachable voters beyond those that it needs.
	patience = time.Second
	// settleTime is how old Cluster.Busy can be.
	settleTime = 100 * time.Millisecond
	// giveUpAfter is how long a node tries to take over without progress, before it lets another one try.
	giveUpAfter = 10 * time.Second
)

// takeover is the progress of a node that has started a term, and does not serve yet.
type takeover struct {
	began      time.Time
	advancedAt time.Time      // when a copy last got further than any before it from the same peer
	steps      map[ID]int     // how far that was
	copied     map[ID]*Status // whose state this node has, and their status when the copy began
	journaled  bool           // see losesVoters
}

// Copy is a request to merge all strict state of a peer into this node's.
type Copy struct {
	From Member

	term   Term   // of the takeover, if it is for one
	status Status // of the peer
}

// Copies returns the copies that this node needs now. Report each that has succeeded to Copied.
func (n *Node) Copies() (all []Copy) {
	own := &n.status
	if !n.cluster.CaughtUp || own.Failing {
		return nil
	}
	if n.takeover != nil && !n.takeover.journaled && n.losesVoters() {
		all = append(all, Copy{From: n.self, term: own.Term})
	}
	for _, m := range n.cluster.Members {
		switch s := n.reachable(m.ID); {
		case s == nil:
		case n.takeover != nil:
			if n.takeover.copied[m.ID] == nil && n.mayHaveVoted(m) && (s.Term == own.Term || s.Failing) { // a failing disk cannot accept a term
				all = append(all, Copy{From: m, term: own.Term, status: *s})
			}
		case s.Term != own.Term || !s.Serving || !n.agrees(s) || s.Epoch.compare(own.Synced) <= 0:
		case slices.Contains(s.Voters, n.self.ID) && (own.Enrolled || s.Working), !slices.Contains(s.Voters, n.self.ID) && !own.Leaving && !n.cluster.NonVoter:
			all = append(all, Copy{From: m, status: *s})
		}
	}
	return all
}

// Advanced records that a copy has completed so many steps. One that keeps failing at the same point makes no progress.
func (n *Node) Advanced(now time.Time, c Copy, steps int) {
	if t := n.takeover; t != nil && c.term == n.status.Term && steps > t.steps[c.From.ID] {
		t.advancedAt, t.steps[c.From.ID] = now, steps
	}
}

// Copied records that a copy is complete.
func (n *Node) Copied(now time.Time, c Copy) {
	own := &n.status
	switch {
	case c.term == own.Term && n.takeover != nil && c.From == n.self:
		n.takeover.journaled = true
	case c.term == own.Term && n.takeover != nil:
		n.takeover.copied[c.From.ID] = &c.status
	case c.term == Term{} && c.status.Epoch.compare(own.Synced) > 0 && c.status.Epoch.compare(n.mergedAt) >= 0 && n.agrees(&c.status):
		n.sync(c.status.Epoch)
	}
	n.Tick(now, n.cluster)
}

// mayHaveVoted tells whether a member may be a voter of the last term. Moving a vote does not move data, so a replaced member remains one
// until a coordinator has removed it from its list.
func (n *Node) mayHaveVoted(m Member) bool {
	return m.Votes || !slices.Contains(n.waived, m) && slices.ContainsFunc(n.status.histories(), func(h History) bool {
		return slices.Contains(h.Voters, m.ID) || m.Replaced && n.mayLackVoter(&h)
	})
}

// mayLackVoter tells whether the last coordinator may have added a voter, decided with it alone, and then lost the record of both with its disk.
func (n *Node) mayLackVoter(h *History) bool {
	keptDisk := func(id ID) bool { s := n.statusOf(id); return s == nil || s.Enrolled }
	return !keptDisk(h.Epoch.Term.Node) && !isMajority(h.Voters, keptDisk)
}

// isFit tells whether this node has the data, and reaches enough others to finish a takeover.
func (n *Node) isFit() bool {
	s := &n.status
	hasData := s.Informed() || s.Established && !n.cluster.Unloaded
	if !hasData || !n.cluster.CaughtUp || n.cluster.NonVoter || s.Leaving || s.Failing || n.now.Before(n.unfitTill) {
		return false
	}
	return n.hasInformedMajority(n.statusOf, n.stores) || n.hasAllState(n.statusOf, n.stores)
}

// hasInformedMajority is the ordinary condition for a takeover. copied returns the status of a node whose state counts, and fenced tells
// whether it has accepted the term.
func (n *Node) hasInformedMajority(copied func(ID) *Status, fenced func(ID) bool) bool {
	informedOf := func(h *History) func(ID) bool {
		return func(id ID) bool { s := copied(id); return fenced(id) && s.Informed() && s.isSame(h) }
	}
	own := &n.status
	return slices.Contains(own.Voters, n.self.ID) && isMajority(own.Voters, informedOf(&own.History)) &&
		!slices.ContainsFunc(own.Unmerged, func(h History) bool { return !n.hasRemainingMajority(&h, informedOf(&h)) })
}

// hasAllState is the condition when too few nodes are informed, as in a cold start. Half of a list is enough to fence its coordinator, so one
// failing disk of two does not keep a third node from joining them.
func (n *Node) hasAllState(copied func(ID) *Status, fenced func(ID) bool) bool {
	has := func(id ID) bool { return copied(id) != nil }
	return n.hasEveryVoter(has) && isMajority(n.clusterVoters(), fenced) && !slices.ContainsFunc(n.status.histories(), func(h History) bool {
		return !n.hasRemainingMajority(&h, has) || isMajority(n.remaining(&h), func(id ID) bool { return !fenced(id) })
	})
}

// losesVoters tells whether a takeover has to do without voters that are no members any more. What they have decided may have reached this node
// only by gossip, so it copies from itself, which journals that.
func (n *Node) losesVoters() bool {
	return slices.ContainsFunc(n.status.histories(), func(h History) bool {
		return slices.ContainsFunc(h.Voters, func(id ID) bool { _, ok := n.member(id); return !ok })
	})
}

// hasEveryVoter goes by the cluster's members, so that it also holds after an operator has removed voters that are gone for good.
func (n *Node) hasEveryVoter(has func(ID) bool) bool {
	self, _ := n.member(n.self.ID)
	return n.cluster.Majority && self.Votes && !slices.ContainsFunc(n.cluster.Members, func(m Member) bool { return !has(m.ID) && n.mayHaveVoted(m) })
}

// handOver makes a node with a failing disk give way to one that is fit. A result that is still on its way would be rejected under the next
// term, and its request would consume tokens twice, so that is waited for.
func (n *Node) handOver() {
	s := &n.status
	if !s.Failing || !slices.ContainsFunc(n.cluster.Members, func(m Member) bool { p := n.reachable(m.ID); return p != nil && p.Fit }) {
		n.yieldedAt = time.Time{}
		return
	}
	n.takeover = nil
	if n.yieldedAt.IsZero() {
		n.yieldedAt = n.now
	} else if waited := n.now.Sub(n.yieldedAt); waited > settleTime && !n.cluster.Busy || waited > Silence {
		s.Serving = false
	}
}

// HandsOver tells whether this node should decide nothing new, as it is about to give way.
func (n *Node) HandsOver() bool { return !n.yieldedAt.IsZero() }

// shouldTakeOver tells whether the coordinator is lost, and this node is the first that can replace it. A coordinator that any reachable peer
// can use is not lost, so one broken link changes nothing.
func (n *Node) shouldTakeOver() bool {
	if !n.status.Fit || !n.coordinatorHasEnded() && n.now.Sub(n.workedAt) <= n.grace() {
		return false
	}
	for _, m := range n.cluster.Members {
		if s := n.statusOf(m.ID); s != nil && s.Fit && (len(s.Unmerged) > 0 || len(n.status.Unmerged) == 0) {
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
	if n.served { // the coordinator or a peer has reported the loss, after waiting for as long
		return Silence / 4
	}
	return Silence
}

// coordinatorHasEnded tells whether it is certain that the coordinator will not decide again: there is none, or it has restarted or handed over.
func (n *Node) coordinatorHasEnded() bool {
	t := n.status.Term
	if t.Node == n.self.ID {
		return t.Writer != n.self.Writer
	}
	p := n.peers[t.Node]
	return t == Term{} || p != nil && p.Term == t && (p.writer != t.Writer || p.Leaving || p.Failing && !p.Serving)
}

func (n *Node) startTakeover() {
	n.Accept(n.now, Term{n.status.Term.Number + 1, n.self.Writer, n.self.ID})
	n.takeover = &takeover{began: n.now, advancedAt: n.now, steps: map[ID]int{}, copied: map[ID]*Status{n.self.ID: &n.status}}
}

// continueTakeover starts to serve once this node has copied enough.
func (n *Node) continueTakeover() {
	t, s := n.takeover, &n.status
	copied := func(id ID) *Status { return t.copied[id] }
	fenced := func(id ID) bool { return copied(id) != nil && copied(id).Term == s.Term }
	waiting := slices.ContainsFunc(n.cluster.Members, func(m Member) bool { return n.mayHaveVoted(m) && n.reaches(m.ID) && copied(m.ID) == nil })
	switch elapsed := n.now.Sub(t.began); {
	case n.now.Sub(t.advancedAt) > giveUpAfter:
		n.takeover, n.unfitTill, s.Fit = nil, n.now.Add(2*Silence), false
		return
	case waiting && elapsed < patience, n.now.Before(n.unfitTill), !t.journaled && n.losesVoters():
		return
	case n.hasInformedMajority(copied, fenced):
	case n.hasAllState(copied, fenced):
		s.Voters = n.clusterVoters()
	default:
		return
	}
	if !s.exists() {
		s.Origins = []uint64{n.self.Writer}
	}
	s.Epoch = Epoch{Term: s.Term}
	for _, h := range s.Unmerged {
		s.Origins = s.Origins[:min(len(s.Origins), MaxOrigins-1)]
		s.History = s.join(h)
	}
	n.takeover, s.Serving, s.Unmerged = nil, true, nil
	n.sync(s.Epoch)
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
