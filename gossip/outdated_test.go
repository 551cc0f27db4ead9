package gossip_test

import (
	"bytes"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/testnet/seeds"
)

// startOld starts a node that accepts every peer, and that those of startNew take for too old.
func (c *cluster) startOld(i int) *node {
	cfg := c.config(i)
	cfg.Writer = cfg.Writer<<4 | 1
	return c.start(address(i), cfg)
}

func (c *cluster) startNew(i int) *node {
	cfg := c.config(i)
	cfg.Writer <<= 4
	return c.start(address(i), cfg, func(g *gossip.Gossip) { g.TakeForOld(gossip.MinVersion - 1) })
}

func (n *node) isOld() bool { return n.Config().Writer&1 == 1 }

func withCluster(t *testing.T, seed int64, f func(c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, seed)
		defer c.stopAll()
		f(c)
	})
}

func TestAStartingNodeWaitsForAnUpgrade(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		old := c.startOld(0)
		b := c.startNew(1)
		time.Sleep(time.Minute)
		const want = "a runs a release before 270fc67 (gossip version 13); upgrade it to 270fc67 first, or stop it"
		if v := b.View(); v.Phase != gossip.Joining || !v.AwaitsUpgrade || v.PhaseNote != want {
			c.t.Errorf("%v: %q", v.Phase, v.PhaseNote)
		}
		if members := old.View().Members; len(members) != 1 {
			c.t.Errorf("the old node lists %+v", members)
		}
		c.stop(old)
		c.startNew(0)
		c.whole(2)
	})
}

func TestARunningNodeKeepsAnOldOneOutOfItsRoster(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		a := c.startNew(0)
		time.Sleep(100 * time.Millisecond)
		old := c.startOld(1)
		time.Sleep(time.Minute)
		v := a.View()
		if len(v.Known) != 1 || v.AwaitsUpgrade || !slices.Equal(v.TooOld, []gossip.Outdated{{Node: "b", Version: 13}}) {
			c.t.Errorf("%+v", v)
		}
		if why := a.Searching(); why != "" {
			c.t.Errorf("the old node keeps a searching: %s", why)
		}
		c.stop(old)
		c.until(time.Minute, "a names no old node", func() bool { return len(a.View().TooOld) == 0 })
	})
}

// The seed has no join list, so it founds a cluster before the others find it.
func TestASeedWithoutItsDiskWaitsForAnUpgrade(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		seed, old := c.startOld(0), c.startOld(1)
		c.whole(2)
		c.stop(seed)
		seed = c.startNew(0)
		c.until(5*time.Second, "the seed waits", func() bool { return seed.View().AwaitsUpgrade })
		time.Sleep(time.Minute)
		if why := seed.Searching(); !strings.HasPrefix(why, "b runs a release before") {
			c.t.Errorf("the seed takes itself for the cluster: %q", why)
		}
		c.stop(old)
		time.Sleep(time.Minute)
		if v := seed.View(); !v.AwaitsUpgrade || !strings.HasPrefix(v.PhaseNote, "b has stopped") {
			c.t.Errorf("the seed does not wait while its cluster is stopped: %q", v.PhaseNote)
		}
		c.startNew(1)
		c.whole(2)
		c.until(5*time.Second, "the seed no longer waits", func() bool { return !seed.View().AwaitsUpgrade })
	})
}

func TestAMemberRestartsBesideAnOldNode(t *testing.T) {
	dir := t.TempDir()
	withCluster(t, 1, func(c *cluster) {
		c.change = withRosterIn(dir)
		c.startNew(0)
		b := c.startNew(1)
		c.whole(2)
		c.startOld(2)
		time.Sleep(10 * time.Second)
		c.stop(b)
		b = c.startNew(1)
		c.until(5*time.Second, "b is a member again", func() bool { return b.View().Phase == gossip.Synced })
		time.Sleep(10 * time.Second)
		if v := b.View(); len(v.Known) != 2 || len(v.TooOld) != 1 || v.AwaitsUpgrade {
			c.t.Errorf("%+v", v)
		}
	})
}

// Nodes start with either release, with or without their disks, and stop or crash. No change passes
// between the releases, and a new node that starts beside a running old one does not join, unless it
// has been a member with the new release. When all have the new release, they are one cluster.
func TestNothingPassesBetweenOldAndNewNodes(t *testing.T) {
	seeds.Run(t, 8, func(t *testing.T, seed uint64) {
		dir := t.TempDir()
		withCluster(t, int64(seed), func(c *cluster) {
			c.change = func(cfg *gossip.Config) {
				withRosterIn(dir)(cfg)
				cfg.Seeds = []string{address(0), address(1), address(2)}
			}
			h := &releaseHistory{cluster: c, random: rand.New(rand.NewPCG(seed, 0)), mustWait: map[*node]*node{}}
			for range 25 {
				h.step()
				h.check()
			}
			for i, n := range h.slots {
				if n != nil && n.isOld() {
					c.stop(n)
					h.slots[i] = nil
				}
			}
			for i, n := range h.slots {
				if n == nil {
					c.startNew(i)
				}
			}
			time.Sleep(time.Minute)
			c.whole(len(h.slots))
			c.equal(time.Minute)
		})
	})
}

type releaseHistory struct {
	*cluster
	random       *rand.Rand
	slots        [3]*node
	mustWait     map[*node]*node // for a new node, an old one that was running when it started
	wasNewMember [3]bool         // the slot's roster file was last written by a new node
	keys         uint32
}

// The values of items, by the release that has set them.
const setByNew, setByOld = 1, 2

func (n *node) ownValue() uint64 {
	if n.isOld() {
		return setByOld
	}
	return setByNew
}

func (h *releaseHistory) step() {
	i := h.random.IntN(len(h.slots))
	switch n := h.slots[i]; {
	case n == nil && h.random.IntN(2) == 0:
		h.slots[i] = h.startOld(i)
	case n == nil:
		old := slices.IndexFunc(h.nodes, (*node).isOld)
		h.slots[i] = h.startNew(i)
		if old >= 0 && !h.wasNewMember[i] {
			h.mustWait[h.slots[i]] = h.nodes[old]
		}
	default:
		hasSaved := n.View().Phase != gossip.Joining
		if h.random.IntN(2) == 0 {
			h.crash(n)
		} else {
			h.stop(n)
		}
		if hasSaved {
			h.wasNewMember[i] = !n.isOld()
		}
		if hasSaved && n.isOld() {
			h.dropVersion(n.rosterFile)
		}
		if h.random.IntN(3) == 0 {
			os.Remove(n.rosterFile)
			h.wasNewMember[i] = false
		}
		h.slots[i] = nil
	}
	for _, n := range h.nodes {
		h.keys++
		n.set(h.keys, n.ownValue())
	}
	time.Sleep(100*time.Millisecond + time.Duration(h.random.ExpFloat64()*float64(4*time.Second)))
}

// dropVersion makes a roster file look as an old release writes it.
func (h *releaseHistory) dropVersion(file string) {
	text, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, bytes.Replace(text, []byte(`"version"`), []byte(`"unknown"`), 1), 0o600)
	}
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *releaseHistory) check() {
	for _, n := range h.nodes {
		for key, value := range n.all() {
			if value != n.ownValue() {
				h.t.Fatalf("%s has the item %d of the other release", n.addr, key)
			}
		}
		if old := h.mustWait[n]; slices.Contains(h.nodes, old) && n.View().Phase != gossip.Joining {
			h.t.Fatalf("%s has joined beside %s", n.addr, old.addr)
		}
	}
}
