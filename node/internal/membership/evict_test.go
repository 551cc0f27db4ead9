package membership

import (
	"testing"

	"github.com/openclaw/edge/gossip"
)

func TestOnlyARunningOlderMemberPreventsEvictions(t *testing.T) {
	members := []gossip.Member{{Node: "new", Version: gossip.Version}, {Node: "old", Version: 4}}
	for _, oldRuns := range []bool{false, true} {
		if allEvict(members, func(gossip.Member) bool { return true }, func(node string) bool { return node == "new" || oldRuns }) == oldRuns {
			t.Errorf("wrong result when the older member runs: %v", oldRuns)
		}
	}
}

func TestAMemberOfUnknownVersionDoesNotPreventEvictions(t *testing.T) {
	members := []gossip.Member{{Node: "joining"}, {Node: "restarting", Version: 4}}
	if !allEvict(members, func(gossip.Member) bool { return false }, func(string) bool { return true }) {
		t.Error("an unreachable member would be removed for good")
	}
}
