package refill

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
)

// A member that stays silent is replaced: it remains listed, but counts for nothing until it
// returns. The voters agree on each such change by single-decree Paxos, whose messages are the
// state in the frame headers. DESIGN.md has the safety argument.
//
// A member that loses its vote without a successor is demoted. For majorities it counts as
// replaced. But it may only be cut off, so it keeps its share of the refill and is still expected
// to return.

const (
	stableLeases = 2   // multiples of gossip.lease for which a member must be reachable to get a vote, or silent to lose it
	demoteLeases = 5   // multiples of gossip.lease for which a voter must be silent to be demoted
	maxReplacing = 512 // the largest cluster that replaces members; in a larger one, the replaced set might not fit in a header
	minKept      = 16  // how many replaced members stay listed; a cluster with more voters keeps one for each voter
)

// Progress is a node's Paxos state in the agreement on replacements. A ballot has the round in its
// upper 32 bits, and identifies its proposer in the lower 32.
type Progress struct {
	Epoch    uint64 `json:"epoch,omitempty"`    // number of committed changes
	Promised uint64 `json:"promised,omitempty"` // highest ballot for the next change
	Accepted uint64 `json:"accepted,omitempty"` // highest ballot whose change is known; 0: none is pending
}

// After reports whether p is later than o.
func (p Progress) After(o Progress) bool {
	return cmp.Or(cmp.Compare(p.Epoch, o.Epoch), cmp.Compare(p.Accepted, o.Accepted), cmp.Compare(p.Promised, o.Promised)) > 0
}

// Change replaces the member Out, and gives the member In a vote. Either may be empty.
type Change struct {
	Out string `json:"out,omitempty"`
	In  string `json:"in,omitempty"`
}

// replacing is this node's state in the Paxos agreement on which members are replaced.
type replacing struct {
	progress Progress
	pending  Change    // the change that belongs to the ballot progress.Accepted
	durable  Progress  // the progress that is saved on disk
	proposed uint64    // the last ballot that this process started
	idleAt   time.Time // when the agreement was last idle or saw a new ballot; ballot timeouts count from here
}

// stance is a node's state in the Paxos agreement on replacing members, in the form that gossip
// frame headers carry.
type stance struct {
	Progress
	durable  bool // Progress is on disk
	out, in  int  // the pending change, as indices into the members plus one; 0 means no member
	replaced Members
	demoted  Members // a subset of replaced
}

// knowsMore reports whether a peer knows of a committed or pending change of the voters that this
// node does not.
func (r *Clock) knowsMore(s *stance) bool {
	return s.Epoch > r.progress.Epoch || s.Epoch == r.progress.Epoch && s.Accepted > r.progress.Accepted
}

// learn adopts the latest changes of the voters, and the latest Paxos ballots, from the peers that
// have the same list of members.
func (r *Clock) learn(now time.Time, v *gossip.View) {
	name := func(i int) string {
		if i < 1 || i > len(v.Members) {
			return ""
		}
		return v.Members[i-1].Node
	}
	for i := range v.Members {
		from := r.peers[v.Members[i].Node]
		s := &from.report.stance
		if from.report.roster != v.Roster || s.Epoch < r.progress.Epoch || s.Progress == (Progress{}) {
			continue
		}
		newer := s.Epoch > r.progress.Epoch
		if newer {
			r.progress, r.pending = Progress{Epoch: s.Epoch}, Change{}
		}
		if newer || !from.replaced { // until the next commit, peers disagree only if a replaced member has left and joined again
			for j := range v.Members {
				p := r.peers[v.Members[j].Node]
				p.replaced = s.replaced.Has(j) || p.replaced && !newer
				p.demoted = p.replaced && (s.demoted.Has(j) || p.demoted && !newer)
				p.vote = !p.replaced && (p.vote || newer && from.report.votes.Has(j))
			}
		}
		if s.Promised > r.progress.Promised {
			r.progress.Promised, r.idleAt = s.Promised, now
		}
		if s.Accepted > r.progress.Accepted {
			r.progress.Accepted, r.pending = s.Accepted, Change{Out: name(s.out), In: name(s.in)}
		}
	}
}

// agree takes the next step of the Paxos agreement on replacing members, if one is due. The step
// takes effect with the next tick.
func (r *Clock) agree(now time.Time, a *Authority) {
	at, wanted := &r.progress, r.wanted(now, a)
	switch {
	case !a.Majority || !a.HasVote(a.view.Self) || at.Accepted == 0 && wanted == Change{}:
		r.idleAt = now
	case at.Accepted != 0 && at.Accepted == at.Promised && r.isBacked(a):
		r.commit()
		r.idleAt = now
	case at.Accepted < at.Promised && at.Promised == r.proposed && r.isBacked(a):
		if at.Accepted == 0 { // otherwise keep the accepted change, as another node may have committed it
			r.pending = wanted
		}
		at.Accepted = at.Promised
	case now.Sub(r.idleAt) >= r.Lease*time.Duration(1+a.rank()):
		writer := r.peers[a.view.Self].writer
		r.proposed = (at.Promised>>32+1)<<32 | uint64(uint32(writer^writer>>32))
		at.Promised, r.idleAt = r.proposed, now
	}
}

// isBacked reports whether a majority has saved the same Paxos state (Progress) to disk as this node.
func (r *Clock) isBacked(a *Authority) bool {
	var backers Members
	for i := range a.Members {
		node := a.view.Members[i].Node
		told := &r.peers[node].report
		savedHere := node == a.view.Self && r.durable == r.progress
		savedByPeer := told.roster == r.roster && told.stance.durable && told.stance.Progress == r.progress
		if savedHere || savedByPeer {
			backers.Add(i)
		}
	}
	e := a.electorate()
	e.members = e.members.without(&a.voteless)
	return e.hasMembers(backers) && majority(e.votes, backers)
}

func (r *Clock) commit() {
	in := r.peers[r.pending.In]
	if p := r.peers[r.pending.Out]; p != nil {
		p.demoted = (p.vote || p.demoted) && (in == nil || in.demoted) // Out keeps its share of the refill, unless In has none and takes it over
		p.vote, p.replaced = false, true
	}
	if in != nil {
		in.vote = true
		in.replaced = false
		in.demoted = false
	}
	r.progress = Progress{Epoch: r.progress.Epoch + 1}
	r.pending = Change{}
	r.proposed = 0
}

// wanted returns the change that this node would propose. It reduces the number of voters only if
// there are spare ones: see hasSpareVoter.
func (r *Clock) wanted(now time.Time, a *Authority) Change {
	if !a.canReplace() {
		return Change{}
	}
	var voter, overdue, demoted, newcomer, candidate, added string
	for i := range a.Members {
		node := a.view.Members[i].Node
		p := r.peers[node]
		dead := !a.Linked.Has(i) && (!p.replaced || p.demoted) && now.Sub(p.seenAt) >= stableLeases*r.Lease
		switch {
		case a.nonVoters.Has(i):
		case dead && p.vote:
			voter = cmp.Or(voter, node)
			if now.Sub(p.seenAt) >= demoteLeases*r.Lease {
				overdue = cmp.Or(overdue, node)
			}
		case dead && p.demoted:
			demoted = cmp.Or(demoted, node)
		case dead:
			newcomer = cmp.Or(newcomer, node)
		case !p.vote && a.recent.Has(i) && r.isStable(now, p):
			candidate = cmp.Or(candidate, node)
			// A new member normally gets its vote once all members know it, but a broken link can
			// prevent that. So propose a vote for it if all voters are reachable. A replaced member
			// that has returned is always proposed.
			if p.replaced || a.votes == a.votes.and(&a.Linked) {
				added = cmp.Or(added, node)
			}
		}
	}
	if out := cmp.Or(voter, demoted); out != "" && candidate != "" {
		return Change{Out: out, In: candidate}
	}
	if overdue != "" && r.hasSpareVoter(a) {
		return Change{Out: overdue}
	}
	return Change{Out: newcomer, In: added}
}

// hasSpareVoter reports whether the cluster has more voters than it is meant to have, or an even
// number of at least four, which tolerates no more failures than the odd number below it. The
// highest setting of the reachable members counts, so that a typo on one node cannot shrink the
// cluster.
func (r *Clock) hasSpareVoter(a *Authority) bool {
	votes, wanted := a.votes.len(), int(r.Voters.Load())
	for i := range a.Members {
		if wanted > 0 && a.Reach.Has(i) {
			wanted = max(wanted, r.peers[a.view.Members[i].Node].report.voters)
		}
	}
	return wanted > 0 && votes > wanted || votes >= 4 && votes%2 == 0
}

func (r *Clock) isStable(now time.Time, p *peer) bool {
	return now.Sub(p.missedAt) >= stableLeases*r.Lease
}

// canReplace reports whether the cluster is small enough for members to be replaced.
func (a *Authority) canReplace() bool { return a.Members <= maxReplacing }

// CanGrantVotes reports whether a member without a vote can expect the voters to agree on giving it
// one. Otherwise it gets a vote only when no member is missing.
func (a *Authority) CanGrantVotes() bool { return a.Majority && a.canReplace() }

// rank returns the number of reachable voters that sort before this node. Those get the first
// chance to propose.
func (a *Authority) rank() (n int) {
	for i := range a.index(a.view.Self) {
		if a.votes.Has(i) && a.Reach.Has(i) {
			n++
		}
	}
	return n
}

// Unsaved reports whether the Paxos agreement on replacing members is waiting for this node to
// write the result of Save to disk and call MarkSaved.
func (r *Clock) Unsaved() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.durable != r.progress
}

// MarkSaved records that k survives a power failure, or that this node has no disk.
func (r *Clock) MarkSaved(k Saved) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.durable = k.Progress
}

// IsReplaced reports whether a member has been replaced or demoted, and has not got its vote back.
func (a *Authority) IsReplaced(node string) bool {
	i := a.index(node)
	return i >= 0 && a.replaced.Has(i)
}

// IsDemoted reports whether a member has lost its vote without a successor.
func (a *Authority) IsDemoted(node string) bool {
	i := a.index(node)
	return i >= 0 && a.demoted.Has(i)
}

// Absent is the number of unreachable members that are replaced or non-voters. Nothing waits for them.
func (a *Authority) Absent() int { return a.absent.len() }

// Expected returns the members of v, except for unreachable ones that are replaced or non-voters.
// The caller must not change the result.
func (a *Authority) Expected(v *gossip.View) []gossip.Member {
	if a.Absent() == 0 {
		return v.Members
	}
	expected := make([]gossip.Member, 0, len(v.Members))
	for i := range v.Members {
		j := i
		if v.Roster != a.view.Roster {
			j = a.index(v.Members[i].Node)
		}
		if j < 0 || !a.absent.Has(j) {
			expected = append(expected, v.Members[i])
		}
	}
	return expected
}

// ReachesAll reports whether this node reaches all expected members, and none of them has just
// returned with takes that the others lack.
func (a *Authority) ReachesAll(v *gossip.View) bool {
	return a.Reachable+a.Absent() >= len(v.Members) && !a.returning
}

// Surplus returns a member to remove if too many replaced members are listed, or else "". It picks
// the replaced, absent member that started first.
func (a *Authority) Surplus() string { return a.SurplusExcept(func(string) bool { return false }) }

// SurplusExcept is like Surplus, but skips the members for which the callback returns true.
func (a *Authority) SurplusExcept(needed func(node string) bool) string {
	replaced := a.absent.without(&a.nonVoters)
	if !a.Majority || replaced.len() <= max(minKept, a.votes.len()) {
		return ""
	}
	var absent []gossip.Member
	for i, m := range a.view.Members {
		if replaced.Has(i) && !needed(m.Node) {
			absent = append(absent, m)
		}
	}
	if len(absent) == 0 {
		return ""
	}
	return slices.MinFunc(absent, func(x, y gossip.Member) int { return cmp.Compare(x.Counter, y.Counter) }).Node
}
