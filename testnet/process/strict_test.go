package process_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/testnet/process"
)

const strictLimits = `
version: 1
limits:
  - {name: login, capacity: 5, refill_rate: 5/h, strict: true}
  - {name: offer, capacity: 1, window: lifetime, strict: true}
  - {name: credits, capacity: 0, strict: true}
  - {name: pool, capacity: 4, in_flight: true, strict: true}
  - {name: visit, key: ip, capacity: 1, window: lifetime, strict: true}
envoy: {domains: {edge: [{match: [{key: user}], limit: offer}]}}
`

// strictSize returns its second argument if OPENCLAW_LONG is set, and otherwise its first.
func strictSize(short, long int) int {
	if os.Getenv("OPENCLAW_LONG") != "" {
		return long
	}
	return short
}

// strictCluster is nodes with strictLimits.
type strictCluster struct {
	t     *testing.T
	nodes []*process.Node
}

// newStrictCluster starts three nodes with a Redis port each.
func newStrictCluster(t *testing.T) *strictCluster {
	c := &strictCluster{t: t}
	gossip := []string{}
	for i := range 3 {
		n := process.Start(t, process.Options{Node: fmt.Sprint("edge-", i+1), Join: gossip, Config: strictLimits, Env: []string{"OPENCLAW_REDIS=" + process.FreeAddr(t)}})
		c.nodes, gossip = append(c.nodes, n), append(gossip, n.Gossip)
	}
	c.nodes[0].Join = gossip[1:] // the first node needs seeds when it restarts
	c.awaitVoters()
	return c
}

// awaitVoters waits until every node is ready, reaches a coordinator and counts all nodes as voters.
func (c *strictCluster) awaitVoters() {
	for _, n := range c.nodes {
		n.Ready(soon)
		n.Eventually(soon, "has a coordinator and all voters", func() bool {
			return n.Metric("openclaw_strict_available") == 1 && n.Metric("openclaw_strict_voters") == float64(len(c.nodes))
		})
	}
}

// roles returns the coordinator and the other nodes.
func (c *strictCluster) roles() (coordinator *process.Node, others []*process.Node) {
	var i int
	c.nodes[0].Eventually(soon, "finds the coordinator", func() bool {
		i = slices.IndexFunc(c.nodes, func(n *process.Node) bool { return n.Metric("openclaw_strict_coordinator") == 1 })
		return i >= 0
	})
	return c.nodes[i], slices.Delete(slices.Clone(c.nodes), i, i+1)
}

// decide posts to /v1/PATH and returns "allowed", the reason of the denial, or what went wrong.
func decide(n *process.Node, path string) string {
	status, body, err := n.Do("POST", "/v1/"+path, "")
	var denial struct{ Reason string }
	switch {
	case err != nil:
		return err.Error()
	case status == http.StatusOK:
		return "allowed"
	case status == http.StatusTooManyRequests && json.Unmarshal(body, &denial) == nil:
		return denial.Reason
	}
	return fmt.Sprintf("%d %s", status, body)
}

func TestSimultaneousRequestsGetExactlyAStrictLimit(t *testing.T) {
	const requests = 60
	c := newStrictCluster(t)
	for round := range strictSize(10, 100) {
		for path, want := range map[string]int{"take/login/": 5, "take/offer/": 1, "reserve/pool/": 4} {
			results, start := make([]string, requests), make(chan struct{})
			var clients sync.WaitGroup
			for i := range results {
				clients.Go(func() {
					<-start
					results[i] = decide(c.nodes[i%3], fmt.Sprint(path, round))
				})
			}
			close(start)
			clients.Wait()
			counts := map[string]int{}
			for _, result := range results {
				counts[result]++
			}
			if counts["allowed"] != want || counts["rate_limited"] != requests-want {
				t.Errorf("%s%d: got %v, want %d allowed and the rest rate_limited", path, round, counts, want)
			}
		}
	}
}

// redeemAll takes the single token of each key from 0 to count-1 of the limit "offer", over 64
// connections. It expects the same result for all keys.
func (c *strictCluster) redeemAll(nodes []*process.Node, count int, want string) {
	c.t.Helper()
	var clients errgroup.Group
	for first := range 64 {
		clients.Go(func() error {
			for i := first; i < count; i += 64 {
				if got := decide(nodes[i%len(nodes)], fmt.Sprint("take/offer/", i)); got != want {
					return fmt.Errorf("offer %d: got %s, want %s", i, got, want)
				}
			}
			return nil
		})
	}
	if err := clients.Wait(); err != nil {
		c.t.Fatal(err)
	}
}

// The test logs how long decisions were interrupted, which should be less than 3 s.
func TestStrictLimitsSurviveAKilledCoordinator(t *testing.T) {
	buckets := strictSize(1000, 100_000)
	c := newStrictCluster(t)
	c.redeemAll(c.nodes, buckets, "allowed")
	for round := range strictSize(1, 3) {
		coordinator, others := c.roles()
		// These takes come so shortly before the kill that gossip has no time to spread them.
		for i, n := range c.nodes {
			if got := decide(n, fmt.Sprintf("take/offer/last-%d-%d", round, i)); got != "allowed" {
				t.Fatalf("%s before the kill: %s", n.Node, got)
			}
		}
		killed := time.Now()
		coordinator.Kill()
		for _, n := range others {
			n.Eventually(soon, "allows a request", func() bool { return decide(n, fmt.Sprint("take/offer/new-", time.Now().UnixNano())) == "allowed" })
		}
		t.Logf("with %d buckets, decisions resumed %v after the kill", buckets, time.Since(killed).Round(time.Millisecond))
		for i := range c.nodes {
			if got := decide(others[i%2], fmt.Sprintf("take/offer/last-%d-%d", round, i)); got != "rate_limited" {
				t.Errorf("an offer that was redeemed just before the kill: %s", got)
			}
		}
		c.redeemAll(others, buckets, "rate_limited")
		coordinator.Restart()
		c.awaitVoters()
	}
}

// Each key of the limit "offer" has one token and gets one request, so a request that is counted
// twice would also show up as a denial.
func TestARollingRestartDeniesNothingWithinAStrictLimit(t *testing.T) {
	c := newStrictCluster(t)
	var offers atomic.Int64
	for range strictSize(1, 5) {
		coordinator, others := c.roles()
		for _, n := range append(others, coordinator) {
			c.restartUnderLoad(n, &offers)
		}
	}
	t.Logf("%d offers were redeemed", offers.Load())
	c.redeemAll(c.nodes, int(offers.Load()), "rate_limited")
}

// restartUnderLoad restarts a node while the others redeem new offers. Like an orchestrator, it
// waits only until the node is ready.
func (c *strictCluster) restartUnderLoad(restarted *process.Node, offers *atomic.Int64) {
	var done atomic.Bool
	var clients sync.WaitGroup
	defer clients.Wait()
	defer done.Store(true)
	for _, n := range slices.Repeat(c.nodes, 4) {
		if n == restarted {
			continue
		}
		clients.Go(func() {
			for ; !done.Load(); time.Sleep(5 * time.Millisecond) {
				if got := decide(n, fmt.Sprint("take/offer/", offers.Add(1)-1)); got != "allowed" {
					c.t.Errorf("%s, while %s restarts: %s", n.Node, restarted.Node, got)
					return
				}
			}
		})
	}
	before := offers.Load()
	restarted.Eventually(soon, "sees the load begin", func() bool { return offers.Load() > before+16 })
	restarted.Stop()
	restarted.Restart()
	restarted.Ready(soon)
}
