package process_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
)

// The test logs how long decisions were interrupted, which should be less than 5 s on two cores.
func TestThirtyNodesEnforceAStrictLimit(t *testing.T) {
	if !seeds.Long() {
		t.Skip("starts 30 processes; set OPENCLAW_LONG=1")
	}
	const size, limit, requests = 30, 20, 150
	config := fmt.Sprintf("limits: [{name: quota, capacity: %d, window: lifetime, strict: true}]", limit)
	c, began := &strictCluster{t: t}, time.Now()
	var join []string
	for i := range size {
		c.nodes = append(c.nodes, process.Start(t, process.Options{Node: fmt.Sprintf("edge-%02d", i+1), Join: join, Config: config}))
		join = []string{c.nodes[0].Gossip}
	}
	c.nodes[0].Eventually(soon, "counts all voters", func() bool { return c.nodes[0].Metric("openclaw_strict_voters") == size })
	t.Logf("%d nodes vote after %v", size, time.Since(began).Round(time.Millisecond))

	burst := func(nodes []*process.Node, key string, want int) {
		results := make([]string, requests)
		var clients sync.WaitGroup
		for i := range results {
			clients.Go(func() { results[i] = decide(nodes[i%len(nodes)], "take/quota/"+key) })
		}
		clients.Wait()
		counts := map[string]int{}
		for _, result := range results {
			counts[result]++
		}
		if counts["allowed"] != want || counts["rate_limited"] != requests-want {
			t.Errorf("%s: got %v, want %d allowed and the rest rate_limited", key, counts, want)
		}
	}
	burst(c.nodes, "before", limit)

	coordinator, others := c.roles()
	killed := time.Now()
	coordinator.Kill()
	for _, n := range slices.Backward(others) {
		n.Eventually(soon, "allows a request", func() bool { return decide(n, "take/quota/"+n.Node) == "allowed" })
	}
	t.Logf("decisions resumed on all nodes %v after the kill", time.Since(killed).Round(time.Millisecond))
	burst(others, "before", 0)
	burst(others, "after", limit)
}
