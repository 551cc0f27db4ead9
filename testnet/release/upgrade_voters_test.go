package release_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

func TestAnUpgradedClusterAdoptsVotersByReload(t *testing.T) {
	tier.Integration(t)
	before, today := released.Binary(t, released.Last), process.Binary(t)
	t.Parallel()
	c := startStrictCluster(t, before)
	awaitTake := c.load()
	c.replace(today, c.nodes...)
	for _, n := range c.nodes {
		if status, body := reloadWith(t, n, strictConfig+"gossip: {voters: 3}\n"); status != http.StatusOK {
			t.Fatal(status, body)
		}
		n.Eventually(patience, "counts three voters", func() bool { return n.Metric("openclaw_strict_voters") == 3 })
	}
	c.nodes[0].Stop()
	c.nodes[1].Kill()
	restartAs(c.nodes[0], today)
	c.spend(c.nodes[0], c.nodes[2])
	awaitTake()
}

// replace restarts nodes in turn with another binary, and checks the usage after each.
func (c *strictCluster) replace(binary string, nodes ...*process.Node) {
	c.t.Helper()
	for _, n := range nodes {
		n.Stop()
		restartAs(n, binary)
		c.spend(c.nodes...)
	}
}

// load takes from the limit "load" on the nodes in turn until the test ends. It repeats each take
// until it is allowed, and the response must count exactly the earlier takes. awaitTake waits for a
// take that began after the call.
func (c *strictCluster) load() (awaitTake func()) {
	var taken atomic.Int64
	var running sync.WaitGroup
	c.t.Cleanup(running.Wait)
	running.Go(func() {
		for i := 0; c.t.Context().Err() == nil; i++ {
			time.Sleep(20 * time.Millisecond)
			n, take := c.nodes[i%len(c.nodes)], taken.Load()+1
			response, body, err := ask(n, fmt.Sprint("POST /v1/take/load/ann?idempotency_key=", take))
			if err != nil || response.StatusCode != http.StatusOK {
				continue
			}
			var decision struct{ Remaining int64 }
			if err := json.Unmarshal(body, &decision); err != nil || decision.Remaining != 1_000_000-take {
				c.t.Errorf("%s: take %d of the load: %s", n.Node, take, body)
				return
			}
			taken.Store(take)
		}
	})
	return func() {
		inFlight := taken.Load() + 1
		c.nodes[0].Eventually(patience, "serves the load", func() bool { return taken.Load() > inFlight || c.t.Failed() })
	}
}
