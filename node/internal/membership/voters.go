package membership

import (
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// A node cannot tell a restart from a scale-down, nor a first start from a partition. The setting
// gossip.voters tells it how large the cluster is meant to be. See "A cluster of a known size" in
// refill/DESIGN.md.

// Voters returns gossip.voters, or 0 if it is not set or does not apply to this node.
func (s *Service) Voters() int { return int(s.Refill.Voters.Load()) }

// SetVoters applies gossip.voters.
func (s *Service) SetVoters(count int) {
	if !s.Settings.NoVote && !s.Isolated {
		s.Refill.Voters.Store(int64(count))
	}
}

// reachesOlder reports whether a reachable voter runs a release without gossip.voters. Dead members
// are never upgraded, so they do not count. Neither does a member that is still joining, which
// would make a needed voter leave.
func (s *Service) reachesOlder() bool {
	a := s.Refill.State.Load()
	reachableVoters := func(m gossip.Member) bool { return !m.NonVoter && a.Reaches(m.Node) }
	return !peerapi.AllSupport(s.Gossip.View().Members, peerapi.VotersSince, peerapi.Among(reachableVoters, peerapi.AssumeNewer(s.Gossip.VersionKnown)))
}

// votersAdvice is the state of adviseVoters.
type votersAdvice struct {
	// delay is how long the advice must apply before it is logged. It is a minute after a restart,
	// which may be part of an upgrade: the setting cannot be added before that has ended.
	delay time.Duration
	since time.Time // when the advice last did not apply
	given bool
}

// adviseVoters warns once if strict limits run on several voters without gossip.voters.
func (s *Service) adviseVoters(now time.Time) {
	advice := &s.votersAdvice
	if advice.given {
		return
	}
	votes, _ := s.Refill.State.Load().Votes()
	isUnset := s.Voters() == 0 && !s.Settings.NoVote
	applies := isUnset && votes > 1 && s.Limiter.HasStrict() && !s.reachesOlder()
	if !applies || advice.since.IsZero() {
		advice.since = now
	}
	if applies && now.Sub(advice.since) >= advice.delay {
		advice.given = true
		s.Log.Warn("gossip.voters is not set, so each node that stops gives up its vote, and strict limits can come to depend on one disk; set it to the number of voting nodes in all regions")
	}
}
