package persistence

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const restoreLimit = 30 * time.Second // how long a starting node waits for its stores

// A clean restart loses no usage, and refills only for the time that has passed.
func TestACleanRestartKeepsLevelsSlotsAndTime(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		m := harness.NewMachine(t, net, 0, nodetest.Disk(t))
		m.Start()
		m.MustTake("hourly", "alice", 600)
		m.MustTake("slow", "bob", 90)
		m.MustTake("hourly", "carol", 7)
		m.Credit("hourly", "carol", 3)
		before, _ := m.Look("hourly", "carol")
		m.Stop()
		time.Sleep(time.Hour)
		m.Start()
		m.ExpectLevel("an hour later", "hourly", "alice", 500, 0.2)
		m.ExpectLevel("full again", "slow", "bob", 100, 0)
		b, _ := m.Look("hourly", "carol")
		if len(b.Slots) != 1 || b.Slots[0] != before.Slots[0] {
			t.Errorf("slots %+v, before %+v", b.Slots, before.Slots)
		}
		m.MustTake("hourly", "alice", 100)
		if b, _ := m.Look("hourly", "alice"); len(b.Slots) != 2 {
			t.Errorf("a new start writes into a slot of its own: %+v", b.Slots)
		}
		for range 3 { // further restarts must not refill the same time twice
			m.Stop()
			time.Sleep(36 * time.Second) // refills one token
			m.Start()
		}
		m.ExpectLevel("after four restarts", "hourly", "alice", 403, 0.5)
		m.Stop()
	})
}

// A config file that was changed while a lone node was down applies at once, even if its version is
// older. Usage is preserved, and the downtime is refilled at the former rate.
func TestAChangedFileForgetsNoTakes(t *testing.T) {
	seeds.SkipSlow(t)
	for name, version := range map[string]uint64{"newer": 2, "the same version": 1, "older": 0} {
		t.Run(name, func(t *testing.T) {
			harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
				m := harness.NewMachine(t, net, 0, nodetest.Disk(t))
				m.Start()
				m.MustTake("hourly", "alice", 600)
				m.MustTake("slow", "bob", 90)
				harness.Kill(m) // before any snapshot
				m.Start()
				m.MustTake("hourly", "alice", 600)
				m.MustTake("slow", "bob", 90)
				time.Sleep(m.Config.Persist.SnapshotEvery * 5 / 4)
				harness.Kill(m) // after a snapshot
				m.Config.Limits = []crdt.Definition{fixture.Definition(t, "hourly", 2000, "200/h"), fixture.Definition(t, "slow", 100, "1/h"), fixture.Definition(t, "new", 5, "1")}
				m.Config.LimitsVersion = version
				time.Sleep(time.Hour)
				m.Start()
				m.ExpectLevel("600 used, and 100 back within the hour", "hourly", "alice", 1500, 1)
				m.ExpectLevel("90 used, and all back at the old rate", "slow", "bob", 100, 0)
				m.MustTake("new", "carol", 5)
				time.Sleep(6 * time.Minute)
				m.ExpectLevel("six minutes later", "hourly", "alice", 1520, 1)
				if m.Drift("hourly") {
					t.Error("the file is not in force")
				}
				m.Stop()
			})
		})
	}
}

// While a store hangs, the node is not ready and reports why, but answers Go calls. It then
// continues without the store, and still merges the store's data when that arrives.
func TestAStoreThatHangsDelaysReadinessOnly(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		shared := fixture.NewSharedStore(t)
		m := harness.NewMachine(t, net, 0, nodetest.Disk(t))
		m.Config.Stores = &config.Stores{Primary: shared, Shared: true}
		m.Start()
		m.MustTake("hourly", "alice", 600)
		m.Stop()
		shared.Hung = make(chan struct{})
		m.Config.DataDir = nodetest.Disk(t)
		m.Launch()
		began := time.Now()
		time.Sleep(5 * time.Second)
		if ok, why := m.Ready(); ok || !strings.HasPrefix(why, "restoring: waiting for Cloudflare KV") {
			t.Errorf("%v: %q", ok, why)
		}
		if m.CaughtUp() {
			t.Error("caught up before the past is known")
		}
		m.MustTake("slow", "bob", 1)
		if err := m.Snapshot(t.Context()); err == nil || !strings.Contains(err.Error(), "restoring") {
			t.Errorf("a snapshot during restore: %v", err)
		}
		m.AwaitReady()
		if took := time.Since(began); took < restoreLimit-time.Second || took > restoreLimit+2*time.Second {
			t.Errorf("ready after %v", took)
		}
		m.ExpectLevel("not known yet", "hourly", "alice", 1000, 0)
		close(shared.Hung)
		time.Sleep(3 * time.Minute)
		m.ExpectLevel("read later", "hourly", "alice", 406, 2)
		m.Stop()
	})
}

// However the nodes of a cluster stop and start, the refill clock is never ahead of the wall clock.
// It does not fall behind either, even if all nodes were down.
func TestRestartsNeverRunAheadOfTheWall(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := harness.StartCluster(t, net, 3, func(*config.Config) {})
		time.Sleep(time.Minute)
		ms[1].MustTake("hourly", "alice", 1000)
		taken, began, last := time.Now(), time.Now(), ms[0].Node.Refill().Readings()
		check := func(what string) {
			t.Helper()
			for _, m := range ms {
				for p, before := range last {
					r, want := time.Duration(m.Node.Refill().Reading(crdt.Policy(p))-before), time.Since(began)
					if r > want+time.Second || r < want-20*time.Second { // starts take a while
						t.Errorf("%s: %s's %v clock has run %v, want %v", what, m.Config.Node, crdt.Policy(p), r, want)
					}
				}
				m.ExpectLevel(what, "hourly", "alice", time.Since(taken).Hours()*100, 1)
			}
			began, last = time.Now(), ms[0].Node.Refill().Readings()
		}
		harness.Kill(ms[2]) // one node crashes, and two keep running
		time.Sleep(9 * time.Minute)
		ms[2].Start()
		time.Sleep(time.Minute)
		check("one was down")

		harness.Kill(ms...)
		time.Sleep(time.Hour)
		for i, m := range ms {
			time.Sleep(time.Duration(i) * 10 * time.Second) // the last one starts when the others run
			m.Launch()
		}
		for _, m := range ms {
			m.AwaitReady()
		}
		time.Sleep(time.Minute)
		check("all were down")
		if s := ms[0].Stats(); s.FramesDropped["refused"] > 0 {
			t.Errorf("frames refused: %v", s.FramesDropped)
		}
		harness.StopAll(ms...)
	})
}
