package sim_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

// The strict limit "offer" allows one take per user, ever. When all nodes take for the same user at
// once, exactly one must be allowed, both before and after the leader crashes. Decisions must
// resume within 2 s of the crash, and the first user must still be denied. The cluster has 7 nodes,
// or 100 with OPENCLAW_LONG=1.
func TestALargeStrictClusterFailsOver(t *testing.T) {
	nodes := 7
	if seeds.Long() {
		nodes = 100
	}
	playStrict(t, 1, nodes, strictYAML, func(c *strictCluster) {
		burst := func(key string, want int64) {
			var allowed, undecided atomic.Int64
			for _, m := range c.roles() {
				c.clients.Go(func() {
					if d := c.take(m.Node, "offer", key, 1); d.Allowed {
						allowed.Add(1)
					} else if d.Undecided {
						undecided.Add(1)
					}
				})
			}
			c.clients.Wait()
			if allowed.Load() != want || undecided.Load() != 0 {
				t.Errorf("%s: %d allowed and %d undecided, want %d and 0", key, allowed.Load(), undecided.Load(), want)
			}
		}
		burst("ann", 1)
		c.kill(c.roles()[0])
		crashed := c.Now()
		burst("bob", 1)
		t.Logf("%d nodes: decisions resumed after %v", nodes, c.Now()-crashed)
		if c.Now()-crashed > 2*time.Second {
			t.Error("that is more than 2 s")
		}
		burst("ann", 0)
	})
}
