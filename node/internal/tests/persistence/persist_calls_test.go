package persistence

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const kvAllows = 1200 // the calls that Cloudflare KV allows in five minutes

// callers starts count nodes that share a KV server. They try to save snapshots more often than
// their budget of KV calls allows.
func callers(t *testing.T, net *memnet.Network, count int) (ms []*lagging, server *kv.Server) {
	server = kv.New(kv.Config{Quota: kvAllows})
	for i := range count {
		m := newLagging(t, net, i, server)
		m.Config.Persist.SnapshotEvery, m.Config.Persist.ReconcileEvery = time.Second, 20*time.Second
		m.Config.RoundRegion, m.Config.RoundWAN, m.Config.Tick = 500*time.Millisecond, 500*time.Millisecond, 100*time.Millisecond
		if i > 0 {
			m.Config.Join = []string{ms[0].Addr}
		}
		m.begin()
		ms = append(ms, m)
	}
	for _, m := range ms {
		m.AwaitReady()
	}
	return ms, server
}

// restartPattern describes which nodes restart, and how often.
type restartPattern struct {
	name  string
	every time.Duration
	which func(n int) []int // returns the nodes to restart in round n
}

// Four nodes want to call KV more often than their budget allows, and restart in various patterns,
// with or without their disks. No five-minute period may have more calls than Cloudflare allows.
func TestRestartsKeepToTheBudgetOfKV(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, story := range []restartPattern{
		{"one in a crash loop", 3 * time.Second, func(int) []int { return []int{2} }},
		{"one after the other", 9 * time.Second, func(n int) []int { return []int{n % 4} }},
		{"all at once", 40 * time.Second, func(int) []int { return []int{0, 1, 2, 3} }},
	} {
		for _, wiped := range []bool{false, true} {
			hardest := story.name == "one after the other"
			if wiped == hardest && !seeds.Long() {
				continue
			}
			t.Run(fmt.Sprintf("%s, wiped=%v", story.name, wiped), func(t *testing.T) {
				harness.Bubble(t, func(t *testing.T, net *memnet.Network) { story.run(t, net, wiped) })
			})
		}
	}
}

// run restarts four busy nodes in this pattern for six minutes, and checks how often they call KV.
// If wiped is true, they lose their disks.
func (p restartPattern) run(t *testing.T, net *memnet.Network, wiped bool) {
	ms, server := callers(t, net, 4)
	time.Sleep(2 * time.Minute) // let each node save up a burst of calls
	began, restarts := time.Now(), 0
	next := began
	for n := 0; time.Since(began) < 6*time.Minute; time.Sleep(500 * time.Millisecond) {
		for i, m := range ms {
			m.Take("hourly", fmt.Sprint("key-", i, n), 1)
		}
		if time.Now().Before(next) {
			continue
		}
		next = time.Now().Add(p.every)
		for _, i := range p.which(n) {
			ms[i].crash(wiped)
		}
		for _, i := range p.which(n) {
			ms[i].begin()
			restarts++
		}
		n++
	}
	stats := server.Stats()
	fullest := stats.Fullest(5 * time.Minute)
	t.Logf("%d restarts: %v, %d calls in the fullest five minutes", restarts, stats.Calls, fullest)
	if fullest > kvAllows {
		t.Errorf("%d calls in five minutes", fullest)
	}
	if fullest < 300 {
		t.Errorf("%d calls in five minutes: the test tests nothing", fullest)
	}
	for _, m := range ms {
		m.Stop()
	}
}

// Many nodes lose their disks and restart at once. Each may use only its share of the budget of KV
// calls during its restore. Together they read everything, and exchange it by gossip.
func TestManyNodesRestoreWithTheirShareOfCalls(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		const keys = 300
		count := 15
		if seeds.Long() {
			count = 30
		}
		ms, server := callers(t, net, count)
		for k := range keys {
			ms[k%len(ms)].MustTake("hourly", fmt.Sprint("key-", k), 40)
		}
		time.Sleep(10 * time.Second)
		for _, m := range ms {
			if err := m.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range ms {
			m.crash(true)
		}
		held, before, began := len(server.Dump()), server.Stats().Total(), time.Now()
		for _, m := range ms {
			m.begin()
		}
		for _, m := range ms {
			m.AwaitReady()
		}
		t.Logf("%d values in KV; all ready after %v and %d calls", held, time.Since(began), server.Stats().Total()-before)
		if took := time.Since(began); took > restoreLimit+5*time.Second {
			t.Errorf("ready after %v", took)
		}
		time.Sleep(5 * time.Second) // wait for gossip
		if lost := countUnrestored(ms, keys, 40); lost > 0 {
			t.Errorf("%d of %d buckets are not restored", lost, keys*len(ms))
		}
		if most := server.Stats().Fullest(5 * time.Minute); most > kvAllows {
			t.Errorf("%d calls in five minutes", most)
		}
		for _, m := range ms {
			m.Stop()
		}
	})
}

// countUnrestored returns how many of the buckets "key-0" to "key-N", where N is keys-1, do not
// have want tokens taken, summed over all nodes.
func countUnrestored(ms []*lagging, keys int, want int64) (lost int) {
	for _, m := range ms {
		for k := range keys {
			if m.taken(fmt.Sprint("key-", k)) != want {
				lost++
			}
		}
	}
	return lost
}

// Parts.Hears is true for the process that another member is currently running, even during a
// partition. It is false for all other writer IDs.
func TestWhoIsHeard(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := harness.StartCluster(t, net, 2, func(*config.Config) {})
		a, b := ms[0], ms[1]
		time.Sleep(time.Second)
		old := uint64(b.Node.Writer())
		if !a.Node.Storage().Hears("edge-1", old) || a.Node.Storage().Hears("edge-1", old+1) || a.Node.Storage().Hears("edge-0", uint64(a.Node.Writer())) || a.Node.Storage().Hears("edge-2", old) {
			t.Error("while all is well")
		}
		net.Cut(a.Addr, b.Addr)
		time.Sleep(a.Config.Lease + time.Second)
		if !a.Node.Storage().Hears("edge-1", old) {
			t.Error("a lease after the cut: what it stores is for after the heal")
		}
		net.Heal(a.Addr, b.Addr)
		harness.Kill(b)
		b.Start()
		time.Sleep(time.Second)
		if a.Node.Storage().Hears("edge-1", old) || !a.Node.Storage().Hears("edge-1", uint64(b.Node.Writer())) {
			t.Error("after its restart")
		}
		harness.StopAll(ms...)
	})
}

// A node that is cut off keeps reading the shared store for two minutes after its start. The store
// also holds the refill clock of the other side. The node must not adopt that clock's progress, or
// it would refill more than its own share.
func TestACutOffSideSpendsNoTimeOfTheStore(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms, _ := callers(t, net, 3)
		lone := ms[0]
		net.Cut(lone.Addr, ms[1].Addr)
		net.Cut(lone.Addr, ms[2].Addr)
		time.Sleep(2 * lone.Config.Lease)
		began, before := time.Now(), lone.Node.Refill().Reading(crdt.Share)
		for range 600 {
			for i, m := range ms {
				m.Take("hourly", fmt.Sprint("key-", i), 1)
			}
			time.Sleep(100 * time.Millisecond)
		}
		grown, share := time.Duration(lone.Node.Refill().Reading(crdt.Share)-before), time.Since(began)/3
		if grown < share*98/100 || grown > share*102/100 {
			t.Errorf("its share clock grew by %v in a minute, a third is %v", grown, share)
		}
		for _, m := range ms {
			m.Stop()
		}
	})
}
