package membership

import (
	"testing"

	"github.com/openclaw/edge/gossip"
)

func TestOnlyARunningOlderMemberPreventsEvictions(t *testing.T) {
	members := []gossip.Member{{Node: "new", Version: gossip.Version}, {Node: "old", Version: 4}}
	for _, oldRuns := range []bool{false, true} {
		if allEvict(members, func(m gossip.Member) bool { return m.Node == "new" || oldRuns }) == oldRuns {
			t.Errorf("wrong result when the older member runs: %v", oldRuns)
		}
	}
}
