package refill

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// Authority is which members this node reaches, and how fast its clocks may run by that. The sets hold indices into view.Members.
type Authority struct {
	view      *gossip.View
	Reach     Members // proved within the lease that they hear this node; itself included
	Linked    Members // with this node, or with one that it reaches, within the lease
	recent    Members // the part of Reach that proved it a moment ago, not only within the lease
	votes     Members // that count for a majority
	stopped   Members // have a share, and have been silent for so long that a side without a majority has stopped
	silent    Members // replaced or non-voters, and silent for as long
	replaced  Members // see replace.go
	demoted   Members // the part of replaced that keeps its share
	nonVoters Members // never get a vote, and count for nothing
	absent    Members // without a share, and not in Linked
	joining   Members // new, and not reached yet
	endorsed  Members // may have got a vote that this node does not know of
	voteless  Members // unreachable, and cannot have been granted a vote
	ended     Members // see Clock.NoteEnded
	returning bool    // a replaced member has just become reachable
	stance    stance  // for headers
	Reachable int
	Members   int
	Majority  bool
	complete  bool                   // no member that has or may have a vote is missing
	Speeds    [crdt.Policies]float64 // of the clocks, 0 to 1
}

// peer is what this node knows of a member.
type peer struct {
	writer    uint64    // another one after each start
	seenAt    time.Time // newest time at which it surely ran
	provenAt  time.Time // Member.ProvenAt, as of when it last knew no change of voters that this node lacks
	missedAt  time.Time // when it was last not reachable
	joinedAt  time.Time // zero: before this node
	startedAt time.Time // when this run appeared as a new member, or after a run that had announced its stop; otherwise zero
	vote      bool
	replaced  bool
	demoted   bool
	ended     bool   // see Clock.NoteEnded
	endorsed  bool   // see endorse
	voteless  bool   // see noteVoteless
	report    report // from its newest frame
	parts     Parts  // see partsOf
}

// authority works out which members this node reaches and whether they are a majority. It uses the frames that arrive here, and what reachable
// peers report: which members they hear, and which have a vote.
//
// A new member has a vote when all agree on the members. Otherwise one that joins the smaller side of a partition would make that
// a second majority. While a member is dead, votes change as described in replace.go.
func (r *Clock) authority(now time.Time, v *gossip.View) *Authority {
	a := &Authority{view: v}
	self := a.index(v.Self)
	if self < 0 || len(v.Members) > MaxMembers {
		return a // not a member yet
	}
	if a.Members = len(v.Members); r.roster != v.Roster || len(r.peers) != a.Members {
		r.setMembers(now, v)
	}
	r.learn(now, v)
	agree, running := 0, Members{} // running: recent on this node, or on a peer that is recent here
	for i := range v.Members {
		m := &v.Members[i]
		p := r.peers[m.Node]
		if !r.knowsMore(&p.report.stance) {
			p.provenAt = m.ProvenAt
		}
		silent := now.Sub(p.provenAt)
		if p.replaced {
			a.replaced.Add(i)
		}
		if p.demoted && !m.NonVoter {
			a.demoted.Add(i)
		}
		if m.NonVoter {
			a.nonVoters.Add(i)
		}
		if p.vote {
			a.votes.Add(i)
		}
		if p.ended {
			a.ended.Add(i)
		}
		if i != self && (silent >= r.Lease || p.ended) {
			if p.missedAt = now; !p.vote && now.Sub(p.joinedAt) < r.Lease {
				a.joining.Add(i)
			}
			continue
		}
		a.Reach.Add(i)
		a.returning = a.returning || p.replaced && !m.NonVoter && !r.isStable(now, p)
		recent := i == self || silent <= r.MaxExtrapolation+m.RTT
		if recent {
			a.recent.Add(i)
		}
		if i != self && p.report.roster != v.Roster {
			continue
		}
		if !p.replaced && !m.NonVoter {
			agree++
		}
		if !m.NonVoter { // one may return after so long that its voters are gone
			a.votes.union(&p.report.votes)
		}
		a.Linked.union(&p.report.reach)
		if recent {
			running.union(&p.report.recent)
		}
	}
	uncounted := a.uncounted()
	a.votes = a.votes.without(&uncounted)
	vacancy := a.demoted.without(&a.Reach) != Members{}                                       // a new member takes that share, which needs an agreement
	grants := a.votes.Has(self) && !vacancy || a.votes == Members{} && !a.nonVoters.Has(self) // new members must not give each other votes that no voter knows of
	if grants && agree == a.Members-uncounted.len() && r.progress.Accepted == 0 && r.allEndorse(a) {
		a.votes = a.Reach.without(&uncounted)
	}
	r.endorse(a)
	a.Reachable = a.Reach.len()
	a.Linked.union(&a.Reach)
	a.Linked, running = a.Linked.without(&a.ended), running.without(&a.ended)
	r.noteVoteless(a)
	shareless := a.shareless()
	a.absent = shareless.without(&a.Linked)
	a.stance = stance{Progress: r.progress, durable: r.durable == r.progress, replaced: a.replaced, demoted: a.demoted}
	if r.progress.Accepted != 0 {
		a.stance.out, a.stance.in = a.index(r.pending.Out)+1, a.index(r.pending.In)+1
	}
	running.union(&a.recent)
	r.setSpeeds(a, now, running)
	r.agree(now, a)
	return a
}

// uncounted returns the members that count for no majority.
func (a *Authority) uncounted() Members {
	both := a.replaced
	both.union(&a.nonVoters)
	return both
}

// shareless returns the members that count for no share either.
func (a *Authority) shareless() Members {
	uncounted := a.uncounted()
	return uncounted.without(&a.demoted)
}

// endorse notes which members may get a vote on another node without this one hearing of it: those that it lists while it reaches all voters.
func (r *Clock) endorse(a *Authority) {
	if !a.canReplace() {
		return
	}
	reachesVoters := a.votes == a.votes.and(&a.Reach)
	for i := range a.Members {
		p := r.peers[a.view.Members[i].Node]
		if p.endorsed = p.endorsed || reachesVoters; p.endorsed {
			a.endorsed.Add(i)
		}
	}
}

// noteVoteless finds the unreachable members that joined during an outage that still lasts. A grant needs this voter's endorsement, so they have
// no vote anywhere, and majorities are counted as if this node had not heard of them.
func (r *Clock) noteVoteless(a *Authority) {
	blocksGrants := a.HasVote(a.view.Self) && a.votes != a.votes.and(&a.Linked)
	for i := range a.Members {
		p := r.peers[a.view.Members[i].Node]
		if p.voteless = p.voteless && blocksGrants && !a.votes.Has(i); p.voteless && !a.Reach.Has(i) && a.canReplace() {
			a.voteless.Add(i)
		}
	}
}

// allEndorse reports whether all members have endorsed each other, or the cluster is too large for replacements.
func (r *Clock) allEndorse(a *Authority) bool {
	uncounted := a.uncounted()
	for i := range a.Members {
		node := a.view.Members[i].Node
		told := &r.peers[node].report
		if node != a.view.Self && !uncounted.Has(i) && (a.votes != a.votes.and(&told.reach) || told.stance.Epoch != r.progress.Epoch) {
			return !a.canReplace()
		}
	}
	return true
}

// setMembers starts to use a new list of members. Peers keep their state, and restarted ones only their vote, or that they are replaced.
func (r *Clock) setMembers(now time.Time, v *gossip.View) {
	before, first := r.peers, r.roster == 0
	r.roster, r.peers = v.Roster, make(map[string]*peer, len(v.Members))
	for i := range v.Members {
		m := &v.Members[i]
		p := before[m.Node]
		switch {
		case p == nil:
			if p = (&peer{writer: m.Writer, seenAt: now, missedAt: now, endorsed: first}); !first {
				self := before[v.Self]
				p.joinedAt, p.voteless = now, self != nil && self.vote && v.Rejoins == r.rejoins
				p.startedAt = now
			}
		case p.writer != m.Writer:
			p = &peer{writer: m.Writer, seenAt: now, missedAt: now, vote: p.vote, replaced: p.replaced, demoted: p.demoted, endorsed: p.endorsed, voteless: p.voteless}
			if before[m.Node].ended {
				p.startedAt = now
			}
		}
		p.vote = p.vote && v.Rejoins == r.rejoins // after an eviction, this node learns the voters like a new member
		r.peers[m.Node] = p
	}
	r.rejoins = v.Rejoins
	r.dropOtherSides()
}

// dropOtherSides is called when a member was started, removed or replaced: the silence may have been a crash and not a partition.
func (r *Clock) dropOtherSides() {
	r.target[crdt.Open] -= r.otherSides
	r.otherSides = 0
}

// setSpeeds sets the speeds of the clocks. A silent member may still refill for a while, so until then this side runs at its share. After one and
// a half leases, a side without a majority has surely stopped. Then the majority runs at full speed, and under open each side does.
func (r *Clock) setSpeeds(a *Authority, now time.Time, running Members) {
	present, doubtful := 0, false
	overdue := false // a doubtful member has had the time to respond
	for i := range a.Members {
		m := &a.view.Members[i]
		p := r.peers[m.Node]
		if m.ProvenAt.After(p.seenAt) {
			p.seenAt = m.ProvenAt
		}
		if lately := now.Add(-r.Lease); a.Linked.Has(i) && lately.After(p.seenAt) { // a peer says that it ran within a lease
			p.seenAt = lately
		}
		switch p.vote = a.votes.Has(i); {
		case running.Has(i):
			if p.vote || a.demoted.Has(i) {
				present++
			}
		case m.NonVoter: // it refills only together with voters
			if !a.Linked.Has(i) {
				a.silent.Add(i)
			}
		case !p.ended && now.Sub(p.seenAt) < r.Lease+r.Lease/2: // also one without a vote: a node that was cut off may hear it now, and refill for up to a lease
			doubtful = true
			overdue = overdue || !r.isStarting(now, p, m)
		case p.vote || p.demoted:
			a.stopped.Add(i)
		case p.replaced:
			a.silent.Add(i)
		}
	}
	votes, presentVoters := a.votes.len(), a.votes.and(&running)
	a.complete = present > 0 && present == votes+a.demoted.len() && !doubtful // a member that has just gone silent may have a vote that this node has not heard of
	current := a.electorate()
	share := float64(present) / float64(max(1, current.members.len()+a.demoted.len()))
	a.Speeds = [crdt.Policies]float64{crdt.Quorum: 1, crdt.Share: share, crdt.Open: 1}
	if overdue {
		a.Speeds[crdt.Quorum], a.Speeds[crdt.Open] = share, share
	}
	if a.joining != (Members{}) && a.canReplace() { // a replacement must not cost the majority in the moment before it is reached
		current.members = current.members.without(&a.joining)
	}
	current.members = current.members.without(&a.voteless)
	next := current.after(&a.stance) // a pending change may have been committed elsewhere
	memberMajority := current.hasMembers(a.Reach) && next.hasMembers(a.Reach)
	running.union(&a.Reach) // a member that is not recent any more still counts until the lease ends
	a.Majority = memberMajority && majority(a.votes, running) && majority(next.votes, running)
	switch {
	case a.Majority:
	case memberMajority && votes == 2 && next.votes == a.votes: // neither has a majority, and each refills its half
		a.Speeds[crdt.Quorum] = min(a.Speeds[crdt.Quorum], float64(presentVoters.len())/2)
	default:
		a.Speeds[crdt.Quorum] = 0
	}
}

// isStarting reports whether the first response of a member's run may still be on its way. Between distant regions, that takes longer than
// MaxExtrapolation, but the member's frames arrive meanwhile. So a partition slows the clocks as soon as it does for any other member.
func (r *Clock) isStarting(now time.Time, p *peer, m *gossip.Member) bool {
	age := now.Sub(p.startedAt)
	return age <= 2*r.MaxExtrapolation && min(age, now.Sub(m.HeardAt)) <= r.MaxExtrapolation
}

// electorate is the members that count, and those of them that have a vote.
type electorate struct{ members, votes, endorsed Members }

func (a *Authority) electorate() electorate {
	e := electorate{votes: a.votes, endorsed: a.endorsed}
	for i := range a.Members {
		e.members.Add(i)
	}
	uncounted := a.uncounted()
	e.members = e.members.without(&uncounted)
	return e
}

// after returns the electorate after the pending change, if there is one.
func (e electorate) after(s *stance) electorate {
	if s.out > 0 {
		var out Members
		out.Add(s.out - 1)
		e.members, e.votes = e.members.without(&out), e.votes.without(&out)
	}
	if s.in > 0 {
		e.members.Add(s.in - 1)
		e.votes.Add(s.in - 1)
	}
	return e
}

// hasMembers is what a side needs besides a majority of the voters. While voters are missing, their side may have given new members a vote
// already, so this side also needs a majority of all members. Members that joined later must not make up for those, so its voters must
// also outweigh the missing voters together with the missing members that this node has endorsed.
func (e electorate) hasMembers(side Members) bool {
	if e.votes == e.members || e.votes == e.votes.and(&side) {
		return true
	}
	worst := e.endorsed.and(&e.members)
	worst = worst.without(&side)
	worst.union(&e.votes)
	return majority(e.members, side) && (worst == e.votes || majority(worst, side))
}

// Spendable is how much of a quota this side may spend now: all of it, unless others may spend it behind a partition.
func (a *Authority) Spendable(p crdt.Policy, of crdt.Milli) crdt.Milli {
	return of - crdt.Milli(float64(of)*(1-a.Speeds[p]))
}

// Stopped tells whether a member refills no more: this side has a majority, and it has been silent for longer than a side without one refills.
func (a *Authority) Stopped(i int) bool { return a.Majority && (a.stopped.Has(i) || a.silent.Has(i)) }

// Reaches tells whether this node reaches a member. Unlike Reach, it is right for a view that is newer than the last tick.
func (a *Authority) Reaches(node string) bool {
	i := a.index(node)
	return i >= 0 && a.Reach.Has(i)
}

// HasLinkTo tells whether this node, or one that it reaches, reaches that member.
func (a *Authority) HasLinkTo(node string) bool {
	i := a.index(node)
	return i >= 0 && a.Linked.Has(i)
}

// HasEnded reports whether a member has announced its stop, and has not started again.
func (a *Authority) HasEnded(node string) bool {
	i := a.index(node)
	return i >= 0 && a.ended.Has(i)
}

// HasVote tells whether a member counts for a majority.
func (a *Authority) HasVote(node string) bool {
	i := a.index(node)
	return i >= 0 && a.votes.Has(i)
}

// Votes is how many members have a vote in the majority, and which of them are not reached.
func (a *Authority) Votes() (all int, missing []string) {
	for i := range a.Members {
		if a.votes.Has(i) && !a.Reach.Has(i) {
			missing = append(missing, a.view.Members[i].Node)
		}
	}
	return a.votes.len(), missing
}

// CanLeave tells whether this node may leave the cluster: the others have a majority without it, or nobody is missing. Otherwise it
// could not come back, as nobody could give it a vote. A non-voter may always leave.
func (a *Authority) CanLeave() bool {
	all, missing := a.Votes()
	self := a.index(a.view.Self)
	return self >= 0 && a.nonVoters.Has(self) || len(missing) == 0 || all-1 > 2*len(missing)
}

// LogValue says how fast the clocks run, and why.
func (a *Authority) LogValue() slog.Value {
	_, missing := a.Votes()
	speed := func(p crdt.Policy) slog.Attr { return slog.String(p.String(), fmt.Sprintf("%.2f", a.Speeds[p])) }
	return slog.GroupValue(slog.String("missing", strings.Join(missing[:min(20, len(missing))], " ")),
		speed(crdt.Quorum), speed(crdt.Share), speed(crdt.Open), slog.Int("reachable", a.Reachable), slog.Bool("majority", a.Majority))
}
