package node

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/reserve"
	"github.com/openclaw/edge/testnet/memnet"
)

// reservers are nodes that share a limit of a million tokens, of which next to none come back by themselves.
func reservers(t *testing.T, net *memnet.Network, count int) []*life {
	ms := newLives(t, net, count, func(c *config.Config) {
		c.Limits = append(c.Limits, definition(t, "llm", 1_000_000, "1/h"))
		c.RoundRegion, c.RoundWAN, c.Tick = 500*time.Millisecond, 500*time.Millisecond, 200*time.Millisecond
	})
	time.Sleep(2 * time.Second)
	return ms
}

func (m *life) reserve(key string, cost int64, ttl time.Duration) reserve.Reserved {
	m.t.Helper()
	out, err := m.Reserve("llm", key, cost, ttl)
	if err != nil || !out.Take.Allowed {
		m.t.Fatalf("reserve %d of %s at %s: %+v, %v", cost, key, m.cfg.Node, out, err)
	}
	return out
}

func (m *life) settle(id string, used int64) {
	m.t.Helper()
	if _, err := m.Settle(id, used); err != nil {
		m.t.Fatalf("settle with %d at %s: %v", used, m.cfg.Node, err)
	}
}

// bears waits until all nodes agree on what each key's bucket bears.
func bears(t *testing.T, what string, want map[string]float64, ms ...*life) {
	t.Helper()
	for key, want := range want {
		var got []float64
		for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			got = got[:0]
			for _, m := range ms {
				got = append(got, 1_000_000-m.level("llm", key))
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

// A reservation outlives a crash of its node, and one of all nodes. Whenever it is settled, that counts once.
func TestAReservationOutlivesCrashes(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := reservers(t, net, 3)
		ids := map[string]string{}
		for _, key := range []string{"before", "meanwhile", "after", "late", "never"} {
			ids[key] = ms[0].reserve(key, 500, 10*time.Minute).ID
		}
		abandoned := ms[0].reserve("abandoned", 500, 10*time.Second)
		ms[1].settle(ids["before"], 100)
		time.Sleep(2 * time.Second) // a round: what was not told is lost with a crash
		kill(ms[0])
		time.Sleep(5 * time.Second)
		ms[1].settle(ids["meanwhile"], 900)
		bears(t, "its node is down", map[string]float64{"before": 100, "meanwhile": 900}, ms[1:]...)
		ms[0].start()
		time.Sleep(time.Until(abandoned.Expires))
		bears(t, "its node is back", map[string]float64{"before": 100, "meanwhile": 900, "after": 500, "abandoned": 0}, ms...)

		time.Sleep(ms[0].cfg.Persist.SnapshotEvery * 5 / 4)
		kill(ms...)
		startAll(ms...)
		ms[2].settle(ids["after"], 2000)
		for _, m := range ms {
			m.settle(ids["before"], 100)
			m.settle(ids["meanwhile"], 900)
		}
		bears(t, "all have started again", map[string]float64{"before": 100, "meanwhile": 900, "after": 2000, "never": 500}, ms...)
		time.Sleep(10 * time.Minute)
		ms[1].settle(ids["late"], 70)
		bears(t, "in the end", map[string]float64{"before": 100, "meanwhile": 900, "after": 2000, "late": 70, "never": 0}, ms...)
		stopAll(ms...)
	})
}

// When its node is silent, has left or was forgotten, another one answers for a reservation. Behind a cut each side has one, and
// once the sides meet, it counts once.
func TestAnotherNodeAnswersForWhoIsGone(t *testing.T) {
	for _, forgotten := range []bool{false, true} {
		t.Run(fmt.Sprint("forgotten=", forgotten), func(t *testing.T) {
			bubble(t, func(t *testing.T, net *memnet.Network) {
				ms := reservers(t, net, 3)
				var ids []string
				for i := range 5 {
					ids = append(ids, ms[0].reserve(fmt.Sprint("key-", i), 500, 50*time.Second).ID)
				}
				time.Sleep(2 * time.Second)
				ms[1].settle(ids[0], 100) // before it goes
				time.Sleep(3 * time.Second)
				if forgotten {
					kill(ms[0])
					time.Sleep(5 * time.Second)
					ms[1].settle(ids[1], 900) // while it is dead, and a member
					time.Sleep(5 * time.Second)
					bears(t, "dead, and a member", map[string]float64{"key-1": 900}, ms[1:]...)
					if err := ms[2].Forget("edge-0", false); err != nil {
						t.Fatal(err)
					}
				} else {
					ms[0].stop()
					ms[1].settle(ids[1], 900)
				}
				time.Sleep(time.Second)
				part(net, true, ms[1], ms[2])
				time.Sleep(5 * time.Second)
				for i, m := range ms[1:] {
					m.settle(ids[2], 100)
					m.settle(ids[3], int64(700-100*i))
				}
				time.Sleep(10 * time.Second)
				if sum := ms[1].level("llm", "key-2") + ms[2].level("llm", "key-2"); math.Abs(sum-2_000_000+100+100) > 2 {
					t.Errorf("a settlement that both sides heard does not count on each: %v are left in both buckets", sum)
				}
				part(net, false, ms[1], ms[2])
				want := map[string]float64{"key-0": 100, "key-1": 900, "key-2": 100, "key-3": 700, "key-4": 500}
				bears(t, "after the cut", want, ms[1:]...)
				time.Sleep(30 * time.Second)
				want["key-4"] = 0
				bears(t, "in the end", want, ms[1:]...)
				stopAll(ms[1:]...)
			})
		})
	}
}

// All nodes were down for longer than a reservation is remembered. An estimate that nobody settled comes back all the same, once: also if
// its node starts after the others.
func TestAnEstimateComesBackHoweverLate(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := quotaNodes(t, net, 3, crdt.Year)
		ms[0].reserve("never", 500, time.Minute)
		ms[1].settle(ms[0].reserve("settled", 500, time.Minute).ID, 100)
		time.Sleep(ms[0].cfg.Persist.SnapshotEvery * 5 / 4)
		kill(ms...)
		time.Sleep(40 * 24 * time.Hour)
		startAll(ms[1:]...)
		time.Sleep(10 * time.Second)
		bears(t, "two nodes have started", map[string]float64{"never": 0, "settled": 100}, ms[1:]...)
		if _, err := ms[1].Take("llm", "never", 700); err != nil {
			t.Fatal(err)
		}
		ms[0].start()
		time.Sleep(10 * time.Second)
		bears(t, "its own node too", map[string]float64{"never": 700, "settled": 100}, ms...)
		stopAll(ms...)
	})
}

// A node was down for longer than a reservation is remembered, and the others went on. What its disk says of an estimate is done: another node
// has given it back. That happens once, also if two nodes were down.
func TestAnEstimateComesBackOnceThoughItsNodeWasAway(t *testing.T) {
	skipIfShort(t)
	bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := quotaNodes(t, net, 3, crdt.Year)
		settled := ms[0].reserve("settled", 500, time.Minute)
		ms[0].reserve("never", 500, time.Minute)
		time.Sleep(ms[0].cfg.Persist.SnapshotEvery * 5 / 4)
		kill(ms[0])
		time.Sleep(5 * time.Second)
		ms[1].settle(settled.ID, 100)
		if _, err := ms[1].Take("llm", "never", 700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		kill(ms[1])
		time.Sleep(8 * time.Minute)
		want := map[string]float64{"never": 700, "settled": 100}
		bears(t, "two nodes are away", want, ms[2])
		startAll(ms[:2]...)
		time.Sleep(10 * time.Second)
		bears(t, "they are back", want, ms...)
		stopAll(ms...)
	})
}
