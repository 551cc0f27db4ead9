package cluster_test

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestEveryNodeReportsAMemberWithMuchLessMemory(t *testing.T) {
	for want, sizes := range map[string][]int64{"memory_differs": {128 << 20, 0, 0}, "": {120 << 20, 128 << 20, 128 << 20}} {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			machines := harness.StartCluster(t, net, len(sizes), func(c *config.Config) { c.MaxMemory, sizes = sizes[0], sizes[1:] })
			defer harness.StopAll(machines...)
			time.Sleep(10 * time.Second)
			for _, m := range machines {
				wantFindings(harness.NewOperator(m), want, 1)
			}
		})
	}
}
