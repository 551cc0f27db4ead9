package strict

import (
	"slices"

	"github.com/openclaw/edge/node/internal/strict/election"
)

// Counts tells whether this node counts toward a majority: it is one of the coordinator's voters, and has copied its state since it started.
// If a node were ready before that, a rollout could stop the next one and leave no majority.
func (s *Service) Counts() bool {
	own := s.status()
	return own.Informed() && slices.Contains(own.Voters, s.self.ID)
}

// CanGetVote tells whether this node is a working coordinator or reaches one directly, which it needs to count.
func (s *Service) CanGetVote() bool {
	own := s.status()
	return own.Working || own.Relays
}

// Needs tells whether a member may hold decisions that no other one has. Only an operator may remove such a member.
func (s *Service) Needs(node string) bool {
	if !s.Limiter.HasStrict() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.election.Needs(idOf(node))
}

// Rejoin tells the service that the cluster had removed this node. It counts toward no majority until it has copied from a coordinator.
func (s *Service) Rejoin() {
	s.update(func(e *election.Node) {
		e.Rejoin()
		s.dropMark()
	})
}
