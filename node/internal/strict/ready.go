package strict

import "slices"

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
