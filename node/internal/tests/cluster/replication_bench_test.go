package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
)

// BenchmarkReplication sends 20,000 takes per second to three nodes on loopback, cycling through
// 100,000 keys. One operation is one second of that load. lag-ms is the median age of the oldest
// change that a peer lacks, and B/change is the number of bytes that one change costs per peer,
// including all overhead.
//
//	go test -run - -bench Replication -benchtime 15x ./node/internal/tests/cluster
func BenchmarkReplication(b *testing.B) {
	var nodes []harness.Running
	for i := range 3 {
		c := fixture.Config(b)
		c.Node = fmt.Sprintf("edge-%d", i+1)
		c.Limits = []crdt.Definition{fixture.Definition(b, "per-user", 1_000_000, "10")}
		if i > 0 {
			c.Join, c.Voters = []string{nodes[0].GossipAddr}, 3
		}
		nodes = append(nodes, harness.StartNode(b, c))
	}
	nodetest.Eventually(b, "all members", func() bool {
		return !slices.ContainsFunc(nodes, func(n harness.Running) bool { return n.Stats().AliveMembers < len(nodes) })
	})
	lag := func() (worst time.Duration) {
		for _, n := range nodes {
			for _, m := range n.Node.Gossip().View().Members {
				worst = max(worst, m.Lag)
			}
		}
		return worst
	}
	sent := func() (sum uint64) {
		for _, n := range nodes {
			sum += n.Node.Gossip().Stats().BytesOut
		}
		return sum
	}
	offered, before, began := 0, sent(), time.Now()
	var lags []time.Duration
	for b.Loop() {
		for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
			for due := int(20_000 * time.Since(began).Seconds()); offered < due; offered++ {
				nodes[offered%3].Take("per-user", fmt.Sprintf("key-%012d", offered%100_000), 1)
			}
			lags = append(lags, lag())
		}
	}
	nodetest.Eventually(b, "all replicated", func() bool { return lag() == 0 })
	slices.Sort(lags)
	b.ReportMetric(lags[len(lags)/2].Seconds()*1e3, "lag-ms")
	b.ReportMetric(lags[len(lags)-1].Seconds()*1e3, "worst-lag-ms")
	b.ReportMetric(float64(sent()-before)/float64(2*offered), "B/change")
	b.ReportMetric(0, "ns/op")
}
