package process_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

const plansConfig = `version: 1
keys: {org: {header: X-Org}}
limits: [{name: tokens, key: org, capacity: 100, window: lifetime}]
plans: {pro: {tokens: 5000}, max: {tokens: 90000}}
api: {require_token: false}
gossip: {lease: 1s, keys: [` + process.GossipKey + `]}
`

// change updates the plan or the block of the customer acme. Its last parameter is the query string
// of the request.
func change(t *testing.T, n *process.Node, what string) {
	t.Helper()
	if status, body, err := n.Do("PUT", "/-/plans/org=acme?"+what, n.Token()); err != nil || status != http.StatusOK {
		t.Fatalf("%s: %d %s %v", what, status, body, err)
	}
}

// holds waits until a node reports this capacity and usage for acme.
func holds(n *process.Node, capacity, used float64) {
	n.Eventually(soon, "follows the change", func() bool {
		var b struct{ Capacity, Used float64 }
		return n.Get("/v1/buckets/tokens/acme", &b) && b.Capacity == capacity && b.Used == used
	})
}

// A change of plan applies on all nodes, and preserves the customer's usage. A node that is cut off
// follows when it returns. If both sides of a partition set a plan, the later one wins, and the
// other one is logged. A block from either side stays.
func TestACustomerChangesPlans(t *testing.T) {
	t.Parallel()
	network := process.NewNetwork(t, 3)
	nodes := three(t, plansConfig, network)
	for range 100 {
		nodes[0].Post("/v1/take/tokens/acme")
	}
	if status := nodes[0].Post("/v1/take/tokens/acme"); status != http.StatusTooManyRequests {
		t.Errorf("a take beyond the quota answers %d", status)
	}
	change(t, nodes[0], "plan=pro")
	for _, n := range nodes {
		holds(n, 5000, 100)
	}
	if status := nodes[1].Post("/v1/take/tokens/acme"); status != http.StatusOK {
		t.Errorf("after the change, a take answers %d", status)
	}
	network.Cut(0, 2)
	network.Cut(1, 2)
	time.Sleep(2 * time.Second)
	change(t, nodes[2], "plan=pro&blocked=unpaid&confirm=none")
	time.Sleep(time.Second) // the clocks of busy nodes may differ by about 50 ms
	change(t, nodes[0], "plan=max")
	holds(nodes[1], 90000, 101)
	if status := nodes[2].Post("/v1/take/tokens/acme"); status != http.StatusForbidden {
		t.Errorf("a blocked customer's take answers %d", status)
	}
	network.Heal()
	nodes[2].Eventually(soon, "hears the others", func() bool { return strings.Contains(nodes[2].Logs(), "lost_plan=pro") })
	for _, n := range nodes {
		holds(n, 90000, 101)
		n.Eventually(soon, "keeps the block", func() bool { return n.Post("/v1/take/tokens/acme?cost=90000") == http.StatusForbidden })
	}
}
