package gossip_test

import (
	"testing"
)

// Each node is reached at its join address, but all advertise that of Docker's bridge.
func TestNodesThatShareAnAddressStartNoCluster(t *testing.T) {
	story(t, 1, 0, func(t *testing.T, c *cluster, _ []*node) {
		for i := range 3 {
			cfg := c.config(i)
			cfg.Seeds = []string{address(0), address(1), address(2)}
			cfg.Advertise = "172.17.0.1:7946"
			cfg.Voters = func() int { return 3 }
			c.start(address(i), cfg)
		}
		for _, n := range c.nodes {
			c.waits(n, "172.17.0.1:7946, so they cannot reach each other; set --advertise")
		}
	})
}
