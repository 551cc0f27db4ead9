package clients

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const (
	visitEvery = time.Second / 6 // 60% of the limit "rate"
	quota      = 100_000

	// The capacity of "rate" lasts for the seconds in which a node that is cut off still reports
	// that it is ready.
	failoverConfig = `
version: 1
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
gossip: {voters: 3, keys: [` + process.GossipKey + `]}
keys: {user: {header: X-User}, org: {header: X-Org}}
limits:
  - {name: rate, key: user, capacity: 20, refill_rate: 10}
  - {name: two, key: org, capacity: 2, refill_rate: 1/h}
  - {name: quota, key: user, capacity: 100000, window: lifetime}
`
)

// startOnNetwork starts three nodes, on which the customer "blocked" is blocked. It returns
// functions that cut off the first one, and repair that.
func startOnNetwork(t *testing.T, binary string) (nodes []*process.Node, cut, heal func()) {
	tier.Integration(t)
	network := process.NewNetwork(t, 3)
	var gossip []string
	for i := range 3 {
		gossip = append(gossip, network.Machine(i).Addr+":7946")
	}
	for i := range 3 {
		nodes = append(nodes, process.Start(t, process.Options{
			Node: fmt.Sprint("edge-", i+1), Machine: network.Machine(i), Join: gossip, Binary: binary, Hasty: true,
			Config: failoverConfig, Env: []string{"OPENCLAW_API_TOKEN=" + token},
		}))
	}
	for _, n := range nodes {
		n.Ready(patience)
	}
	block(t, nodes[0], "blocked")
	for _, n := range nodes {
		n.Eventually(patience, "knows the block", func() bool { return n.Post("/v1/take/rate/blocked") == http.StatusForbidden })
	}
	return nodes, func() {
		network.Cut(0, 1)
		network.Cut(0, 2)
		nodes[0].Eventually(patience, "is not ready", func() bool { return nodes[0].Status("/readyz") == http.StatusServiceUnavailable })
	}, network.Heal
}

// A customer uses one client, and keeps a ledger.
type customer struct {
	*driver
	name, key string

	requests, allowed int
	used              float64
}

func newCustomers(t *testing.T, commands map[string][]string, nodes []*process.Node) (all []*customer) {
	for name, command := range commands {
		tier.Tool(t, command[0])
		d := startDriver(t, command, nodes)
		t.Cleanup(func() { d.stop(t) })
		d.connect(t, object{"timeout_ms": 2000})
		all = append(all, &customer{driver: d, name: name, key: newKey()})
	}
	return all
}

// together runs a subtest for all customers at once.
func together(t *testing.T, all []*customer, what string, test func(*testing.T, *customer)) {
	var wg sync.WaitGroup
	for _, c := range all {
		wg.Go(func() { t.Run(what+"/"+c.name, func(t *testing.T) { test(t, c) }) })
	}
	wg.Wait()
}

func (d *driver) call(t *testing.T, line object) object {
	d.send(t, line)
	return d.receive(t)
}

// request reports whether a node has allowed a call.
func (c *customer) request(t *testing.T, line object) bool {
	c.requests++
	got := c.call(t, line)
	expect(t, fmt.Sprint(line), got, object{"degraded": false})
	if got["allowed"] != true {
		t.Logf("%v: %v", line, got)
		return false
	}
	c.allowed++
	return true
}

// visit uses the rate limit and the quota, and checks that the block holds.
func (c *customer) visit(t *testing.T) {
	next := time.After(visitEvery)
	c.request(t, object{"op": "take", "limit": "rate", "key": c.key})
	if c.request(t, object{"op": "reserve", "limit": "quota", "key": c.key, "cost": 10, "ttl_ms": 600_000}) {
		c.call(t, object{"op": "report", "cost": 7})
		expect(t, "exit", c.call(t, object{"op": "exit", "how": "return"}), nil)
		c.used += 7
	}
	expect(t, "block", c.call(t, object{"op": "take", "limit": "rate", "key": "blocked"}), object{"allowed": false, "reason": "blocked"})
	<-next
}

func (c *customer) checkLedger(t *testing.T, nodes []*process.Node) {
	t.Logf("%d of %d requests were allowed", c.allowed, c.requests)
	if c.allowed*100 < c.requests*99 {
		t.Error("want at least 99%")
	}
	awaitUsage(t, "ledger", nodes, c.key, object{"counted": object{"quota": c.used}, "reserved": object{"quota": 0.0}})
}

// visitDuring keeps the customers visiting while events runs.
func visitDuring(t *testing.T, all []*customer, events func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(done)
	wg.Go(func() {
		together(t, all, "visits", func(t *testing.T, c *customer) {
			for {
				select {
				case <-done:
					return
				default:
					c.visit(t)
				}
			}
		})
	})
	events()
}

// awaitVisits waits until a node has served so many further visits of each customer.
func awaitVisits(t *testing.T, all []*customer, node, visits int) {
	t.Helper()
	for _, c := range all {
		c.proxies[node].resetCounts()
	}
	for _, c := range all {
		if !eventually(func() bool { return c.proxies[node].count("settle") >= visits }) {
			t.Fatalf("%s does not use node %d", c.name, node+1)
		}
	}
}

func TestCustomersAreServedWhateverHappensToTheNearestNode(t *testing.T) {
	t.Parallel()
	nodes, cut, heal := startOnNetwork(t, "")
	all, nearest := newCustomers(t, drivers, nodes), nodes[0]
	together(t, all, "earlier usage", func(t *testing.T, c *customer) {
		c.used = 0.6 * quota
		expect(t, "charge", c.call(t, object{"op": "charge", "limit": "quota", "key": c.key, "cost": c.used}), nil)
	})
	visitDuring(t, all, func() {
		awaitVisits(t, all, 0, 6)
		cut()
		awaitVisits(t, all, 1, 12)

		nearest.Stop()
		nearest.Restart()
		awaitVisits(t, all, 1, 18)
		heal()
		awaitVisits(t, all, 0, 12)

		nearest.Stop()
		nearest.Wipe()
		nearest.Restart()
		awaitVisits(t, all, 0, 12)

		nearest.Pause()
		awaitVisits(t, all, 1, 12)
		nearest.Resume()
		awaitVisits(t, all, 0, 6)
	})
	together(t, all, "ledger", func(t *testing.T, c *customer) { c.checkLedger(t, nodes) })
}

// releasedDrivers returns the drivers of the last release, which use its clients.
func releasedDrivers(t *testing.T) map[string][]string {
	source := released.Source(t, released.Last)
	build := exec.Command("go", "test", "-vet=off", "-c", "-o", "driver", "./testnet/internal/clients")
	build.Dir = source
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	commands := map[string][]string{"released go": {filepath.Join(source, "driver"), goDriverArg}}
	for name, command := range drivers {
		if name != "go" {
			commands["released "+name] = slices.Replace(slices.Clone(command), 1, 2, filepath.Join(source, "node/client", command[1]))
		}
	}
	return commands
}

func TestAClientThatIsCutOffWithItsNodeDecidesAsReleased(t *testing.T) {
	t.Parallel()
	nodes, cut, _ := startOnNetwork(t, "")
	all := slices.Concat(newCustomers(t, drivers, nodes), newCustomers(t, releasedDrivers(t), nodes))
	together(t, all, "healthy", func(t *testing.T, c *customer) {
		c.visit(t)
		c.checkLedger(t, nodes)
		c.proxies[1].inject(t, hang)
		c.proxies[2].inject(t, hang)
	})
	cut()
	together(t, all, "cut off", func(t *testing.T, c *customer) {
		for i := range 20 { // for longer than a failure is believed without a check
			got := c.call(t, object{"op": "take", "limit": "two", "key": c.key})
			expect(t, fmt.Sprint("take ", i+1), got, object{"allowed": i < 2, "degraded": false})
			if i < 10 {
				c.visit(t)
			}
			time.Sleep(visitEvery)
		}
		c.request(t, object{"op": "wait", "limit": "quota", "key": newKey(), "deadline_ms": 1000, "queue": object{}})
		c.checkLedger(t, nodes[:1])
		for _, p := range c.proxies[1:] {
			if got := p.count(""); got > 1 {
				t.Errorf("%d calls waited for an unreachable node, want only the first", got)
			}
		}
	})
}

func TestClientsFailOverBetweenReleasedNodes(t *testing.T) {
	t.Parallel()
	nodes, _, _ := startOnNetwork(t, released.Binary(t, released.Last))
	all := newCustomers(t, drivers, nodes)
	visitDuring(t, all, func() {
		awaitVisits(t, all, 0, 3)
		nodes[0].Pause()
		awaitVisits(t, all, 1, 3)
		nodes[0].Resume()
		awaitVisits(t, all, 0, 3)
	})
	together(t, all, "ledger", func(t *testing.T, c *customer) { c.checkLedger(t, nodes) })
}
