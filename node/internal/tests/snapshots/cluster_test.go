package snapshots

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/memnet"
)

const (
	round   = 500 * time.Millisecond // of gossip; ticks and rounds are coarse to save CPU time
	latency = 30 * time.Millisecond  // of each call of a store, so that requests arrive during a save

	// rereadPause is a little longer than the interval at which a node that has just started reads
	// the stores again.
	rereadPause = 17 * time.Second
)

// host is a machine with its own snapshot store.
type host struct {
	*harness.Operator
	disk    *memory
	process *process // nil while no node runs
	floor   totals   // what disk must restore
}

// cluster is the nodes and stores of one history.
type cluster struct {
	t     *testing.T
	rng   *rand.Rand
	net   *memnet.Network
	hosts []*host

	primary  *memory // nil: each node saves only to its disk
	fallback *memory // may be nil

	wrapPrimary func(persist.Store) persist.Store // adds a deliberate bug; may be nil

	settings settings
	version  int

	isCut     bool
	startedAt time.Time // the latest start of a node
	outageEnd time.Time // the end of the latest outage of a store
}

// newCluster chooses the size, the stores and the intervals of a cluster. It starts no node.
func newCluster(t *testing.T, net *memnet.Network, rng *rand.Rand) *cluster {
	c := &cluster{t: t, rng: rng, net: net, settings: firstSettings(rng), version: 1}
	c.chooseStores()
	every := pick(rng, time.Second, 2*time.Second, 5*time.Second)
	for i := range pick(rng, 1, 1, 2, 3, 3) {
		m := harness.NewMachine(t, net, i, nodetest.Disk(t))
		m.Config = c.configure(m.Config)
		m.Config.Persist.SnapshotEvery = every
		m.Config.Persist.ReconcileEvery = 20 * time.Second
		if i > 0 {
			m.Config.Join = []string{c.hosts[0].Addr}
		}
		c.hosts = append(c.hosts, &host{Operator: harness.NewOperator(m), disk: newMemory("disk", 0, rng.Uint64())})
	}
	return c
}

func (c *cluster) chooseStores() {
	lag := pick(c.rng, 4*time.Second, 15*time.Second)
	switch c.rng.IntN(8) {
	case 0: // disks only
	case 1:
		c.primary = newMemory("redis", 0, c.rng.Uint64())
	case 2, 3:
		c.primary = newMemory("kv", lag, c.rng.Uint64())
	default:
		c.primary = newMemory("kv", lag, c.rng.Uint64())
		c.fallback = newMemory("redis", 0, c.rng.Uint64())
	}
}

// configure returns cfg with the current limits, and with the timing of all histories.
func (c *cluster) configure(cfg config.Config) config.Config {
	cfg = fixture.WithFile(c.t, cfg, harness.AccountsFile(c.version, c.settings.file()))
	cfg.RatingsLimit = "votes"
	cfg.RoundRegion, cfg.RoundWAN, cfg.Tick = round, round, round/2
	cfg.Logger = slog.New(slog.DiscardHandler)
	return cfg
}

func (c *cluster) String() string {
	text := fmt.Sprintf("%d nodes, a snapshot every %v, max_buckets %d", len(c.hosts), c.hosts[0].Config.Persist.SnapshotEvery, c.settings.maxBuckets)
	for _, m := range c.shared() {
		text += fmt.Sprintf(", %s with a lag of %v", m.name, m.lag)
	}
	return text
}

// shared returns the stores that all nodes use.
func (c *cluster) shared() []*memory {
	return slices.DeleteFunc([]*memory{c.primary, c.fallback}, func(m *memory) bool { return m == nil })
}

func (c *cluster) lag() time.Duration {
	if c.primary == nil {
		return 0
	}
	return c.primary.lag
}

// start starts a node, without waiting until it is ready.
func (c *cluster) start(h *host) {
	h.process = &process{latency: latency}
	connect := func(m *memory) persist.Store {
		if m == nil {
			return nil
		}
		return connection{m, h.process}
	}
	h.Config.Stores = &config.Stores{Primary: connect(h.disk)}
	if c.primary != nil {
		h.Config.Stores = &config.Stores{Primary: connect(c.primary), Fallback: connect(c.fallback), Disk: connect(h.disk), Shared: true}
	}
	if c.wrapPrimary != nil {
		h.Config.Stores.Primary = c.wrapPrimary(h.Config.Stores.Primary)
	}
	h.Config.Logger = slog.New(slog.NewTextHandler(h.Log, &slog.HandlerOptions{Level: slog.LevelError}))
	h.Launch()
	c.startedAt = time.Now()
}

// expectNoReportedLoss fails if a node has taken the effect of a crash or of a stale read for lost
// values.
func (c *cluster) expectNoReportedLoss() {
	for _, h := range c.hosts {
		if strings.Contains(h.Log.String(), "lost values") {
			c.t.Errorf("%s reports a loss that did not happen:\n%s", h.Config.Node, h.Log)
		}
	}
}

// crash ends a node as kill -9 would.
func (h *host) crash() {
	h.process.kill()
	h.process = nil
	h.Crash()
}

// stop shuts a node down cleanly.
func (h *host) stop() {
	_ = h.End() // the final snapshot fails if the stores are down
	h.process.kill()
	h.process = nil
}

// running returns the hosts on which a node runs.
func (c *cluster) running() []*host {
	return slices.DeleteFunc(slices.Clone(c.hosts), func(h *host) bool { return h.process == nil })
}

// serving returns the hosts whose nodes have restored their data. A node without a majority still
// serves.
func (c *cluster) serving() []*host {
	return slices.DeleteFunc(c.running(), func(h *host) bool { return !h.Node.RestoredAll() })
}

// isWhole reports whether all nodes are ready and reach each other, so that they agree on the owner
// of each segment.
func (c *cluster) isWhole() bool {
	if c.isCut || len(c.serving()) < len(c.hosts) {
		return false
	}
	return !slices.ContainsFunc(c.hosts, func(h *host) bool {
		ready, _ := h.Ready()
		return !ready || h.Stats().AliveMembers < len(c.hosts)
	})
}

// heal ends all faults and starts all nodes. It waits until they have read the newest stored
// values, and gossip has spread all changes.
func (c *cluster) heal() {
	c.net.HealAll()
	c.isCut = false
	for _, m := range c.shared() {
		m.failUntil(time.Time{})
	}
	if time.Now().Before(c.outageEnd) {
		c.outageEnd = time.Now()
	}
	for _, h := range c.hosts {
		h.disk.failUntil(time.Time{})
		if h.process == nil {
			c.start(h)
		}
		h.process.setLatency(0)
	}
	for began := time.Now(); !c.isWhole(); time.Sleep(round) {
		if time.Since(began) > 2*time.Minute {
			c.t.Fatal("the cluster did not recover")
		}
	}
	time.Sleep(6 * round)
	time.Sleep(time.Until(c.startedAt.Add(c.lag() + rereadPause)))
	if c.outageEnd.Sub(c.startedAt) < 3*time.Minute {
		time.Sleep(time.Until(c.outageEnd.Add(rereadPause)))
	}
}
