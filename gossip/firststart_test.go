package gossip_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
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

// startVoters starts three new nodes that list each other, and expect three voters.
func (c *cluster) startVoters() {
	for i := range 3 {
		cfg := c.config(i)
		cfg.Seeds = []string{address(0), address(1), address(2)}
		cfg.Voters = func() int { return 3 }
		c.start(address(i), cfg)
	}
}

// hasOneFounder waits until all nodes are in sync, and checks that they did not get there by
// merging clusters.
func (c *cluster) hasOneFounder() {
	c.t.Helper()
	c.whole(len(c.nodes))
	var founders []string
	for _, n := range c.nodes {
		if n.View().Founded {
			founders = append(founders, n.addr)
		}
	}
	if len(founders) != 1 {
		c.t.Errorf("clusters were started by %v", founders)
	}
}

func TestNodesStartNoClusterUntilUDPWorks(t *testing.T) {
	for name, isBlocked := range map[string]func(from, to int) bool{
		"both directions": func(_, _ int) bool { return true },
		"upwards":         func(from, to int) bool { return from < to },
		"downwards":       func(from, to int) bool { return from > to },
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 1, 0, func(t *testing.T, c *cluster, _ []*node) {
				for from := range 3 {
					for to := range 3 {
						if isBlocked(from, to) {
							c.net.CutUDP(address(from), address(to))
						}
					}
				}
				c.startVoters()
				c.waits(c.nodes[0], "UDP is blocked between this node at 10.0.0.1:7946 and b at 10.0.0.2:7946, c at 10.0.0.3:7946,")
				for _, n := range c.nodes[1:] {
					c.waits(n, "UDP is blocked between this node at "+n.addr)
				}
				c.net.HealAll()
				c.hasOneFounder()
			})
		})
	}
}

func TestTwoOfThreeNodesStartTheClusterIfTheThirdGetsNoUDP(t *testing.T) {
	for blocked := range 3 {
		t.Run(fmt.Sprint(blocked), func(t *testing.T) {
			story(t, 1, 0, func(t *testing.T, c *cluster, _ []*node) {
				one, other := (blocked+1)%3, (blocked+2)%3
				c.net.CutUDP(address(one), address(blocked))
				c.net.CutUDP(address(other), address(blocked))
				c.startVoters()
				c.until(time.Minute, "the other two are in sync", func() bool {
					return c.nodes[one].View().Phase == gossip.Synced && c.nodes[other].View().Phase == gossip.Synced
				})
				if c.nodes[blocked].View().Founded {
					t.Error("the node without UDP has started a cluster")
				}
				c.net.HealAll()
				c.hasOneFounder()
			})
		})
	}
}

// The first two nodes each have a majority with the third.
func TestOneLinkWithoutUDPStartsOneCluster(t *testing.T) {
	story(t, 1, 0, func(_ *testing.T, c *cluster, _ []*node) {
		c.net.CutUDP(address(0), address(1))
		c.startVoters()
		time.Sleep(time.Minute)
		c.net.HealAll()
		c.hasOneFounder()
	})
}
