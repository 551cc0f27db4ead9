package cluster_test

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestRenamingTheVotingLimitWarnsAboutOtherNodes(t *testing.T) {
	const before = ordinaryYAML + "ratings: {limit: offer}"
	renamed := strings.ReplaceAll(before, "offer", "votes")
	added := strings.Replace(renamed, "[", "[{name: offer, key: user, capacity: 1, window: lifetime}, ", 1)
	for _, c := range []struct {
		nodes int
		after string
		warns bool
	}{{2, renamed, true}, {1, renamed, false}, {2, added, false}} {
		harness.Story(t, c.nodes, before, func(_ *memnet.Network, nodes []*harness.Operator) {
			reloadWarnings(nodes[0].Machine, 2, before)
			if got := reloadWarnings(nodes[0].Machine, 3, c.after); strings.Contains(got, "still names offer") != c.warns {
				t.Errorf("%+v: the warnings are %q", c, got)
			}
		})
	}
}
