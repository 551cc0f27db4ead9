package queues

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestALoadingMemberHoldsUpNoQueue(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := harness.StartCluster(t, net, 3, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, "limits: [{name: api, capacity: 5, refill_rate: 1}]")
		})
		defer harness.StopAll(ms...)
		harness.StopAll(ms[2])
		disk := fixture.NewSharedStore(t)
		disk.Hung = make(chan struct{})
		defer close(disk.Hung)
		ms[2].Config.Stores = &config.Stores{Primary: disk}
		ms[2].Launch()
		time.Sleep(3 * time.Second)
		for key := range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			res, err := ms[0].Wait(ctx, node.Request{Limit: "api", Key: strconv.Itoa(key)}, api.Queue{})
			cancel()
			if err != nil || !res.Allowed {
				t.Errorf("key %d was not served: %q, %v", key, res.Queue, err)
			}
		}
	})
}
