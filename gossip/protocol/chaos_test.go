package protocol

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

// Links fail in one or both directions, and lose, delay and duplicate packets, while all nodes
// change items. Afterwards all nodes have the same items with nothing left to acknowledge, and no
// audit had to repair anything.
func TestNoFaultOfTheNetworkLosesAChange(t *testing.T) {
	seeds.Run(t, 15, func(t *testing.T, seed uint64) { chaos(t, seed, false) })
}

// Nodes also crash and start again without their items. If a node crashes after it has sent a
// change to one peer only, it may take an audit until all have it. Changes of nodes that did not
// crash are never lost.
func TestNoCrashLosesAChangeOfAnotherNode(t *testing.T) {
	seeds.Run(t, 15, func(t *testing.T, seed uint64) { chaos(t, seed, true) })
}

func TestSameCallsHaveTheSameResult(t *testing.T) {
	seeds.SkipSlow(t)
	if a, b := chaos(t, 3, true), chaos(t, 3, true); a != b {
		t.Error("the same nodes have sent other frames")
	}
}

// chaos runs a cluster through random faults, and returns the checksum of all frames that were sent.
func chaos(t *testing.T, seed uint64, crashes bool) uint32 {
	c, r := newCluster(t, seed), rand.New(rand.NewPCG(seed, 7))
	if crashes {
		c.setup = func(cfg *Config) { cfg.AuditEvery = 15 * time.Second }
	}
	c.grow(3 + int(seed)%4)
	count, changed := len(c.nodes), map[string][]uint32{} // changed: the keys that each node has changed since its last start
	for step := range uint32(300) {
		a, b := c.nodes[r.IntN(count)], c.nodes[r.IntN(count)]
		switch r.IntN(100) {
		case 0:
			c.cut(a, b)
		case 1:
			c.cuts[[2]string{a.name, b.name}] = true
		case 2:
			for _, o := range c.nodes {
				c.cut(a, o)
			}
		case 3, 4:
			clear(c.cuts)
		case 5:
			c.link = link{delay: time.Duration(r.IntN(100)) * time.Millisecond, jitter: 20 * time.Millisecond, loss: r.Float64() * 0.3, duplicate: 0.1}
		case 6:
			if crashes {
				c.crash(a)
				c.start(a.name)
				delete(changed, a.name)
			}
		}
		for i, n := range c.nodes {
			own := 1000 + step*10 + uint32(i)
			n.set(r.Uint32N(200), uint64(step+1))
			n.set(own, 1)
			changed[n.name] = append(changed[n.name], own)
		}
		c.run(50 * time.Millisecond)
	}
	clear(c.cuts)
	c.link = link{delay: time.Millisecond}
	c.agree(count)
	if crashes {
		c.equal(85 * time.Second)
	} else {
		c.equal(10 * time.Second)
	}
	known := c.nodes[0].all()
	for _, key := range slices.Concat(slices.Collect(maps.Values(changed))...) {
		if known[key] == 0 {
			c.fail("no node has item %d any more", key)
		}
	}
	c.until(8*time.Second, "everything is acknowledged", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *testNode) bool {
			return slices.ContainsFunc(n.View().Members, func(m Member) bool { return m.Lag != 0 })
		})
	})
	for _, n := range c.nodes {
		if n.repairs > 0 && !crashes {
			c.fail("an audit of %s repaired %d items, and no node has crashed", n.name, n.repairs)
		}
	}
	return c.sum
}
