package page

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
)

// An idle node hears of a fault from its reconciler, before any snapshot has failed.
func TestSnapshotsGoToNoStoreThatIsFailing(t *testing.T) {
	for want, failing := range map[string][]string{
		"fall back to Redis":        {"primary"},
		"reach only the local disk": {"primary", "fallback"},
	} {
		n := new(nodeSight)
		n.Up = true
		n.Cluster.Store = api.StoreState{WritesTo: "primary", LastSnapshot: new(time.Now())}
		for _, role := range failing {
			n.Cluster.Stores = append(n.Cluster.Stores, api.StoreHealth{Role: role})
		}
		s := sight{nodes: []*nodeSight{n}}
		if effect := s.storageEffect(); len(effect) != 1 || !strings.Contains(effect[0].Text, "snapshots "+want+".") {
			t.Errorf("%v failing: %v, want that snapshots %s", failing, effect, want)
		}
	}
}
