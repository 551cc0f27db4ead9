package sim_test

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
	"github.com/openclaw/edge/testnet/tier"
)

// In these tests, 4,000 customers take up to minutes to load from slow links, stores or disks.
// Nodes also stop or crash during a load.
//
// Callers send HTTP requests to every node throughout, and only an unready node may decline. No
// node may allow a used-up quota or a blocked customer, or deny a paying one. In the end, each
// node's charges and votes must equal the callers' ledger.

// Three voters without a shared store are replaced over narrow links, each as soon as its successor
// is ready.
func TestReplacingAllNodesOverSlowLinksLosesNothing(t *testing.T) {
	tier.Integration(t)
	seeds.Run(t, 6, func(t *testing.T, seed uint64) {
		playLoading(t, seed, 3, nil, func(l *loading) {
			link := memnet.Link{Delay: l.between(5*time.Millisecond, 75*time.Millisecond), StreamRate: 4000 + l.random.IntN(8000)}
			l.note("links: %+v", link)
			l.Net.Default(link)
			for old := slices.Clone(l.members); len(old) > 0; {
				count := min(len(old), 1+l.random.IntN(2))
				l.replace(old[:count])
				old = old[count:]
			}
		})
	})
}

// All nodes stop and lose their disks, so the shared store is the only source.
func TestASlowStoreLosesNothing(t *testing.T) {
	seeds.Run(t, 6, func(t *testing.T, seed uint64) {
		playLoading(t, seed, 1+2*int(1-seed%2), newSharedStore(), func(l *loading) {
			l.shutDown(l.members...)
			for _, m := range l.members {
				m.Wipe()
			}
			l.storeRead = l.between(500*time.Millisecond, 2*time.Second)
			l.load(l.members...)
		})
	})
}

// All nodes restart on slow disks. One of three may have lost its disk, and then depends on peers
// that are still reading theirs.
func TestSlowDisksLoseNothing(t *testing.T) {
	seeds.Run(t, 6, func(t *testing.T, seed uint64) {
		playLoading(t, seed, 1+2*int(seed%2), nil, func(l *loading) {
			l.shutDown(l.members...)
			if i := l.random.IntN(4); len(l.members) == 3 && i < 3 {
				l.note("%s loses its disk", l.members[i].Name)
				l.members[i].Wipe()
			}
			l.diskRead = l.between(500*time.Millisecond, 2*time.Second)
			l.load(l.members...)
		})
	})
}

// loading is a cluster whose nodes load their data slowly. Callers keep calling every running node,
// ready or not.
type loading struct {
	*ledger
	members             []*sim.Machine
	storeRead, diskRead time.Duration // how long later starts take to read one value
	longest             time.Duration // of the loads

	charged, voted [fewCustomers]atomic.Int64 // what was acknowledged

	// strictCluster.mu guards what follows.
	declined int
	wrong    map[string][]time.Duration // the times of each kind of wrong response
}

// playLoading runs a story on a populated cluster, and compares the result with the callers'
// ledger. store may be nil.
func playLoading(t *testing.T, seed uint64, nodes int, store *sharedStore, story func(*loading)) {
	file, _, err := config.Parse("", []byte(loadingYAML))
	must(t, err)
	c := &strictCluster{store: store, voters: nodes}
	c.seed(seed, 0x10ad)
	l := &loading{ledger: &ledger{strictCluster: c, handlers: map[*inside.Node]http.Handler{}}, wrong: map[string][]time.Duration{}}
	play(t, sim.Config{Seed: seed, Limits: file.Limits, Tune: l.configure}, func(t *testing.T, cluster *sim.Cluster) {
		c.Cluster, c.t = cluster, t
		defer l.reportCalls()
		for range nodes {
			l.members = append(l.members, l.Add("r"))
		}
		for _, m := range l.members {
			must(t, l.Start(m))
		}
		time.Sleep(15 * time.Second)
		l.populate(l.members[0])
		time.Sleep(5 * time.Second)
		l.callFor(l.between(5*time.Second, 15*time.Second))
		story(l)
		l.callFor(10 * time.Second)
		l.compareWithLedger()
		if l.longest < 20*time.Second || l.declined == 0 {
			t.Errorf("no node was loading for long: the longest start took %v, and %d calls were declined", l.longest, l.declined)
		}
	})
}

func (l *loading) configure(cfg *config.Config) error {
	cfg.Tick, cfg.Voters = 50*time.Millisecond, l.voters
	cfg.Join = nil
	for _, m := range l.members {
		cfg.Join = append(cfg.Join, m.Addr)
	}
	own, err := disk.Open("disk", cfg.DataFile("snapshots"))
	cfg.Stores = &config.Stores{Primary: slowStore{own, l.diskRead}}
	if l.store != nil {
		cfg.Stores = &config.Stores{Primary: slowStore{l.store, l.storeRead}, Shared: true, Disk: cfg.Stores.Primary}
	}
	return err
}

// slowStore is a healthy store that takes some time to read each value.
type slowStore struct {
	persist.Store
	perValue time.Duration
}

func (s slowStore) Get(ctx context.Context, keys []persist.Entry, each func(persist.Value) error) error {
	return s.Store.Get(ctx, keys, func(v persist.Value) error {
		select {
		case <-time.After(s.perValue):
			return each(v)
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

func (l *loading) between(least, most time.Duration) time.Duration {
	return (least + time.Duration(l.random.Int64N(int64(most-least)))).Round(time.Millisecond)
}

// callFor lets time pass, with four calls a second to each running node.
func (l *loading) callFor(d time.Duration) {
	for end := l.Now() + d; l.Now() < end; time.Sleep(250 * time.Millisecond) {
		for _, m := range l.members {
			if n := m.Node; n != nil {
				random := l.fork()
				l.clients.Go(func() { l.callAtRandom(m.Name, n, random) })
			}
		}
	}
}

func (l *loading) isReady(n *inside.Node) bool {
	return l.status(n, "GET", "/readyz", "") == http.StatusOK
}

// replace replaces the given members by empty nodes at the same time. A single one may keep its
// name, and then stops first.
func (l *loading) replace(old []*sim.Machine) {
	if len(old) == 1 && l.random.IntN(2) == 0 {
		l.shutDown(old[0])
		old[0].Wipe()
		l.load(old[0])
		return
	}
	var added []*sim.Machine
	for range old {
		added = append(added, l.Add("r"))
	}
	l.members = append(l.members, added...)
	l.load(added...)
	for _, m := range old {
		l.shutDown(m)
		l.members = slices.DeleteFunc(l.members, func(other *sim.Machine) bool { return other == m })
	}
}

// load starts machines, may restart one of them during its load, and waits until all are ready.
func (l *loading) load(machines ...*sim.Machine) {
	began := l.Now()
	for _, m := range machines {
		l.boot(m)
	}
	if l.random.IntN(3) > 0 {
		l.callFor(l.between(time.Second, 40*time.Second))
		l.interrupt(machines[l.random.IntN(len(machines))])
	}
	for _, m := range machines {
		for !l.isReady(m.Node) {
			if l.Now()-began > 20*time.Minute {
				l.t.Fatalf("%s does not become ready: %q", m.Name, standing(l.Cluster))
			}
			l.callFor(time.Millisecond)
		}
		l.note("%s is ready", m.Name)
	}
	l.longest = max(l.longest, l.Now()-began)
}

// interrupt restarts a node on its disk, cleanly or by a crash.
func (l *loading) interrupt(m *sim.Machine) {
	l.clients.Wait()
	if l.random.IntN(2) == 0 || l.isReady(m.Node) { // the crash of a ready node may lose usage
		l.shutDown(m)
	} else {
		_, why := m.Node.Ready()
		l.note("%s crashes (%s)", m.Name, why)
		must(l.t, l.Crash(m))
	}
	l.callFor(l.between(0, 5*time.Second))
	l.boot(m)
}

func (l *loading) boot(m *sim.Machine) {
	l.note("%s starts", m.Name)
	must(l.t, l.Start(m))
	time.Sleep(time.Millisecond) // a real node does not listen before Run
}

// shutDown stops nodes cleanly, and waits for their exit. Like an HTTP server, it first lets the
// calls in progress finish.
func (l *loading) shutDown(machines ...*sim.Machine) {
	l.clients.Wait()
	for _, m := range machines {
		l.note("%s stops", m.Name)
		l.Stop(m)
	}
	for _, m := range machines {
		for !m.Ended() {
			l.callFor(time.Millisecond)
		}
	}
}
