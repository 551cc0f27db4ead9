package membership

import (
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// nonVoterLeases is how long a non-voter stays listed once it is unreachable. It is short, because
// one that was only cut off joins again.
const nonVoterLeases = 4

// forgetSilent forgets members that have been silent for gossip.forget_after, and non-voters
// sooner, all the while that this node had a majority. What it slept through does not count.
func (s *Service) forgetSilent(now time.Time, v *gossip.View) {
	passed := now.Sub(s.looked)
	if passed < min(time.Second, s.Settings.Lease/2) {
		return
	}
	s.looked = now
	a := s.Refill.State.Load()
	if passed > s.Settings.Lease {
		return
	}
	before := s.silent
	s.silent = make(map[uint64]time.Duration) // a member that left, or started anew, begins anew
	for i := range v.Members {
		m := &v.Members[i]
		if a.Linked.Has(i) {
			continue
		}
		s.silent[m.Writer] = before[m.Writer]
		if !a.Stopped(i) {
			continue
		}
		s.silent[m.Writer] += passed
		if m.NonVoter && s.silent[m.Writer] >= nonVoterLeases*s.Settings.Lease && s.Gossip.Forget(m.Node) == nil {
			s.Log.Info("removed an unreachable non-voting member", "member", m.Node)
		}
		if !m.NonVoter && !s.Settings.NoVote { // a non-voter ignores gossip.voters, so it would evict voters
			s.evictIfDue(m)
		}
	}
}

// followVotes logs replacements, and bounds the number of replaced members. before is the state of
// the previous tick.
func (s *Service) followVotes(v *gossip.View, before *refill.Authority) {
	a := s.Refill.State.Load()
	if a.Majority {
		s.inMajorityAt.Store(s.Wall().Unix())
	}
	votes, _ := a.Votes()
	if had, _ := before.Votes(); votes < had || a.Absent() > before.Absent() {
		for i := range v.Members {
			node := v.Members[i].Node
			hasLostVote := before.HasVote(node) && a.IsReplaced(node)
			if hasLostVote && !a.HasEnded(node) && node != v.Self { // a node that returns learns that it has lost its own
				s.Log.Warn("an unreachable member has lost its vote", "member", node)
			}
		}
	}
	if node := a.SurplusExcept(s.Strict.Needs); node != "" && s.Gossip.Evict(node) == nil {
		s.Log.Warn("too many replaced members are unreachable; removed the oldest one from the cluster", "member", node)
	}
}

// evictIfDue evicts a silent member after gossip.forget_after. With gossip.voters, it evicts only a
// member that has lost its vote, because the nodes do not agree on evictions, and evicting a voter
// could leave two majorities. Such a member goes at once if it has announced its stop, and the
// cluster has enough voters.
func (s *Service) evictIfDue(m *gossip.Member) {
	a := s.Refill.State.Load()
	wanted := s.Voters()
	silent := s.silent[m.Writer]
	votes, _ := a.Votes()
	isOverdue := s.Settings.ForgetAfter > 0 && silent >= s.Settings.ForgetAfter && !slices.Contains(s.Gossip.OtherKey(), m.Node)
	switch {
	case wanted > 0 && (a.HasVote(m.Node) || s.Strict.Needs(m.Node)):
		return
	case wanted > 0 && votes >= wanted && a.HasEnded(m.Node):
		s.Log.Info("removing a stopped member, because the cluster has enough voters without it", "member", m.Node)
	case isOverdue:
		s.Log.Warn("removing a member that has been unreachable for longer than gossip.forget_after", "member", m.Node, "silent", silent)
	default:
		return
	}
	if err := s.Gossip.Evict(m.Node); err != nil {
		s.Log.Info("member was not removed", "member", m.Node, "err", err) // another node was faster
	}
}

// Rejoin implements gossip.Config.Rejoin. It reports whether this node may return with its data
// after the cluster has evicted or expired it. It may not if it was absent for longer than the
// cluster remembers erasures, because its data could bring erased customers back.
func (s *Service) Rejoin(absentSince time.Time) bool {
	if !absentSince.IsZero() && s.Wall().Sub(absentSince) >= ledger.TombstoneTTL {
		s.Log.Error("this node was absent for longer than erasures are remembered, so it cannot rejoin with its data")
		return false
	}
	s.Strict.Rejoin()
	return true
}
