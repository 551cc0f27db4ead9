package gossip_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
)

func withKey(b byte) func(*gossip.Config) {
	return func(cfg *gossip.Config) { cfg.Keys = [][]byte{bytes.Repeat([]byte{b}, 32)} }
}

// causes returns the causes of a node's obstacles, each once.
func causes(n *node) (all []string) {
	for _, o := range n.Obstacles() {
		all = append(all, o.Cause)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func TestBothSidesKnowWhyANodeCannotJoin(t *testing.T) {
	const first, added = "203.0.113.1:7946", "203.0.113.2:7946"
	for name, s := range map[string]struct {
		mistake     func(*cluster, *gossip.Config)
		own, others string
		isUnlisted  bool // the added node is not in the join list of the first
	}{
		"another key":           {mistake: func(_ *cluster, cfg *gossip.Config) { withKey(2)(cfg) }, own: "other_key", others: "other_key"},
		"another key, unlisted": {mistake: func(_ *cluster, cfg *gossip.Config) { withKey(2)(cfg) }, own: "other_key", others: "other_key", isUnlisted: true},
		"no key":                {mistake: func(_ *cluster, cfg *gossip.Config) { cfg.Keys = nil }, own: "other_key", others: "other_key"},
		"another cluster":       {mistake: func(_ *cluster, cfg *gossip.Config) { cfg.Cluster = "other" }, own: "other_cluster", others: "other_cluster"},
		"no UDP in":             {mistake: func(c *cluster, _ *gossip.Config) { c.net.CutUDP(first, added) }, own: "no_udp", others: "no_udp"},
		"no UDP out, unlisted":  {mistake: func(c *cluster, _ *gossip.Config) { c.net.CutUDP(added, first) }, own: "no_udp", others: "no_udp", isUnlisted: true},
		"no TCP": {mistake: func(c *cluster, _ *gossip.Config) {
			c.net.CutTCP(first, added)
			c.net.CutTCP(added, first)
		}, own: "no_tcp", others: "no_tcp"},
		"a private address": {mistake: func(_ *cluster, cfg *gossip.Config) { cfg.Advertise = address(1) }, own: "own_address", others: "peer_address"},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 1, 0, func(t *testing.T, c *cluster, _ []*node) {
				a := c.start(first, c.config(0))
				c.whole(1)
				if !s.isUnlisted {
					a.SetSeeds([]string{first, added})
				}
				cfg := c.config(1)
				cfg.Seeds = []string{first}
				s.mistake(c, &cfg)
				b := c.start(added, cfg)
				time.Sleep(45 * time.Second)
				for range 60 {
					time.Sleep(time.Second)
					if !slices.Equal(causes(b), []string{s.own}) || !slices.Equal(causes(a), []string{s.others}) {
						t.Fatalf("the added node has %+v, and the first %+v", b.Obstacles(), a.Obstacles())
					}
				}

				c.crash(b)
				c.net.HealAll()
				cfg = c.config(1)
				cfg.Seeds = []string{first}
				c.start(added, cfg)
				c.until(20*time.Second, "the repair ends the obstacle", func() bool { return len(a.View().Members) == 2 && len(a.Obstacles()) == 0 })
			}, withKey(1))
		})
	}
}

func TestACorrectedKeyEndsTheObstacleOnceTheNodesReachEachOther(t *testing.T) {
	const first, added = "203.0.113.1:7946", "203.0.113.2:7946"
	for name, neighbor := range map[string]string{"on its own machine": "203.0.113.3:7946", "beside a member": "203.0.113.2:7947"} {
		t.Run(name, func(t *testing.T) {
			story(t, 1, 0, func(t *testing.T, c *cluster, _ []*node) {
				a := c.start(first, c.config(0))
				c.whole(1)
				cfg := c.config(1)
				cfg.Seeds = []string{first}
				c.start(neighbor, cfg)
				c.whole(2)
				cfg = c.config(2)
				cfg.Seeds = []string{first}
				right := cfg.Keys
				withKey(2)(&cfg)
				b := c.start(added, cfg)
				for range 30 {
					time.Sleep(100 * time.Millisecond)
					if !slices.Equal(causes(a), []string{"other_key"}) {
						t.Fatalf("with the wrong key, the first node has %+v", a.Obstacles())
					}
				}

				if err := b.SetKeys(right); err != nil {
					t.Fatal(err)
				}
				reaches := func(n *node, addr string) bool {
					return slices.ContainsFunc(n.View().Members, func(m gossip.Member) bool { return m.Addr == addr && !m.ProvenAt.IsZero() })
				}
				c.until(20*time.Second, "the nodes reach each other", func() bool { return reaches(a, added) && reaches(b, first) })
				if left := slices.Concat(a.Obstacles(), b.Obstacles()); len(left) > 0 {
					t.Errorf("these obstacles remain: %+v", left)
				}
			}, withKey(1))
		})
	}
}

func TestANodeThatIsDownIsNoObstacle(t *testing.T) {
	story(t, 1, 3, func(t *testing.T, c *cluster, ns []*node) {
		ns[0].SetSeeds([]string{address(1), address(2), address(3)})
		c.crash(ns[2])
		want := []gossip.Obstacle{{Cause: "silent", Addr: address(3), Name: address(3)}}
		for range 90 {
			time.Sleep(time.Second)
			if got := ns[0].Obstacles(); !slices.Equal(got, want) {
				t.Fatalf("got %+v, want only the spare address", got)
			}
		}
	})
}
