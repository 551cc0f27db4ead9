package clients

import (
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// Each client, set to fail open, has waiters on the node that owns the queue, which must fail over
// to another node. It also has waiters on another node, which must join the queue of the new owner.
func TestWaitersSurviveTheCrashOfTheOwner(t *testing.T) {
	const waiters, deadline, beforeCrash = 6, 12 * time.Second, time.Second
	nodes, key := startCluster(t, config), newKey()
	owner := findOwner(t, nodes, key)
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *process.Node) bool { return n == owner })
	running := map[string]*driver{}
	for name, command := range drivers {
		if _, err := exec.LookPath(command[0]); err != nil {
			t.Run(name, func(t *testing.T) { tier.Missing(t, "%v", err) })
			continue
		}
		for where, order := range map[string][]*process.Node{" on the owner": {owner, others[0], others[1]}, " elsewhere": {others[1], owner, others[0]}} {
			d := startDriver(t, command, order)
			defer d.stop(t)
			d.connect(t, nil)
			running[name+where] = d
		}
	}

	began := time.Now()
	for name, d := range running {
		d.send(t, queuedLoad(key, name, waiters, deadline))
	}
	for name, d := range running {
		owner.Eventually(patience, name+" waits", func() bool { return d.proxies[0].count("wait") >= waiters })
	}
	time.Sleep(beforeCrash)
	if !ownsQueue(owner) {
		t.Fatal(owner.Node, "no longer owns the queue")
	}
	owner.Kill()
	grants := func(n *process.Node) float64 {
		return max(0, n.Metric(`openclaw_wait_duration_seconds_count{bucket="fast",outcome="granted"}`))
	}
	before := grants(others[0]) + grants(others[1])

	served := 0.0
	for name, d := range running {
		got := d.receive(t)
		allowed, _ := got["allowed"].(float64)
		expect(t, name, got, object{"denied": waiters - allowed, "degraded": 0.0, "errors": 0.0})
		served += allowed
		if slices.ContainsFunc(d.proxies, func(p *proxy) bool { return p.count("take") > 0 }) {
			t.Error(name, "has bypassed the queue")
		}
		if next := d.proxies[1]; next.count("wait") > 0 && !next.sawWaitOfAtMost(deadline-beforeCrash) {
			t.Error(name, "has restarted its deadline on the next node")
		}
	}
	took, resumed := time.Since(began), grants(others[0])+grants(others[1])-before
	t.Logf("%v of %d waiters were served within %v, %v of them after the crash", served, waiters*len(running), took, resumed)
	if served > took.Seconds()+2 { // each owner may start with a full bucket
		t.Error("the waiters have exceeded the limit")
	}
	if resumed == 0 {
		t.Error("no other node has taken over")
	}
}

func queuedLoad(key, tenant string, waiters int, deadline time.Duration) object {
	return object{"op": "load", "limit": "fast", "key": key, "count": waiters, "concurrency": waiters, "queue": object{"tenant": tenant}, "deadline_ms": deadline.Milliseconds()}
}

func ownsQueue(n *process.Node) bool { return n.Metric("openclaw_wait_queues") > 0 }

// findOwner fills a key's queue to see which node has it. The waiters leave when their driver is
// stopped.
func findOwner(t *testing.T, nodes []*process.Node, key string) *process.Node {
	for _, n := range nodes {
		n.Eventually(patience, "it knows all voters", func() bool { return n.Metric("openclaw_strict_voters") == 3 })
	}
	d, at := startDriver(t, drivers["go"], nodes), -1
	defer d.stop(t)
	d.connect(t, nil)
	d.send(t, queuedLoad(key, "", 30, patience))
	if !eventually(func() bool { at = slices.IndexFunc(nodes, ownsQueue); return at >= 0 }) {
		t.Fatal("no node owns the queue")
	}
	return nodes[at]
}
