package raftlog

import "testing"

func TestCandidatesWithTheSameTurnDriftApart(t *testing.T) {
	s, waits := &session{Replica: new(Replica)}, map[int]bool{}
	for range 100 {
		s.postponeCampaign()
		waits[s.election.wait] = true
	}
	if len(waits) < turnTicks {
		t.Errorf("a candidate waits for one of %v ticks after a split vote", waits)
	}
}
