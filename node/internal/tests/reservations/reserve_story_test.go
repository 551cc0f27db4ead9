package reservations

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// reservers starts a cluster with the limit llm, which has a million tokens and hardly refills.
func reservers(t *testing.T, net *memnet.Network, count int) []*harness.Machine {
	ms := harness.StartCluster(t, net, count, func(c *config.Config) {
		c.Limits = append(c.Limits, fixture.Definition(t, "llm", 1_000_000, "1/h"))
		c.RoundRegion, c.RoundWAN, c.Tick = 500*time.Millisecond, 500*time.Millisecond, 200*time.Millisecond
	})
	time.Sleep(2 * time.Second)
	return ms
}

func mustReserve(m *harness.Machine, key string, cost int64, ttl time.Duration) reserve.Reserved {
	m.T.Helper()
	out, err := m.Reserve("llm", key, cost, ttl)
	if err != nil || !out.Take.Allowed {
		m.T.Fatalf("reserve %d of %s at %s: %+v, %v", cost, key, m.Config.Node, out, err)
	}
	return out
}

func mustSettle(m *harness.Machine, id string, used int64) {
	m.T.Helper()
	if _, err := m.Settle(id, used); err != nil {
		m.T.Fatalf("settle with %d at %s: %v", used, m.Config.Node, err)
	}
}

// bears waits until all nodes report the wanted usage for each key of the limit llm.
func bears(t *testing.T, what string, want map[string]float64, ms ...*harness.Machine) {
	t.Helper()
	for key, want := range want {
		var got []float64
		for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			got = got[:0]
			for _, m := range ms {
				got = append(got, 1_000_000-m.Level("llm", key))
			}
			if !slices.ContainsFunc(got, func(g float64) bool { return math.Abs(g-want) > 1 }) {
				got = nil
				break
			}
		}
		if got != nil {
			t.Errorf("%s: the buckets of %s bear %v, want %v", what, key, got, want)
		}
	}
}

// A reservation survives a crash of its node, and a crash of all nodes. Its settlement counts once,
// whenever it arrives.
func TestAReservationOutlivesCrashes(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := reservers(t, net, 3)
		ids := map[string]string{}
		for _, key := range []string{"before", "meanwhile", "after", "late", "never"} {
			ids[key] = mustReserve(ms[0], key, 500, 10*time.Minute).ID
		}
		abandoned := mustReserve(ms[0], "abandoned", 500, 10*time.Second)
		mustSettle(ms[1], ids["before"], 100)
		time.Sleep(2 * time.Second) // wait for gossip, because a crash loses what has not been sent
		harness.Kill(ms[0])
		time.Sleep(5 * time.Second)
		mustSettle(ms[1], ids["meanwhile"], 900)
		bears(t, "its node is down", map[string]float64{"before": 100, "meanwhile": 900}, ms[1:]...)
		ms[0].Start()
		time.Sleep(time.Until(abandoned.Expires))
		bears(t, "its node is back", map[string]float64{"before": 100, "meanwhile": 900, "after": 500, "abandoned": 0}, ms...)

		time.Sleep(ms[0].Config.Persist.SnapshotEvery * 5 / 4)
		harness.Kill(ms...)
		harness.StartAll(ms...)
		mustSettle(ms[2], ids["after"], 2000)
		for _, m := range ms {
			mustSettle(m, ids["before"], 100)
			mustSettle(m, ids["meanwhile"], 900)
		}
		bears(t, "all have started again", map[string]float64{"before": 100, "meanwhile": 900, "after": 2000, "never": 500}, ms...)
		time.Sleep(10 * time.Minute)
		mustSettle(ms[1], ids["late"], 70)
		bears(t, "in the end", map[string]float64{"before": 100, "meanwhile": 900, "after": 2000, "late": 70, "never": 0}, ms...)
		harness.StopAll(ms...)
	})
}

// When a reservation's node is unreachable, has left or was removed, another node takes the
// reservation over. During a partition, each side has such a node, and the settlement still counts
// once after the sides meet.
func TestAnotherNodeAnswersForWhoIsGone(t *testing.T) {
	for _, forgotten := range []bool{false, true} {
		t.Run(fmt.Sprint("forgotten=", forgotten), func(t *testing.T) {
			harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
				ms := reservers(t, net, 3)
				var ids []string
				for i := range 5 {
					ids = append(ids, mustReserve(ms[0], fmt.Sprint("key-", i), 500, 50*time.Second).ID)
				}
				time.Sleep(2 * time.Second)
				mustSettle(ms[1], ids[0], 100) // before the reservation's node goes away
				time.Sleep(3 * time.Second)
				if forgotten {
					harness.Kill(ms[0])
					time.Sleep(5 * time.Second)
					mustSettle(ms[1], ids[1], 900) // while that node is dead, but still a member
					time.Sleep(5 * time.Second)
					bears(t, "dead, and a member", map[string]float64{"key-1": 900}, ms[1:]...)
					if err := ms[2].Forget("edge-0", false); err != nil {
						t.Fatal(err)
					}
				} else {
					ms[0].Stop()
					mustSettle(ms[1], ids[1], 900)
				}
				time.Sleep(time.Second)
				harness.Partition(net, true, ms[1], ms[2])
				time.Sleep(5 * time.Second)
				for i, m := range ms[1:] {
					mustSettle(m, ids[2], 100)
					mustSettle(m, ids[3], int64(700-100*i))
				}
				time.Sleep(10 * time.Second)
				if sum := ms[1].Level("llm", "key-2") + ms[2].Level("llm", "key-2"); math.Abs(sum-2_000_000+100+100) > 2 {
					t.Errorf("a settlement that both sides heard does not count on each: %v are left in both buckets", sum)
				}
				harness.Partition(net, false, ms[1], ms[2])
				want := map[string]float64{"key-0": 100, "key-1": 900, "key-2": 100, "key-3": 700, "key-4": 500}
				bears(t, "after the cut", want, ms[1:]...)
				time.Sleep(30 * time.Second)
				want["key-4"] = 0
				bears(t, "in the end", want, ms[1:]...)
				harness.StopAll(ms[1:]...)
			})
		})
	}
}

// All nodes were down for longer than a reservation is remembered. An estimate that nobody has
// settled is still refunded exactly once, even if its node starts after the others.
func TestAnEstimateComesBackHoweverLate(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := quotaNodes(t, net, 3, crdt.Year)
		mustReserve(ms[0], "never", 500, time.Minute)
		mustSettle(ms[1], mustReserve(ms[0], "settled", 500, time.Minute).ID, 100)
		time.Sleep(ms[0].Config.Persist.SnapshotEvery * 5 / 4)
		harness.Kill(ms...)
		time.Sleep(40 * 24 * time.Hour)
		harness.StartAll(ms[1:]...)
		time.Sleep(10 * time.Second)
		bears(t, "two nodes have started", map[string]float64{"never": 0, "settled": 100}, ms[1:]...)
		if _, err := ms[1].Take("llm", "never", 700); err != nil {
			t.Fatal(err)
		}
		ms[0].Start()
		time.Sleep(10 * time.Second)
		bears(t, "its own node too", map[string]float64{"never": 700, "settled": 100}, ms...)
		harness.StopAll(ms...)
	})
}

// A node was down for longer than a reservation is remembered, while the others kept running. Its
// disk still has an open estimate that another node has already refunded. It must not be refunded
// again, even if two nodes were down.
func TestAnEstimateComesBackOnceThoughItsNodeWasAway(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := quotaNodes(t, net, 3, crdt.Year)
		settled := mustReserve(ms[0], "settled", 500, time.Minute)
		mustReserve(ms[0], "never", 500, time.Minute)
		time.Sleep(ms[0].Config.Persist.SnapshotEvery * 5 / 4)
		harness.Kill(ms[0])
		time.Sleep(5 * time.Second)
		mustSettle(ms[1], settled.ID, 100)
		if _, err := ms[1].Take("llm", "never", 700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		harness.Kill(ms[1])
		time.Sleep(8 * time.Minute)
		want := map[string]float64{"never": 700, "settled": 100}
		bears(t, "two nodes are away", want, ms[2])
		harness.StartAll(ms[:2]...)
		time.Sleep(10 * time.Second)
		bears(t, "they are back", want, ms...)
		harness.StopAll(ms...)
	})
}
