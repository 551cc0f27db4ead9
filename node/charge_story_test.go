package node

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/memnet"
)

// quotaNodes share a quota, and a limit that refills.
func quotaNodes(t *testing.T, net *memnet.Network, count int, window crdt.Window) []*life {
	ms := newLives(t, net, count, func(c *config.Config) {
		c.Limits = []crdt.Definition{
			{Name: "llm", Capacity: 1_000_000 * crdt.Token, Window: window, MaxBuckets: 1000},
			{Name: "rate", Capacity: 100 * crdt.Token, Rate: mustRate(t, "10"), MaxBuckets: 1000},
		}
	})
	time.Sleep(10 * time.Second) // the nodes agree on the time
	return ms
}

func (m *life) used(limit string) float64 {
	m.t.Helper()
	b, err := m.Look(limit, "acme")
	if err != nil {
		m.t.Fatal(err)
	}
	return b.Used.Tokens()
}

// Two gateways reserve for calls that use up to 25 times their estimate. One node is cut off for a while, and another one crashes. In
// the end all nodes count what was really used, to the token.
func TestWhatWasUsedIsCountedToTheToken(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		ms, r := quotaNodes(t, net, 3, crdt.Year), rand.New(rand.NewPCG(1, 1))
		total := int64(0)
		type call struct {
			id   string
			used int64
			ends time.Time
		}
		var open []call
		began := time.Now()
		for i := 0; time.Since(began) < time.Minute; i++ {
			at := time.Since(began)
			gateway := ms[i%2]
			switch {
			case i == 150:
				part(net, true, ms[1], ms[0], ms[2])
			case i == 400:
				part(net, false, ms[1], ms[0], ms[2])
			}
			if at < 45*time.Second {
				out, err := gateway.Reserve("llm", "acme", 10, 30*time.Second)
				if err != nil {
					t.Fatal(err)
				}
				if out.Take.Allowed {
					open = append(open, call{out.ID, r.Int64N(251), time.Now().Add(time.Duration(r.Int64N(int64(10 * time.Second))))})
				}
			}
			kept := open[:0]
			for _, c := range open {
				if time.Now().Before(c.ends) {
					kept = append(kept, c)
					continue
				}
				ms[r.IntN(2)].settle(c.id, c.used)
				total += c.used
			}
			open = kept
			if i == 300 {
				kill(ms[2]) // which served nobody
			}
			time.Sleep(70 * time.Millisecond)
		}
		time.Sleep(40 * time.Second)
		for _, m := range ms[:2] {
			if used := m.used("llm"); used != float64(total) || len(open) > 0 {
				t.Errorf("%s counts %v, and %d were used; %d calls are open", m.cfg.Node, used, total, len(open))
			}
		}
		stopAll(ms[:2]...)
	})
}

// A key that uses five times what it reserves still gets its rate: what it owes is paid first.
func TestSettlementsAboveTheEstimateKeepToTheRate(t *testing.T) {
	skipIfShort(t)
	bubble(t, func(t *testing.T, net *memnet.Network) {
		ms, r, used := quotaNodes(t, net, 3, crdt.Year), rand.New(rand.NewPCG(2, 2)), int64(0)
		const lasts = 10 * time.Minute
		for began, i := time.Now(), 0; time.Since(began) < lasts; i++ {
			m := ms[i%3]
			out, err := m.Reserve("rate", "acme", 4, time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			if out.Take.Allowed {
				n := r.Int64N(21)
				m.settle(out.ID, n)
				used += n
			}
			time.Sleep(100 * time.Millisecond)
		}
		lawful := 100 + 10*lasts.Seconds()
		if ratio := float64(used) / lawful; ratio > 1.02 || ratio < 0.98 {
			t.Errorf("%d were used, %.3f of the limit", used, ratio)
		}
		stopAll(ms...)
	})
}

// What a reservation gives back belongs to the quota that it was taken from. What exceeds the estimate counts now.
func TestALateSettlementGivesNoNewQuota(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		m := quotaNodes(t, net, 1, crdt.Minute)[0]
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(58 * time.Second)))
		less, more, never := m.reserve("acme", 400, 30*time.Second), m.reserve("acme", 400, 30*time.Second), m.reserve("acme", 400, 5*time.Second)
		time.Sleep(4 * time.Second)
		if _, err := m.Take("llm", "acme", 1000); err != nil {
			t.Fatal(err)
		}
		m.settle(less.ID, 10)
		m.settle(more.ID, 450)
		time.Sleep(time.Until(never.Expires) + 2*time.Second)
		if used := m.used("llm"); math.Abs(used-1050) > 0 {
			t.Errorf("%v are used in the new minute, want 1000, and 50 beyond an estimate", used)
		}
		m.stop()
	})
}

// One clock is minutes ahead. What its node hears of the others' reservations has not ended for it.
func TestDeadlinesGoByTheCommonClock(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		ahead := []time.Duration{0, 0, 7 * time.Minute}
		i := 0
		ms := newLives(t, net, 3, func(c *config.Config) {
			c.Limits = append(c.Limits, definition(t, "llm", 1_000_000, "1/h"))
			c.WallAhead = ahead[i]
			i++
		})
		time.Sleep(10 * time.Second)
		out := ms[0].reserve("acme", 400, time.Minute)
		time.Sleep(2 * time.Second)
		ms[2].settle(out.ID, 100)
		bears(t, "settled on a node with a wrong clock", map[string]float64{"acme": 100}, ms...)
		stopAll(ms...)
	})
}
