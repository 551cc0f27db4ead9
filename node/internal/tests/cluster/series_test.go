package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// Bucket keys are never metric labels: a node with 30,000 buckets exports the same series as one
// with ten, and so does its peer.
func TestBucketsAddNoSeries(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := harness.StartCluster(t, net, 2, func(*config.Config) {})
		servers := make([]*harness.Server, len(ms))
		for i, m := range ms {
			var err error
			if servers[i], err = harness.NewServer(m.Node); err != nil {
				t.Fatal(err)
			}
		}
		take := func(from, to int) (series []string) {
			for i := from; i < to; i++ {
				if w := fixture.Serve(servers[0], fmt.Sprint("POST /v1/take/hourly/key-", i), "localhost"); w.Code != 200 {
					t.Fatal(w.Code, w.Body)
				}
			}
			time.Sleep(10 * time.Second) // wait for gossip
			for i, s := range servers {
				if live := s.Node.Stats().Limits[0].Live; live != to {
					t.Errorf("%s holds %d buckets, not %d", ms[i].Config.Node, live, to)
				}
				var names strings.Builder
				for line := range strings.Lines(s.Page()) {
					names.WriteString(line[:strings.LastIndex(line, " ")] + "\n")
				}
				series = append(series, names.String())
			}
			return series
		}
		few := take(0, 10)
		for i, many := range take(10, 30_000) {
			if many != few[i] || strings.Count(few[i], "\n") < 100 {
				t.Errorf("node %d: the series with ten buckets\n%s\nand with many\n%s", i, few[i], many)
			}
		}
		harness.StopAll(ms...)
	})
}
