package speed_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

// BenchmarkIdle compares the CPU time of idle clusters with that of another build, such as the last
// release, whose path is in OPENCLAW_BASELINE. The clusters run alternately, because an idle
// process gets cheaper when others keep the machine awake.
func BenchmarkIdle(b *testing.B) {
	baseline := os.Getenv("OPENCLAW_BASELINE")
	if baseline == "" {
		b.Skip("needs the path of another openclaw-edge in OPENCLAW_BASELINE")
	}
	for _, c := range []idleCluster{{12, true}, {12, false}, {3, false}} {
		b.Run(fmt.Sprintf("nodes=%d,strict=%v", c.nodes, c.strict), func(b *testing.B) {
			var ours, theirs []float64
			byTurns(b, 3, func() float64 {
				ours = append(ours, c.cpu(b, process.Binary(b)))
				return ours[len(ours)-1]
			}, func() float64 {
				theirs = append(theirs, c.cpu(b, baseline))
				return theirs[len(theirs)-1]
			})
			b.ReportMetric(median(ours), "ours-%core/node")
			b.ReportMetric(median(theirs), "theirs-%core/node")
		})
	}
}

// idleCluster is nodes in one region, with one limit and default settings.
type idleCluster struct {
	nodes  int
	strict bool
}

// cpu starts the cluster, and returns the percentage of a core that each node uses once it has settled.
func (c idleCluster) cpu(b *testing.B, binary string) float64 {
	config := fmt.Sprintf("limits: [{name: api, capacity: 100, refill_rate: 10, strict: %v}]", c.strict)
	var all server
	var first *process.Node
	for i := range c.nodes {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Config: config, Binary: binary, Hasty: i > 0}
		if i > 0 {
			o.Join = []string{first.Gossip}
		}
		n := process.Start(b, o)
		defer n.Kill()
		all.pids = append(all.pids, n.PID())
		if i == 0 {
			first = n
		}
	}
	first.Eventually(time.Minute, "counts all voters", func() bool { return !c.strict || first.Metric("openclaw_strict_voters") == float64(c.nodes) })
	time.Sleep(4 * time.Second) // more than a lease
	began, before := time.Now(), all.cpu(b)
	time.Sleep(3 * time.Second)
	return 100 * (all.cpu(b) - before) / float64(time.Since(began)) / float64(c.nodes)
}
