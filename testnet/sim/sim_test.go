package sim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
	"github.com/openclaw/edge/testnet/tier"
)

// Random clusters of three to six nodes obey the laws under random weather; and one of thirty does. What happened to
// one that fails is printed.
func TestSimulation(t *testing.T) {
	t.Run("thirty nodes", func(t *testing.T) {
		tier.Full(t)
		long(t)
		t.Parallel()
		weather(t, 1_000_001, 30)
	})
	t.Run("a member is cut off while it gets its vote", func(t *testing.T) {
		t.Parallel()
		weather(t, 236, 3)
	})
	count := 10
	if seeds.Long() {
		count = 40
	}
	seeds.Run(t, count, func(t *testing.T, seed uint64) { weather(t, seed, 3+int(seed%4)) })
}

func weather(t *testing.T, seed uint64, nodes int) {
	w := sim.NewWeather(seed, nodes)
	coarse := func(c *config.Config) error { c.Tick = 20 * time.Millisecond; return nil } // a tenth of the time otherwise
	play(t, sim.Config{Seed: seed, Limits: w.Limits, Tune: coarse}, func(t *testing.T, c *sim.Cluster) {
		v, err := w.Play(c)
		if err != nil {
			t.Fatal(err, standing(c))
		}
		for _, b := range v.Breaches {
			t.Error(b)
		}
		if t.Failed() {
			t.Logf("replay: OPENCLAW_SEED=%d go test ./testnet/sim -run TestSimulation/seed\n%d nodes, calm %v, link %+v\n%s\n%s",
				seed, w.Nodes, w.Calm, w.Link, strings.Join(w.Log, "\n"), strings.Join(standing(c), "\n"))
		}
	})
}
