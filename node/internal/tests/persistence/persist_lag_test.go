package persistence

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const (
	kvShows = 60 * time.Second // how long KV serves stale data in these tests, also for keys that were absent
	// The constant reads is the time from a node's start until KV shows all earlier writes and the
	// node has read KV again.
	reads = kvShows + 15*time.Second + 10*time.Second
)

// lagging is a machine that saves its snapshots in an eventually consistent KV, and on its disk if
// it has one.
type lagging struct {
	*harness.Machine
	kv   *kv.Server
	link *link
	up   bool
}

// link is one node's connection to KV. It is cut when the node crashes.
type link struct {
	to  http.RoundTripper
	cut atomic.Bool
}

var errDead = errors.New("the process is dead")

func (l *link) RoundTrip(r *http.Request) (*http.Response, error) {
	if l.cut.Load() {
		return nil, errDead
	}
	return l.to.RoundTrip(r)
}

func newLagging(t *testing.T, net *memnet.Network, i int, server *kv.Server) *lagging {
	m := &lagging{Machine: harness.NewMachine(t, net, i, nodetest.Disk(t)), kv: server}
	m.Config.Persist.Backend = config.BackendCloudflare
	return m
}

// begin starts the node, without waiting until it is ready.
func (m *lagging) begin() {
	m.T.Helper()
	m.link = &link{to: m.kv.RoundTripper()}
	inKV(&m.Config, m.link)
	m.up = true
	m.Launch()
}

// crash ends the node without a final snapshot in KV. If wiped is true, its disk is lost too.
func (m *lagging) crash(wiped bool) {
	m.T.Helper()
	m.link.cut.Store(true)
	left := nodetest.Disk(m.T)
	for try := 0; !wiped; try++ {
		err := os.CopyFS(left, os.DirFS(m.Config.DataDir))
		if err == nil {
			break
		}
		if try == 9 { // retry, because the copy fails while a file is being replaced
			m.T.Fatal(err)
		}
		left = nodetest.Disk(m.T)
	}
	m.Stop()
	m.Config.DataDir, m.up = left, false
}

// taken returns the net tokens taken from a key's bucket, summed over its slots.
func (m *lagging) taken(key string) (sum int64) {
	m.T.Helper()
	b, err := m.Look("hourly", key)
	if err != nil {
		m.T.Fatal(err)
	}
	for _, s := range b.Slots {
		sum += int64((s.Taken - s.Credited) / crdt.Token)
	}
	return sum
}

// A node is killed right after a snapshot, so its next run sees KV as it was a minute earlier,
// which at first is empty. With its disk, the node has all usage as soon as it is ready. Without
// it, the node has it once KV has caught up. Takes in the meantime count as well.
func TestARestartWithinTheLagOfKV(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, wiped := range []bool{false, true} {
		for _, lives := range []int{1, 3} {
			t.Run(fmt.Sprintf("wiped=%v, restarts=%d", wiped, lives), func(t *testing.T) {
				harness.Bubble(t, func(t *testing.T, net *memnet.Network) { restartWithinLag(t, net, wiped, lives) })
			})
		}
	}
}

// restartWithinLag crashes one node lives times shortly after a snapshot, and checks its usage
// after each start.
func restartWithinLag(t *testing.T, net *memnet.Network, wiped bool, lives int) {
	server := kv.New(kv.Config{Lag: kvShows})
	m := newLagging(t, net, 0, server)
	m.begin()
	m.AwaitReady()
	total := int64(0)
	for range lives {
		for range 3 {
			m.MustTake("hourly", "alice", 40)
			total += 40
			if err := m.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(7 * time.Second)
		}
		m.crash(wiped)
		m.begin()
		m.AwaitReady()
		if got := m.taken("alice"); !wiped && got != total {
			t.Errorf("ready with %d taken, %d were stored on the disk", got, total)
		}
	}
	time.Sleep(reads)
	if got := m.taken("alice"); got != total {
		t.Errorf("%d taken, %d were stored", got, total)
	}
	time.Sleep(20 * time.Minute) // reconciliation deletes the values of earlier runs
	m.crash(true)
	m.begin()
	m.AwaitReady()
	if got := m.taken("alice"); got != total {
		t.Errorf("%d taken after the reconciles, %d were stored", got, total)
	}
	if keys := len(server.Dump()); keys > 2*3 { // only the limits and one segment of buckets may remain, from this start of the node and the previous one
		t.Errorf("%d keys in KV", keys)
	}
	m.Stop()
}

// Nodes that share an eventually consistent KV take tokens, save snapshots, crash and restart at
// random, with or without their disks. Whatever all of them had saved at some point must never be
// lost, although KV may need time to show it.
func TestWhatALaggingKVHoldsIsNeverLost(t *testing.T) {
	seeds.Run(t, 4, func(t *testing.T, seed uint64) {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) { lagStory(t, net, seed) })
	})
}

func lagStory(t *testing.T, net *memnet.Network, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	server := kv.New(kv.Config{Lag: kvShows, Stale: 0.3 + 0.7*rng.Float64(), Seed: seed, EmptyPages: true})
	var ms []*lagging
	for i := range 1 + rng.IntN(3) {
		m := newLagging(t, net, i, server)
		if i > 0 {
			m.Config.Join = []string{ms[0].Addr}
		}
		m.begin()
		ms = append(ms, m)
	}
	keys := []string{"alice", "bob", "carol", "dave", "erin", "frank"}
	floor, given := map[string]int64{}, map[string]int64{}
	check := func(what string) {
		t.Helper()
		server.Heal()
		startStopped(ms)
		time.Sleep(reads)
		for _, m := range ms {
			for _, key := range keys {
				if got := m.taken(key); got < floor[key] || got > given[key] {
					t.Errorf("%s: %s of %d: %d taken of %s, stored were %d, given %d", what, m.Config.Node, len(ms), got, key, floor[key], given[key])
				}
			}
		}
	}
	for step := range 40 {
		time.Sleep(time.Duration(rng.IntN(25)) * time.Second)
		m := ms[rng.IntN(len(ms))]
		switch do := rng.IntN(13); {
		case do < 3:
			if m.isReady() {
				key, cost := keys[rng.IntN(len(keys))], int64(1+rng.IntN(5))
				m.MustTake("hourly", key, cost)
				given[key] += cost
			}
		case do < 7:
			storeAll(ms, keys, floor)
		case do < 9 && m.up:
			m.crash(rng.IntN(2) == 0)
		case do < 10: // crash all nodes at once
			crashRunning(ms, rng.IntN(2) == 0)
		case do < 11:
			if !m.up {
				m.begin()
			}
		case do < 12:
			ops := []string{"put", "put", "delete", "get", "list", ""}
			server.Fault(kv.Fault{Op: ops[rng.IntN(len(ops))], Kind: kv.Failure, For: time.Duration(rng.IntN(200)) * time.Second})
		default:
			if rng.IntN(3) == 0 {
				check(fmt.Sprint("step ", step))
			}
		}
	}
	check("the end")
	if n := server.Stats().Total(); n > 3*40*25+200 {
		t.Errorf("%d calls of KV", n)
	}
	for _, m := range ms {
		m.Stop()
	}
}

// isReady reports whether the node is running and ready.
func (m *lagging) isReady() bool {
	if !m.up {
		return false
	}
	ready, _ := m.Ready()
	return ready
}

// startStopped starts the nodes that are down, and waits until all nodes are ready.
func startStopped(ms []*lagging) {
	for _, m := range ms {
		if !m.up {
			m.begin()
		}
	}
	for _, m := range ms {
		m.AwaitReady()
	}
}

// crashRunning crashes all nodes that are running. If wiped is true, they lose their disks.
func crashRunning(ms []*lagging, wiped bool) {
	for _, m := range ms {
		if m.up {
			m.crash(wiped)
		}
	}
}

// storeAll waits for gossip, and makes all running nodes save a snapshot. If that succeeds, it
// raises floor to their usage of each key, which must never be lost from then on.
func storeAll(ms []*lagging, keys []string, floor map[string]int64) {
	time.Sleep(2 * time.Second) // wait for gossip
	var up []*lagging
	for _, m := range ms {
		if !m.up {
			continue
		}
		if ok, _ := m.Ready(); !ok || m.Snapshot(m.T.Context()) != nil {
			return
		}
		up = append(up, m)
	}
	for _, m := range up {
		if m.Stats().AliveMembers < len(up) { // nodes that do not see each other disagree about who saves a segment
			return
		}
		for _, key := range keys {
			floor[key] = max(floor[key], m.taken(key))
		}
	}
}
