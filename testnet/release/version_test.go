package release_test

import (
	"slices"
	"testing"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
)

// A higher MinVersion would turn the last release away, and a lower one would admit releases that
// nothing tests. Version must be higher still, so that nodes can tell the last release apart.
func TestMinVersionIsWhatTheLastReleaseAnnounces(t *testing.T) {
	old := process.Start(t, process.Options{Node: "old", Binary: released.Binary(t, released.Last)})
	var cluster api.Cluster
	if !old.Get("/v1/cluster", &cluster) || len(cluster.Members) != 1 {
		t.Fatalf("the members are %+v", cluster.Members)
	}
	announced := cluster.Members[0].Version
	if announced != gossip.MinVersion || announced >= gossip.Version {
		t.Fatalf("%s announces %d, but MinVersion is %d and Version is %d", released.Last, announced, gossip.MinVersion, gossip.Version)
	}

	n := process.Start(t, process.Options{Node: "new", Join: []string{old.Gossip}})
	n.Eventually(patience, "reports the older node", func() bool {
		var status struct{ Findings []struct{ ID string } }
		return n.Get("/v1/status", &status) && slices.Contains(status.Findings, struct{ ID string }{"older_release"})
	})
}
