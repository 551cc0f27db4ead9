package frontends

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/memnet"
)

// kindsOfLimits has the settings of each kind of limit that counts usage.
var kindsOfLimits = map[string]string{
	"token bucket":        "refill_rate: 1/d",
	"quota":               "window: day",
	"sliding window":      "window: hour, sliding: true",
	"strict quota":        "window: day, strict: true",
	"strict token bucket": "refill_rate: 1/d, strict: true",
}

// isolatedConfig returns the config of a node without gossip, whose limit api has a capacity of 10.
func isolatedConfig(t *testing.T, settings string) config.Config {
	c := fixture.WithFile(t, config.Default().Embedded(), "limits: [{name: api, capacity: 10, "+settings+"}]")
	c.Logger = slog.New(slog.DiscardHandler)
	return c
}

func newNode(t *testing.T, c config.Config) *inside.Node {
	n, err := inside.New(c)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// goRun calls Run in a new goroutine, and does not wait for the node.
func goRun(t *testing.T, n *inside.Node) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- n.Run(ctx) }()
	return func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// wantTake takes from the limit api, and returns how long that took.
func wantTake(t *testing.T, n *inside.Node, cost int64, allowed bool) time.Duration {
	t.Helper()
	began := time.Now()
	if d, err := n.Take("api", "ann", cost); err != nil || d.Allowed != allowed {
		t.Errorf("take of %d: allowed is %v, want %v; error: %v", cost, d.Allowed, allowed, err)
	}
	return time.Since(began)
}

// firstCalls are the ways to use 3 tokens. Each reports whether it was served.
var firstCalls = map[string]func(n *inside.Node) bool{
	"Take":   func(n *inside.Node) bool { d, _ := n.Take("api", "ann", 3); return d.Allowed },
	"Charge": func(n *inside.Node) bool { _, err := n.Charge("api", "ann", 3); return err == nil },
	"Reserve": func(n *inside.Node) bool {
		r, _ := n.Reserve("api", "ann", 3, time.Minute)
		return r.Take.Allowed
	},
	"Decide": func(n *inside.Node) bool {
		r, _ := n.Decide(node.Request{Limit: "api", Key: "ann", Cost: 3, Op: node.OpCharge, IdempotencyKey: time.Now().String()})
		return r.Allowed && (r.Applied == nil || *r.Applied)
	},
}

func TestIsolatedNodeServesItsFirstCallWithTheSavedUsage(t *testing.T) {
	for kind, settings := range kindsOfLimits {
		for name, call := range firstCalls {
			t.Run(kind+" "+name, func(t *testing.T) {
				harness.Bubble(t, func(t *testing.T, _ *memnet.Network) {
					c := isolatedConfig(t, settings)
					c.DataDir = nodetest.Disk(t)
					for run := range 2 {
						n := newNode(t, c)
						stop, began := goRun(t, n), time.Now()
						if served := call(n); !served || time.Since(began) > 100*time.Millisecond {
							t.Errorf("run %d: served is %v after %v", run, served, time.Since(began))
						}
						stop()
					}
					n := newNode(t, c)
					defer goRun(t, n)()
					wantTake(t, n, 5, false)
					wantTake(t, n, 4, true)
				})
			})
		}
	}
}

func TestIsolatedNodeWithoutAStoreServesItsFirstCall(t *testing.T) {
	for _, settings := range []string{"window: day", "window: 10s", "window: 10s, sliding: true", "in_flight: true", "refill_rate: 1/d, strict: true"} {
		harness.Bubble(t, func(t *testing.T, _ *memnet.Network) {
			n := newNode(t, isolatedConfig(t, settings))
			defer goRun(t, n)()
			if !firstCalls["Reserve"](n) {
				t.Errorf("%s: denied", settings)
			}
		})
	}
}

func TestIsolatedNodeRenewsAReservationOfItsPreviousRun(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, _ *memnet.Network) {
		c := isolatedConfig(t, "window: day")
		c.DataDir = nodetest.Disk(t)
		n := newNode(t, c)
		stop := goRun(t, n)
		r, _ := n.Reserve("api", "ann", 8, time.Minute)
		stop()

		n = newNode(t, c)
		defer goRun(t, n)()
		if _, err := n.Renew(r.ID, time.Minute, func(*limiter.Limit) (int64, error) { return 1, nil }); err != nil {
			t.Error(err)
		}
	})
}

func TestIsolatedNodeAllowsNoQuotaWhileItsStoreHangs(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, _ *memnet.Network) {
		c, store := isolatedConfig(t, "window: day"), fixture.NewSharedStore(t)
		c.Stores = &config.Stores{Primary: unclosed{store}}
		n := newNode(t, c)
		stop := goRun(t, n)
		wantTake(t, n, 8, true)
		stop()

		store.Hung = make(chan struct{})
		n = newNode(t, c)
		defer goRun(t, n)()
		if first, second := wantTake(t, n, 3, false), wantTake(t, n, 3, false); first != 5*time.Second || second != 0 {
			t.Errorf("the takes waited for %v and %v", first, second)
		}
		close(store.Hung)
		time.Sleep(time.Second)
		wantTake(t, n, 3, false)
		wantTake(t, n, 2, true)
	})
}

// unclosed is a store that outlives a node.
type unclosed struct{ *fixture.SharedStore }

func (unclosed) Close() error { return nil }

func TestNodeThatIsNotRunWaitsAtMostOnce(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, _ *memnet.Network) {
		if took := wantTake(t, newNode(t, isolatedConfig(t, "refill_rate: 1/d")), 1, true); took != 0 {
			t.Errorf("a token bucket without a store waited for %v", took)
		}
		n := newNode(t, isolatedConfig(t, "window: day"))
		if first, second := wantTake(t, n, 1, false), wantTake(t, n, 1, false); first != time.Second || second != 0 {
			t.Errorf("the takes waited for %v and %v", first, second)
		}
		defer goRun(t, n)()
		time.Sleep(time.Nanosecond)
		wantTake(t, n, 1, true)
	})
}
