package reservations

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// gatewayNodes starts a cluster with the group chat, which limits tokens, money and concurrent calls.
func gatewayNodes(t *testing.T, net *memnet.Network, count int, inFlight int64) []*harness.Machine {
	ms := harness.StartCluster(t, net, count, func(c *config.Config) {
		chat := []string{"chat"}
		c.Limits = []crdt.Definition{
			{Name: "gpu", Capacity: crdt.Milli(inFlight) * crdt.Token, MaxBuckets: 1000, Settings: crdt.Settings{InFlight: true}, Groups: chat},
			{Name: "money", Capacity: 1_000_000_000 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 1000, Settings: crdt.Settings{Amount: "usd_micros"}, Groups: chat},
			{Name: "tokens", Capacity: 1_000_000_000 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 1000, Settings: crdt.Settings{Amount: "tokens"}, Groups: chat},
		}
	})
	time.Sleep(10 * time.Second) // wait until the nodes agree on the time
	return ms
}

// beginCall reserves tokens for a call, and returns the reservation's ID, or "" if a limit denies it.
func beginCall(m *harness.Machine, tokens int64, ttl time.Duration) string {
	m.T.Helper()
	var asks []limiter.Ask
	for _, l := range m.Named("chat") {
		asks = append(asks, limiter.Ask{Key: "acme", Decision: limiter.Decision{Limit: l, Cost: tokens}})
	}
	out, err := m.ReserveScreened("chat", asks, ttl)
	if err != nil {
		m.T.Fatal(err)
	}
	return out.ID
}

// of returns a function that gives a call's usage of each limit. The amount of money is twice the
// number of tokens.
func of(tokens int64) func(l *limiter.Limit) (int64, error) {
	return func(l *limiter.Limit) (int64, error) {
		switch l.Amount {
		case "":
			return 0, nil
		case "usd_micros":
			return 2 * tokens, nil
		}
		return tokens, nil
	}
}

// stream is the state of a call, as its gateway sees it.
type stream struct {
	id      string
	used    int64 // tokens used since the last renewal that got a response
	counted int64 // the largest usage that a node has accepted for this ID
	renewAt time.Time
	endsAt  time.Time
	renews  bool // the last renewal got no response, and must be sent again
}

// Calls go to random nodes and renew their reservations while they run, through partitions and
// restarts. Responses get lost, and gateways crash. In the end, all nodes must count exactly what
// was reported, and no call may still count as running.
func TestNoAmountIsLostAndNoCallLeaks(t *testing.T) {
	seeds.SkipSlow(t)
	seeds.Run(t, 7, func(t *testing.T, seed uint64) {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) { streamStory(t, net, rand.New(rand.NewPCG(seed, 7))) })
	})
}

func streamStory(t *testing.T, net *memnet.Network, rng *rand.Rand) {
	const ttl = 10 * time.Second
	ms := gatewayNodes(t, net, 3, 1_000_000)
	total := int64(0)
	var calls []*stream
	// say runs do on a random node to report a call's usage, and reports whether the gateway got
	// the response.
	say := func(c *stream, do func(m *harness.Machine) error) (answered bool) {
		err := do(ms[rng.IntN(len(ms))])
		var refusal *api.Refusal
		if errors.As(err, &refusal) && refusal.Status == 503 {
			return false
		}
		if err != nil {
			t.Fatal(err)
		}
		c.counted = max(c.counted, c.used)
		return rng.IntN(5) > 0
	}
	for range 400 {
		switch what := rng.IntN(100); {
		case what < 3:
			net.Cut(ms[rng.IntN(3)].Addr, ms[rng.IntN(3)].Addr)
		case what < 8:
			net.HealAll()
		case what < 30:
			m := ms[rng.IntN(3)]
			if id := beginCall(m, 1+rng.Int64N(500), ttl); id != "" {
				calls = append(calls, &stream{id: id, renewAt: time.Now().Add(ttl / 2), endsAt: time.Now().Add(time.Duration(rng.IntN(40)) * time.Second)})
			}
		}
		running := calls[:0]
		for _, c := range calls {
			now, ended := time.Now(), false
			if now.Before(c.endsAt) {
				c.used += rng.Int64N(20)
			}
			switch {
			case rng.IntN(300) == 0: // its gateway dies
				ended = true
			case now.After(c.endsAt) && !c.renews:
				ended = say(c, func(m *harness.Machine) error { _, err := m.SettleTogether(c.id, of(c.used)); return err })
			case now.After(c.renewAt) || c.renews:
				next := ""
				if c.renews = !say(c, func(m *harness.Machine) error {
					out, err := m.Renew(c.id, ttl, of(c.used))
					next = out.ID
					return err
				}); !c.renews {
					total += c.counted
					c.id, c.used, c.counted, c.renewAt = next, 0, 0, now.Add(ttl/2)
				}
			}
			if ended {
				total += c.counted
			} else {
				running = append(running, c)
			}
		}
		calls = running
		time.Sleep(200 * time.Millisecond)
	}
	net.HealAll()
	for _, c := range calls {
		total += c.counted
	}
	time.Sleep(time.Minute) // longer than any ttl
	wantReported(t, ms, total)
	harness.StopAll(ms...)
}

// wantReported checks that every node counts total tokens and twice as much money, and that no call
// counts as running.
func wantReported(t *testing.T, ms []*harness.Machine, total int64) {
	for _, m := range ms {
		if got := usedTokens(m, "tokens"); got != float64(total) {
			t.Errorf("%s counts %v tokens, and %d were reported", m.Config.Node, got, total)
		}
		if got := usedTokens(m, "money"); got != float64(2*total) {
			t.Errorf("%s counts %v of money, and %d were reported", m.Config.Node, got, 2*total)
		}
		if running := m.Reserved(m.Find("gpu"), "acme"); running != 0 {
			t.Errorf("%s: %d calls count as running, and none is", m.Config.Node, running)
		}
	}
}
