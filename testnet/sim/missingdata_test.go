package sim_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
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
)

// In these tests, empty nodes start without their store, or without the member that has the only
// copy, and restart meanwhile. No export may be partial. A lockout must end exactly when a larger
// allowance arrives. Every start must end once the source returns or is removed.

// All nodes lose their disks, and start while their store is down or hangs. Later ones copy the
// incomplete earlier ones.
func TestStartsWithoutTheStore(t *testing.T) {
	seeds.Run(t, 9, func(t *testing.T, seed uint64) {
		playGap(t, seed, []int{3, 1, 2}[seed/3%3], newSharedStore(), func(g *gap) {
			g.loseDisks(g.members...)
			g.setStore(oneOf(g.strictCluster, storeDown, storeHangs), g.members...)
			for _, m := range g.inRandomOrder() {
				g.boot(m)
				g.watch(oneOf[time.Duration](g.strictCluster, 0, 3, 35) * time.Second)
			}
			g.goOnWithout()
			switch seed % 3 {
			case 0:
				g.note("the store is taken out of the config")
				g.store, g.isLost = nil, true
				for _, m := range g.inRandomOrder() {
					g.restart(m)
				}
			case 1:
				g.setStore(storeUp, g.members...)
			case 2:
				g.setStore(storeUp, oneOf(g.strictCluster, g.members...))
			}
		})
	})
}

// Two of three nodes lose their disks. The third has the only copy, and goes down while they fetch it.
func TestStartsWithoutTheOnlyCopy(t *testing.T) {
	seeds.Run(t, 9, func(t *testing.T, seed uint64) {
		playGap(t, seed, 3, nil, func(g *gap) {
			all := g.inRandomOrder()
			holder, empty := all[0], all[1:]
			g.loseDisks(empty...)
			g.Net.Default(memnet.Link{Delay: 5 * time.Millisecond, StreamRate: 400}) // too slow for a clean stop to hand over all data
			for _, m := range empty {
				g.boot(m)
			}
			time.Sleep(time.Duration(8+g.random.IntN(8)) * time.Second) // long enough to learn that it is a member
			g.end(holder)
			g.Net.Default(delay(5 * time.Millisecond))
			g.goOnWithout()
			switch seed % 3 {
			case 0:
				g.note("%s is replaced by an empty node", holder.Name)
				g.isLost = true
				holder.Wipe()
				g.boot(holder)
			case 1:
				g.boot(holder)
			case 2:
				g.isLost, g.members = true, empty
				w := g.operator(empty[0], "POST", "/-/forget/"+holder.Name+"?force=true", "")
				g.note("%s is forgotten: %d %s", holder.Name, w.Code, w.Body)
			}
		})
	})
}

// Two of three nodes lose their disks while the third is down. They know it only as an address in
// their join list, and start a cluster.
func TestStartsWithoutMeetingTheOnlyCopy(t *testing.T) {
	seeds.Run(t, 6, func(t *testing.T, seed uint64) {
		playGap(t, seed, 3, nil, func(g *gap) {
			all := g.inRandomOrder()
			holder, empty := all[0], all[1:]
			g.loseDisks(empty...)
			g.end(holder)
			for _, m := range empty {
				g.boot(m)
			}
			g.goOnWithout()
			switch seed % 3 {
			case 0:
				g.note("%s is replaced by an empty node", holder.Name)
				g.isLost = true
				holder.Wipe()
				g.boot(holder)
			case 1:
				g.boot(holder)
			case 2:
				g.note("gossip.voters is lowered")
				g.isLost, g.members, g.voters = true, empty, len(empty)
				for _, m := range empty {
					m.Node.Membership().SetVoters(g.voters)
				}
			}
		})
	})
}

// gap is a cluster whose nodes go on without a source of their data.
type gap struct {
	*ledger
	members  []*sim.Machine
	links    map[string]*storeLink // by the machine's name
	isLost   bool                  // the source is gone for good, so exports may lack its data
	lockouts []lockout
	rounds   int // how many sets of customers have been provoked
	refused  int // exports
}

// playGap runs a story that ends with the repair of its fault, and checks what callers are told
// from then on. store may be nil.
func playGap(t *testing.T, seed uint64, nodes int, store *sharedStore, story func(*gap)) {
	file, _, err := config.Parse("", []byte(gapYAML))
	must(t, err)
	c := &strictCluster{store: store, voters: nodes}
	c.seed(seed, 0x6a9)
	g := &gap{ledger: &ledger{strictCluster: c, handlers: map[*inside.Node]http.Handler{}}, links: map[string]*storeLink{}}
	play(t, sim.Config{Seed: seed, Limits: file.Limits, Tune: g.configure}, func(t *testing.T, cluster *sim.Cluster) {
		c.Cluster, c.t = cluster, t
		defer func() { t.Logf("%s\n%s", strings.Join(g.log, "\n"), strings.Join(standing(cluster), "\n")) }()
		for range nodes {
			m := g.Add("r")
			g.members, g.links[m.Name] = append(g.members, m), &storeLink{Store: store}
		}
		for _, m := range g.members {
			g.boot(m)
		}
		time.Sleep(15 * time.Second)
		g.populate(g.members[0])
		time.Sleep(3 * gapSnapshots)
		story(g)
		if g.refused == 0 || len(g.lockouts) == 0 {
			t.Errorf("the story has tested nothing: %d exports were refused, and %d lockouts began", g.refused, len(g.lockouts))
		}
		g.awaitComplete()
		g.checkLockouts()
		g.restart(oneOf(c, g.members...))
		g.awaitComplete()
		g.checkLockouts()
	})
}

const gapSnapshots = 2 * time.Second

func (g *gap) configure(cfg *config.Config) error {
	cfg.Tick, cfg.Voters, cfg.Persist.SnapshotEvery = 50*time.Millisecond, g.voters, gapSnapshots
	cfg.Join = addresses(g.members)
	own, err := disk.Open("disk", cfg.DataFile("snapshots"))
	cfg.Stores = &config.Stores{Primary: own}
	if g.store != nil {
		cfg.Stores = &config.Stores{Primary: g.links[cfg.Node], Shared: true, Disk: own}
	}
	return err
}

func (g *gap) inRandomOrder() []*sim.Machine {
	all := slices.Clone(g.members)
	g.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func (g *gap) runningMembers() []*sim.Machine {
	return slices.DeleteFunc(slices.Clone(g.members), func(m *sim.Machine) bool { return m.Node == nil })
}

func (g *gap) boot(m *sim.Machine) {
	g.note("%s starts", m.Name)
	must(g.t, g.Start(m))
	time.Sleep(time.Millisecond) // a real node does not listen before Run
}

// end stops or crashes a node.
func (g *gap) end(m *sim.Machine) {
	if g.random.IntN(2) == 0 {
		g.note("%s crashes", m.Name)
		must(g.t, g.Crash(m))
		return
	}
	g.note("%s stops", m.Name)
	for g.Stop(m); !m.Ended(); {
		time.Sleep(100 * time.Millisecond)
	}
}

func (g *gap) loseDisks(machines ...*sim.Machine) {
	for _, m := range machines {
		g.note("%s crashes and loses its disk", m.Name)
		must(g.t, g.Crash(m))
		m.Wipe()
	}
}

// restart restarts nodes together, on their disks.
func (g *gap) restart(machines ...*sim.Machine) {
	g.watch(3*gapSnapshots + 2*storeTimeout) // a crash may lose the lockouts since the last snapshot, which a hung store delays
	for _, m := range machines {
		g.end(m)
	}
	g.watch(oneOf[time.Duration](g.strictCluster, 0, 2, 12) * time.Second)
	for _, m := range machines {
		g.boot(m)
	}
}

// goOnWithout lets callers use the nodes while the source is missing. One or all of the nodes may
// restart meanwhile.
func (g *gap) goOnWithout() {
	for round := range gapRounds {
		running := g.runningMembers()
		if round > 0 {
			g.restart(oneOf(g.strictCluster, nil, running, []*sim.Machine{oneOf(g.strictCluster, running...)})...)
		}
		g.watch(35 * time.Second) // a node decides after at most 30 s
		g.provoke(oneOf(g.strictCluster, g.runningMembers()...))
		g.watch(2 * time.Second)
		g.checkLockouts()
	}
}

// The states of a storeLink.
const (
	storeUp    = "is up"
	storeDown  = "is down"
	storeHangs = "hangs"

	storeRefuses = "refuses writes"
)

func (g *gap) setStore(state string, machines ...*sim.Machine) {
	g.note("the store %s for %v", state, machineNames(machines))
	for _, m := range machines {
		g.links[m.Name].state.Store(state)
	}
}

// storeTimeout ends a call that hangs. Package snapshot leaves that to each store's client.
const storeTimeout = 5 * time.Second

// storeLink is one machine's connection to a shared store.
type storeLink struct {
	persist.Store
	state atomic.Value
}

func (s *storeLink) do(ctx context.Context, op string, call func() error) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	for s.state.Load() == storeHangs {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return &persist.Error{Store: s.Name(), Op: op, Kind: persist.Unknown, Err: ctx.Err()}
		}
	}
	if s.state.Load() == storeDown || s.state.Load() == storeRefuses && op == "put" {
		return &persist.Error{Store: s.Name(), Op: op, Err: errors.New("connection refused")}
	}
	return call()
}

func (s *storeLink) Put(ctx context.Context, values []persist.Value) error {
	return s.do(ctx, "put", func() error { return s.Store.Put(ctx, values) })
}

func (s *storeLink) Get(ctx context.Context, keys []persist.Entry, each func(persist.Value) error) error {
	return s.do(ctx, "get", func() error { return s.Store.Get(ctx, keys, each) })
}

func (s *storeLink) List(ctx context.Context, prefix string) (all []persist.Entry, err error) {
	err = s.do(ctx, "list", func() (err error) {
		all, err = s.Store.List(ctx, prefix)
		return err
	})
	return all, err
}

func (s *storeLink) Delete(ctx context.Context, keys []persist.Entry) error {
	return s.do(ctx, "delete", func() error { return s.Store.Delete(ctx, keys) })
}
