package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// untilQuiet is long enough for debts to refill, and for the sweep to compact every bucket with many dead slots. Nodes differ while a compaction is
// being gossiped.
const untilQuiet = time.Minute

// This test runs everything concurrently on three nodes: takes, batches, credits, reads, scrapes, floods that evict buckets, failover, pauses, and
// reloads that change, remove and restore limits. A fourth node gets requests while it starts. The race detector must find nothing, and all nodes
// must have the same state once the load has ended.
func TestEverythingAtOnce(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := harness.StartCluster(t, net, 3, func(c *config.Config) { c.Limits = someLimits(t, nil) })
		ctx, rest := context.WithTimeout(t.Context(), 4*time.Second)
		defer rest()
		var g sync.WaitGroup
		busy := func(pause time.Duration, do func(r *rand.Rand)) {
			g.Go(func() {
				for r := rand.New(rand.NewPCG(1, 2)); ctx.Err() == nil; time.Sleep(pause) {
					do(r)
				}
			})
		}
		var version atomic.Uint64
		version.Store(1)
		for i, m := range ms {
			for range 2 {
				busy(time.Millisecond, func(r *rand.Rand) { spend(t, m.Node, r) })
			}
			busy(3*time.Millisecond, func(*rand.Rand) { m.Stats(); m.Cluster(); m.Limits() })
			busy(100*time.Millisecond, func(r *rand.Rand) { m.SetFailover(r.IntN(2) == 0); m.SetRefillPaused(r.IntN(4) == 0) })
			busy(time.Duration(40+i*7)*time.Millisecond, func(r *rand.Rand) {
				var late *api.Refusal // a refusal means that a newer config has arrived from another node
				if err := m.Replace(someLimits(t, r), version.Add(1)); err != nil && !errors.As(err, &late) {
					t.Error(err)
				}
			})
		}
		fourth := harness.NewMachine(t, net, 3, t.TempDir()) // its second start finds data on its disk
		fourth.Config.Join, fourth.Config.Limits = []string{ms[0].Addr}, someLimits(t, nil)
		busy(0, func(r *rand.Rand) {
			fourth.Launch()
			for range 300 {
				fourth.Stats()
				fourth.Cluster()
				spend(t, fourth.Node, r)
				time.Sleep(time.Millisecond)
			}
			fourth.Stop()
		})
		g.Wait()
		for _, m := range ms {
			m.SetFailover(false)
			m.SetRefillPaused(false)
		}
		if err := ms[0].Replace(someLimits(t, nil), version.Add(1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(untilQuiet)
		for i := range 30 {
			for _, m := range ms { // take on every node, so that each gossips its copy of the bucket
				m.MustTake("hot", fmt.Sprint("key-", i), 1)
			}
		}
		time.Sleep(untilQuiet)
		wantSameSlots(t, ms)
		harness.StopAll(ms...)
	})
}

// wantSameSlots checks that all nodes have the same slots for each of the 30 hot keys.
func wantSameSlots(t *testing.T, ms []*harness.Machine) {
	for i := range 30 {
		first := slotsOf(ms[0], fmt.Sprint("key-", i))
		for _, m := range ms[1:] {
			if other := slotsOf(m, fmt.Sprint("key-", i)); !slices.Equal(first, other) {
				t.Errorf("key-%d is %+v at edge-0, and %+v at %s", i, first, other, m.Config.Node)
			}
		}
	}
}

func slotsOf(m *harness.Machine, key string) []limiter.SlotInfo {
	b, err := m.Look("hot", key)
	if err != nil {
		m.T.Fatal(err)
	}
	slices.SortFunc(b.Slots, func(a, b limiter.SlotInfo) int { return strings.Compare(a.Writer, b.Writer) })
	return b.Slots
}

// someLimits returns a random set of limits. If r is nil, it returns the set that all nodes begin and end with.
func someLimits(t *testing.T, r *rand.Rand) []crdt.Definition {
	hot, cold := fixture.Definition(t, "hot", 500, "100"), fixture.Definition(t, "cold", 50, "1000")
	cold.MaxBuckets, cold.Policy = 300, crdt.Share
	cold.Backup = &crdt.Backup{Capacity: 10 * crdt.Token, Rate: fixture.MustRate(t, "1")}
	if r != nil {
		hot.Capacity = crdt.Milli(100+r.IntN(900)) * crdt.Token
		hot.Rate = fixture.MustRate(t, fmt.Sprint(1+r.IntN(500)))
		hot.Policy = crdt.Policy(r.IntN(crdt.Policies))
		cold.MaxBuckets = uint32(1 + r.IntN(500))
		if r.IntN(3) == 0 {
			cold.Name = fmt.Sprint("new-", r.IntN(1000))
		}
	}
	return []crdt.Definition{hot, cold}
}

// spend makes one request of a random kind.
func spend(t *testing.T, n *inside.Node, r *rand.Rand) {
	limit, key := "hot", fmt.Sprint("key-", r.IntN(30))
	if r.IntN(2) == 0 {
		limit, key = "cold", fmt.Sprint("stranger-", r.IntN(5000))
	}
	var err error
	switch r.IntN(8) {
	case 0:
		_, err = n.Credit(limit, key, 1)
	case 1:
		_, err = n.Look(limit, key)
	case 2, 3:
		var asks []limiter.Ask
		for _, key := range []string{key, "key-1", key, key + "x"} {
			if l := n.Find(limit); l != nil {
				asks = append(asks, limiter.Ask{Key: key, Decision: limiter.Decision{Limit: l, Cost: 2}})
			}
		}
		n.Draw(asks)
	default:
		_, err = n.Take(limit, key, 1)
	}
	if err != nil && !errors.Is(err, limiter.ErrUnknownLimit) {
		t.Error(err)
	}
}
