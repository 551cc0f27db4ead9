package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// Clusters in three regions get 300 requests per second, a third of them for one hot key. The test
// logs the figures of the performance page:
//
//	OPENCLAW_LONG=1 go test ./testnet/sim -v -run TestAccuracyDoesNotDependOnClusterSize
func TestAccuracyDoesNotDependOnClusterSize(t *testing.T) {
	long(t)
	sizes := []int{3}
	if seeds.Long() {
		sizes = []int{3, 10, 30, 100}
	}
	for _, nodes := range sizes {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			play(t, sim.Config{Seed: 1, Limits: []crdt.Definition{limit("l", 50, "50")}}, func(t *testing.T, c *sim.Cluster) {
				c.Net.Default(delay(20 * time.Millisecond))
				var regions []string
				for i := range nodes {
					regions = append(regions, three[i%3])
				}
				whole(t, c, regions...)
				kBPerNode := func(lasts time.Duration, load []*sim.Flow) float64 {
					before := bytesSent(c)
					c.Run(lasts, load)
					return float64(bytesSent(c)-before) / 1e3 / lasts.Seconds() / float64(nodes)
				}
				idle, from := kBPerNode(2*time.Second, nil), c.Now()
				busy := kBPerNode(20*time.Second, append(steady(100), &sim.Flow{ID: judge.ID{Limit: "l", Key: "user-"}, Keys: 10_000, PerSecond: 200}))
				t.Logf("each node sends %.1f kB/s when idle, and %.1f kB/s under load", idle, busy)
				within(t, c, key, from, 0.97, 1.03)
			})
		})
	}
}

func bytesSent(c *sim.Cluster) (sum uint64) {
	for _, m := range c.Machines {
		sum += m.Node.Stats().BytesSent
	}
	return sum
}
