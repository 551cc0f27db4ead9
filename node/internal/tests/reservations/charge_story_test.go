package reservations

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// quotaNodes starts a cluster with the quota llm and the rate limit rate.
func quotaNodes(t *testing.T, net *memnet.Network, count int, window crdt.Window) []*harness.Machine {
	ms := harness.StartCluster(t, net, count, func(c *config.Config) {
		c.Limits = []crdt.Definition{
			{Name: "llm", Capacity: 1_000_000 * crdt.Token, Window: window, MaxBuckets: 1000},
			{Name: "rate", Capacity: 100 * crdt.Token, Rate: fixture.MustRate(t, "10"), MaxBuckets: 1000},
		}
	})
	time.Sleep(10 * time.Second) // wait until the nodes agree on the time
	return ms
}

func usedTokens(m *harness.Machine, limit string) float64 {
	m.T.Helper()
	b, err := m.Look(limit, "acme")
	if err != nil {
		m.T.Fatal(err)
	}
	return b.Used.Tokens()
}

// openCall is a call that has a reservation, and settles it when the call ends.
type openCall struct {
	id   string
	used int64
	ends time.Time
}

// Two gateways reserve tokens for calls that use up to 25 times their estimate. One node is cut off
// for a while, and another crashes. In the end, all nodes must count exactly what was used.
func TestWhatWasUsedIsCountedToTheToken(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms, r := quotaNodes(t, net, 3, crdt.Year), rand.New(rand.NewPCG(1, 1))
		total := int64(0)
		var open []openCall
		began := time.Now()
		for i := 0; time.Since(began) < time.Minute; i++ {
			at := time.Since(began)
			gateway := ms[i%2]
			switch {
			case i == 150:
				harness.Partition(net, true, ms[1], ms[0], ms[2])
			case i == 400:
				harness.Partition(net, false, ms[1], ms[0], ms[2])
			}
			if at < 45*time.Second {
				out, err := gateway.Reserve("llm", "acme", 10, 30*time.Second)
				if err != nil {
					t.Fatal(err)
				}
				if out.Take.Allowed {
					open = append(open, openCall{out.ID, r.Int64N(251), time.Now().Add(time.Duration(r.Int64N(int64(10 * time.Second))))})
				}
			}
			var used int64
			open, used = settleEnded(ms[:2], r, open)
			total += used
			if i == 300 {
				harness.Kill(ms[2]) // this node has served no requests
			}
			time.Sleep(70 * time.Millisecond)
		}
		time.Sleep(40 * time.Second)
		for _, m := range ms[:2] {
			if used := usedTokens(m, "llm"); used != float64(total) || len(open) > 0 {
				t.Errorf("%s counts %v, and %d were used; %d calls are open", m.Config.Node, used, total, len(open))
			}
		}
		harness.StopAll(ms[:2]...)
	})
}

// settleEnded settles each call that has ended on a random node. It returns the remaining calls,
// and the tokens that it has settled.
func settleEnded(ms []*harness.Machine, r *rand.Rand, open []openCall) (kept []openCall, total int64) {
	kept = open[:0]
	for _, c := range open {
		if time.Now().Before(c.ends) {
			kept = append(kept, c)
			continue
		}
		mustSettle(ms[r.IntN(len(ms))], c.id, c.used)
		total += c.used
	}
	return kept, total
}

// A key that uses five times what it reserves is still held to its rate, because its debt is repaid
// first.
func TestSettlementsAboveTheEstimateKeepToTheRate(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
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
				mustSettle(m, out.ID, n)
				used += n
			}
			time.Sleep(100 * time.Millisecond)
		}
		lawful := 100 + 10*lasts.Seconds()
		if ratio := float64(used) / lawful; ratio > 1.02 || ratio < 0.98 {
			t.Errorf("%d were used, %.3f of the limit", used, ratio)
		}
		harness.StopAll(ms...)
	})
}

// A refund goes to the window that the estimate was taken from. Usage above the estimate counts in
// the current window.
func TestALateSettlementGivesNoNewQuota(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		m := quotaNodes(t, net, 1, crdt.Minute)[0]
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(58 * time.Second)))
		less, more, never := mustReserve(m, "acme", 400, 30*time.Second), mustReserve(m, "acme", 400, 30*time.Second), mustReserve(m, "acme", 400, 5*time.Second)
		time.Sleep(4 * time.Second)
		if _, err := m.Take("llm", "acme", 1000); err != nil {
			t.Fatal(err)
		}
		mustSettle(m, less.ID, 10)
		mustSettle(m, more.ID, 450)
		time.Sleep(time.Until(never.Expires) + 2*time.Second)
		if used := usedTokens(m, "llm"); math.Abs(used-1050) > 0 {
			t.Errorf("%v are used in the new minute, want 1000, and 50 beyond an estimate", used)
		}
		m.Stop()
	})
}

// One node's wall clock is minutes ahead. It must not treat the reservations of other nodes as expired.
func TestDeadlinesGoByTheCommonClock(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ahead := []time.Duration{0, 0, 7 * time.Minute}
		i := 0
		ms := harness.StartCluster(t, net, 3, func(c *config.Config) {
			c.Limits = append(c.Limits, fixture.Definition(t, "llm", 1_000_000, "1/h"))
			c.WallAhead = ahead[i]
			i++
		})
		time.Sleep(10 * time.Second)
		out := mustReserve(ms[0], "acme", 400, time.Minute)
		time.Sleep(2 * time.Second)
		mustSettle(ms[2], out.ID, 100)
		bears(t, "settled on a node with a wrong clock", map[string]float64{"acme": 100}, ms...)
		harness.StopAll(ms...)
	})
}
