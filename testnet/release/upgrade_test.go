package release_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// upgradeConfig is a format string for a config. Its arguments are the version, and the capacity of
// the limit votes.
const upgradeConfig = `version: %d
limits:
  - {name: wide, capacity: 10000, refill_rate: 1/d}
  - {name: hot, capacity: 20, refill_rate: 20}
  - {name: votes, capacity: %d, refill_rate: 1000}
  - {name: quota, key: org, capacity: 100, window: 3650d}
keys: {org: {header: X-Org}}
plans: {pro: {quota: 500}}
ratings: {limit: votes}
persist: {snapshot_every: 3s}
`

// A cluster of the last release is upgraded node by node under load, and then one node is rolled
// back. No request within its limit may be denied, and in the end all nodes must have everything
// that was acknowledged.
func TestRollingUpgrade(t *testing.T) {
	tier.Integration(t)
	before, today := released.Binary(t, released.Last), process.Binary(t)
	t.Parallel()
	b := &balancer{out: -1}
	for i, region := range regions {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Region: region, Binary: before, Config: fmt.Sprintf(upgradeConfig, 1, 1000)}
		if i > 0 {
			o.Join = []string{b.nodes[0].Gossip}
		}
		b.nodes = append(b.nodes, process.Start(t, o))
	}
	whole(b.nodes, 1)
	setUpCustomers(t, b.nodes[0])

	began := time.Now()
	callers, stop := load(t, b)
	for i := range b.nodes {
		b.replace(t, i, today)
		b.awaitRefill()
	}
	b.replace(t, 1, before)
	b.awaitRefill()
	stop()

	for _, c := range callers {
		if len(c.failures) > 0 {
			t.Errorf("%d requests failed, such as %s", len(c.failures), c.failures[0])
		}
	}
	share := float64(b.hot.Load()) / (20 + 20*time.Since(began).Seconds())
	t.Logf("a key that wanted three times its limit got %.3f of it", share)
	if share > 1.1 {
		t.Error("want at most 1.1")
	}
	for _, n := range b.nodes {
		understood(t, n)
		agrees(t, n, callers)
		checkCustomers(t, n)
	}
}

// setUpCustomers creates a plan, a block, a top-up and a debt.
func setUpCustomers(t *testing.T, n *process.Node) {
	t.Helper()
	expect(t, n, `PUT /-/plans/org=pro {"plan":"pro"}`, http.StatusOK)
	expect(t, n, `PUT /-/plans/org=blocked {"blocked":"unpaid"}`, http.StatusOK)
	expect(t, n, "POST /v1/topup/quota/buyer?tokens=50", http.StatusOK)
	expect(t, n, "POST /v1/charge/quota/debtor?cost=130", http.StatusOK)
}

func checkCustomers(t *testing.T, n *process.Node) {
	t.Helper()
	for key, want := range map[string]float64{"pro": 500, "buyer": 150, "debtor": -30} {
		if got := n.Tokens("quota", key); got != want {
			t.Errorf("%s: %s has %v tokens, want %v", n.Node, key, got, want)
		}
	}
	expect(t, n, "POST /v1/take/quota/blocked", http.StatusForbidden)
}

// expect fails the test unless a request gets this status.
func expect(t *testing.T, n *process.Node, request string, status int) {
	t.Helper()
	answer, body, err := ask(n, request)
	if err != nil {
		t.Fatal(err)
	}
	if answer.StatusCode != status {
		t.Errorf("%s: %s: %d %s, want %d", n.Node, request, answer.StatusCode, body, status)
	}
}

// Unusual spellings of values mean the same to the last release.
func TestUncheckedSettingsWorkInAMixedCluster(t *testing.T) {
	tier.Integration(t)
	files := txtar.Parse([]byte(readFile(t, "testdata/configs.txtar"))).Files
	unchecked := files[slices.IndexFunc(files, func(f txtar.File) bool { return f.Name == "unchecked-by-667cf90.yaml" })].Data
	today := process.Start(t, process.Options{Config: "version: 2\n" + string(unchecked)})
	before := process.Start(t, process.Options{Node: "edge-2", Join: []string{today.Gossip}, Binary: released.Binary(t, released.Last)})
	nodes := []*process.Node{today, before}
	whole(nodes, 2)

	run(t, ".", today.Binary, "plan", "set", "org=acme", "Free Tier", "--addr", today.HTTP, "--data-dir", today.Dir)
	for _, n := range nodes {
		n.Eventually(patience, "applies the plan", func() bool { return n.Tokens("money", "acme") == 10 })
		for limit, amount := range map[string]string{"tokens": "Tokens", "money": "cost", "hyphen": "input-tokens"} {
			expect(t, n, fmt.Sprintf("POST /v1/take/%s/%s?%s=7", limit, n.Node, amount), http.StatusOK)
			if left := n.Tokens(limit, n.Node); left != 993 {
				t.Errorf("%s: %s has %v tokens left, want 993", n.Node, limit, left)
			}
		}
		expect(t, n, "POST /v1/reserve/gpu/acme", http.StatusOK)
		expect(t, n, "POST /v1/take/all/global", http.StatusOK)
		understood(t, n)
	}
}

// replace restarts a node with another binary, while the other nodes get its requests.
func (b *balancer) replace(t *testing.T, node int, binary string) {
	t.Helper()
	n, began := b.nodes[node], time.Now()
	b.takeOut(node)
	understood(t, n)
	n.Stop()
	n.Binary = binary
	n.Config = fmt.Sprintf(upgradeConfig, 2, 2000) // the first replaced node brings newer limits, which all nodes must apply
	n.Restart()
	n.Ready(patience)
	b.takeOut(-1)
	whole(b.nodes, 2)
	t.Logf("%s was replaced within %v", n.Node, time.Since(began).Round(time.Second/10))
	time.Sleep(4 * time.Second) // longer than the lease, after which a silent node counts as missing
}

// awaitRefill waits until every node refills at full speed, and the hot key has been allowed more
// than its bucket can hold.
func (b *balancer) awaitRefill() {
	before := b.hot.Load()
	for _, n := range b.nodes {
		n.Eventually(patience, "refills at full speed", func() bool {
			var cluster struct {
				Policies map[string]struct{ Speed float64 }
			}
			return n.Get("/v1/cluster", &cluster) && cluster.Policies["quorum"].Speed > 0.97
		})
	}
	b.nodes[0].Eventually(patience, "refills the hot key", func() bool { return b.hot.Load() > before+20 })
}

// load runs one caller for each node until stop is called.
func load(t *testing.T, b *balancer) (callers []*caller, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for i := range b.nodes {
		c := newCaller(b, i)
		callers = append(callers, c)
		running.Go(func() { c.run(ctx) })
	}
	return callers, func() { cancel(); running.Wait() }
}

// whole waits until each node is ready, reaches the others, and applies the limits of this version.
func whole(nodes []*process.Node, version int) {
	for _, n := range nodes {
		n.Ready(patience)
		n.Eventually(patience, "hears the others, and obeys the newest limits", func() bool {
			var cluster struct {
				Reachable int `json:"reachable_members"`
			}
			var limits struct{ Version int }
			return n.Get("/v1/cluster", &cluster) && cluster.Reachable == len(nodes) && n.Get("/v1/limits", &limits) && limits.Version == version
		})
	}
}

// understood fails the test if a node has dropped gossip frames that it could not decode or accept.
func understood(t *testing.T, n *process.Node) {
	t.Helper()
	for _, reason := range []string{"garbage", "impossible", "refused", "roster", "receipt", "oversize"} {
		series := fmt.Sprintf("openclaw_gossip_frames_dropped_total{reason=%q}", reason)
		if dropped := n.Metric(series); dropped != 0 {
			t.Errorf("%s: %s %v", n.Node, series, dropped)
		}
	}
}

// agrees fails the test unless a node eventually matches the records of all callers.
func agrees(t *testing.T, n *process.Node, callers []*caller) {
	t.Helper()
	var differences []string
	for until := time.Now().Add(patience); time.Now().Before(until); time.Sleep(time.Second) {
		differences = nil
		for _, c := range callers {
			differences = append(differences, c.differences(n)...)
		}
		if len(differences) == 0 {
			return
		}
	}
	t.Errorf("%d differences, such as %s", len(differences), differences[0])
}
