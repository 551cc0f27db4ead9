package membership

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

// adviseVoters warns once if strict limits run on several voters without gossip.voters.
func (s *Service) adviseVoters() {
	if s.hasAdvised {
		return
	}
	votes, _ := s.Refill.State.Load().Votes()
	isUnset := s.Voters() == 0 && !s.Settings.NoVote
	if isUnset && votes > 1 && s.Limiter.HasStrict() {
		s.hasAdvised = true
		s.Log.Warn("gossip.voters is not set, so each node that stops gives up its vote, and strict limits can come to depend on one disk; set it to the number of voting nodes in all regions")
	}
}
