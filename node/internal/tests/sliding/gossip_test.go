package sliding

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// A cell covers about 2 s. No take leaves the window during a story, and no audit runs.
const busyWindow = "version: 1\nlimits: [{name: busy, key: org, capacity: 100000, window: 64s, sliding: true}]\nkeys: {org: {header: X-Org}}"

// busyCluster is three nodes in three regions, and a ledger of their takes.
type busyCluster struct {
	t     *testing.T
	net   *memnet.Network
	ms    []*harness.Machine
	rng   *rand.Rand
	taken [40]crdt.Milli // by key
}

func withBusyCluster(t *testing.T, set func(*config.Config), story func(c *busyCluster)) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		net.Default(memnet.Link{Delay: 20 * time.Millisecond})
		c := &busyCluster{t: t, net: net, rng: rand.New(rand.NewPCG(1, 2))}
		c.ms = harness.StartCluster(t, net, 3, func(cfg *config.Config) {
			*cfg = fixture.WithFile(t, *cfg, busyWindow)
			cfg.Region = cfg.Node
			set(cfg)
		})
		defer func() { harness.StopAll(c.ms...) }()
		time.Sleep(5 * time.Second)
		story(c)
	})
}

func busyKey(i int) string { return fmt.Sprintf("customer-%07d", i) }

// load takes 40 times a second, from random keys on random ones of the given nodes. It returns the
// number of takes.
func (c *busyCluster) load(lasts time.Duration, on ...*harness.Machine) (takes int) {
	const gap = 25 * time.Millisecond
	for range lasts / gap {
		key := c.rng.IntN(len(c.taken))
		on[c.rng.IntN(len(on))].MustTake("busy", busyKey(key), 1)
		c.taken[key] += crdt.Token
		takes++
		time.Sleep(gap)
	}
	return takes
}

// expectConverged checks that all nodes have the same cells, with all takes, and that no audit has
// repaired them.
func (c *busyCluster) expectConverged() {
	c.t.Helper()
	time.Sleep(6 * time.Second)
	for key, want := range c.taken {
		hashes := map[uint64]bool{}
		for _, m := range c.ms {
			b := m.Limiter.Store().Open(m.Find("busy"), busyKey(key), store.Find)
			var got crdt.Milli
			if b.Bucket != nil {
				got, hashes[b.CellsHash()] = b.InWindow(), true
			}
			b.Close()
			if got != want || m.Stats().Repairs > 0 {
				c.t.Errorf("%s has %v of %v tokens of %s, after %d repairs", m.Config.Node, got.Tokens(), want.Tokens(), busyKey(key), m.Stats().Repairs)
				return
			}
		}
		if len(hashes) != 1 {
			c.t.Errorf("the nodes have different cells of %s", busyKey(key))
			return
		}
	}
}

func TestRecentCellsConverge(t *testing.T) {
	seeds.SkipSlow(t)
	usual := func(*config.Config) {}
	for _, story := range []struct {
		name string
		set  func(*config.Config)
		play func(c *busyCluster)
	}{
		{"loss and reordering", usual, func(c *busyCluster) {
			c.net.Default(memnet.Link{Delay: 20 * time.Millisecond, Loss: 0.3, Reorder: 0.2})
			c.load(20*time.Second, c.ms...)
			c.net.Default(memnet.Link{Delay: 20 * time.Millisecond})
		}},
		{"a sender that reaches nobody", usual, func(c *busyCluster) {
			c.load(8*time.Second, c.ms...)
			c.net.CutOneWay(c.ms[0].Addr, c.ms[1].Addr)
			c.net.CutOneWay(c.ms[0].Addr, c.ms[2].Addr)
			c.load(10*time.Second, c.ms...)
			c.net.HealAll()
		}},
		{"senders that stall for longer than a cell", func(cfg *config.Config) {
			cfg.RoundRegion, cfg.RoundWAN, cfg.Lease = 3*time.Second, 3*time.Second, 30*time.Second
		}, func(c *busyCluster) {
			c.load(30*time.Second, c.ms...)
			time.Sleep(6 * time.Second)
		}},
		{"a join under load", usual, func(c *busyCluster) {
			c.load(10*time.Second, c.ms...)
			for _, keepsDisk := range []bool{true, false} {
				c.load(time.Second, c.ms[:2]...) // so that the peers have its last takes
				c.ms[2].Stop()
				if !keepsDisk {
					c.ms[2].Config.DataDir = nodetest.Disk(c.t)
				}
				c.load(4*time.Second, c.ms[:2]...)
				c.ms[2].Launch()
				c.load(4*time.Second, c.ms[:2]...)
			}
		}},
		{"a start that waits for a store", func(cfg *config.Config) { cfg.Persist.SnapshotEvery = time.Hour }, func(c *busyCluster) {
			c.load(10*time.Second, c.ms[:2]...)
			c.ms[2].Stop()
			slow := fixture.NewSharedStore(c.t)
			slow.Hung = make(chan struct{})
			c.ms[2].Config.Stores = &config.Stores{Primary: slow, Shared: true}
			c.ms[2].Launch()
			time.Sleep(6 * time.Second)
			c.load(5*time.Second, c.ms[:2]...)
			close(slow.Hung)
		}},
		{"an eviction", func(cfg *config.Config) { cfg.Limits[0].MaxBuckets = 2000 }, func(c *busyCluster) {
			for key := range c.taken { // a flooded node evicts buckets with one take, and its peers keep them
				c.ms[0].MustTake("busy", busyKey(key), 1)
				c.taken[key] += crdt.Token
			}
			time.Sleep(time.Second)
			for i := range 8000 {
				c.ms[2].MustTake("busy", fmt.Sprint("flood-", i), 1)
			}
			if c.ms[2].Level("busy", busyKey(0)) != 100000 {
				c.t.Error("the flood has not evicted the bucket")
			}
			time.Sleep(3 * time.Second)
			c.load(15*time.Second, c.ms[0])
		}},
	} {
		t.Run(story.name, func(t *testing.T) {
			withBusyCluster(t, story.set, func(c *busyCluster) {
				story.play(c)
				c.expectConverged()
			})
		})
	}
}

func TestATakeFromAFullWindowSendsFewBytes(t *testing.T) {
	seeds.SkipSlow(t)
	withBusyCluster(t, func(*config.Config) {}, func(c *busyCluster) {
		sent := func(during func()) (bytes int) {
			total := func() (sum int) {
				for _, m := range c.ms {
					sum += int(m.Stats().BytesSent)
				}
				return sum
			}
			before := total()
			during()
			return total() - before
		}
		const lasts = 20 * time.Second
		idle := sent(func() { time.Sleep(lasts) })
		c.load(time.Minute, c.ms...)
		takes := 0
		busy := sent(func() { takes = c.load(lasts, c.ms...) })
		each := (busy - idle) / takes
		c.t.Logf("%d bytes for each take, to two peers", each)
		if each > 250 {
			c.t.Errorf("%d bytes for each take", each)
		}
	})
}
