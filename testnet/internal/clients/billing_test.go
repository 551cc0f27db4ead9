package clients

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

const billingConfig = `
version: 1
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
gossip: {keys: [` + process.GossipKey + `]}
limits:
  - {name: credits, capacity: 10000000, window: lifetime, strict: true}
  - {name: trial, capacity: 2000, window: lifetime, strict: true}
`

// ledger records what the applications have used.
type ledger struct {
	calls, served atomic.Int64

	mu   sync.Mutex         // guards used
	used map[string]float64 // by LIMIT/KEY
}

// All clients take, charge and reserve while nodes are killed, paused and cut off. Afterwards,
// every node has exactly what they have used. By default, each fault hits the coordinator once.
// OPENCLAW_LONG=1 has twelve faults, also of other nodes, and at least 10,000 served calls.
func TestStrictBalancesAreExactAfterFaults(t *testing.T) {
	faults, callsPerFault := 3, int64(200)
	if seeds.Long() {
		faults, callsPerFault = 12, 850
	}
	network := process.NewNetwork(t, 3)
	var nodes []*process.Node
	var join, urls []string
	for i := range 3 {
		n := process.Start(t, process.Options{Node: fmt.Sprint("edge-", i+1), Join: join, Config: billingConfig, Machine: network.Machine(i),
			Env: []string{"OPENCLAW_API_TOKEN=" + token}})
		nodes, join, urls = append(nodes, n), append(join, n.Gossip), append(urls, "http://"+n.HTTP)
	}
	coordinatorOf(nodes)

	book := &ledger{used: map[string]float64{}}
	var callers sync.WaitGroup
	var done atomic.Bool
	stop := func() { done.Store(true); callers.Wait() }
	defer stop()
	for i, name := range slices.Sorted(maps.Keys(drivers)) {
		tier.Tool(t, drivers[name][0])
		for first := range urls {
			d := startDriver(t, drivers[name], nil)
			t.Cleanup(func() { d.stop(t) })
			d.send(t, object{"op": "new", "on_failure": "closed", "nodes": slices.Concat(urls[first:], urls[:first])})
			expect(t, "new", d.receive(t), nil)
			callers.Go(func() {
				for random := rand.New(rand.NewPCG(uint64(i), uint64(first))); !done.Load(); {
					time.Sleep(time.Duration(random.IntN(100)) * time.Millisecond)
					book.use(t, d, fmt.Sprint(name, first+1), random)
				}
			})
		}
	}

	for i := range faults {
		target := book.served.Load() + callsPerFault
		nodes[0].Eventually(2*patience, "serves calls", func() bool { return book.served.Load() >= target })
		at := (coordinatorOf(nodes) + i/3%2) % 3
		n := nodes[at]
		switch i % 3 {
		case 0:
			n.Kill()
			time.Sleep(2 * time.Second)
			n.Restart()
		case 1:
			n.Pause()
			time.Sleep(5 * time.Second)
			n.Resume()
		default:
			network.Cut(at, (at+1)%3)
			network.Cut(at, (at+2)%3)
			time.Sleep(6 * time.Second)
			network.Heal()
		}
		coordinatorOf(nodes)
	}
	stop()

	var wrong []string
	if !eventually(func() bool { wrong = book.mismatches(nodes); return len(wrong) == 0 }) {
		t.Error(strings.Join(wrong, "\n"))
	}
	if used := book.used["trial/shared"]; used > 2000 {
		t.Errorf("the trial has allowed %v of 2000", used)
	}
	t.Logf("%d of %d calls were served, on %d balances, with %d faults", book.served.Load(), book.calls.Load(), len(book.used), faults)
}

// coordinatorOf waits until all nodes have a coordinator, and returns its index.
func coordinatorOf(nodes []*process.Node) (at int) {
	for _, n := range nodes {
		n.Eventually(patience, "has a coordinator", func() bool {
			var cluster api.Cluster
			n.Get("/v1/cluster", &cluster)
			at = slices.IndexFunc(nodes, func(n *process.Node) bool { return n.Node == cluster.Coordinator })
			return at >= 0 && n.Metric("openclaw_strict_available") == 1 && n.Metric("openclaw_strict_voters") == 3
		})
	}
	return at
}

// use makes a random call, or a few parallel takes. Most keys name the caller and the operation, so
// that a mismatch shows its cause.
func (l *ledger) use(t *testing.T, d *driver, caller string, random *rand.Rand) {
	do := func(line object) object {
		d.send(t, line)
		reply := d.receive(t)
		if reply["error"] == "invalid" || !isZero(reply["errors"]) {
			t.Errorf("%s: %v: %v", caller, line, reply)
		}
		return reply
	}
	op, cost := []string{"load", "charge", "reserve"}[random.IntN(3)], 1+random.IntN(20)
	line := object{"op": op, "limit": "credits", "key": caller + "-" + op, "cost": cost}
	if random.IntN(4) == 0 {
		line["key"] = "shared"
		if op == "load" && random.IntN(2) == 0 {
			line["limit"] = "trial"
		}
	}
	calls, served := 1, 1
	switch op {
	case "load":
		calls = 4
		line["count"], line["concurrency"] = calls, calls
		served = int(do(line)["allowed"].(float64))
	case "charge":
		line["idempotency_key"] = newKey()
		if !eventually(func() bool { return do(line)["error"] == nil }) {
			t.Errorf("%s: no node accepted %v", caller, line)
		}
	default:
		line["cost"], line["ttl_ms"] = 15, 2000
		if do(line)["allowed"] != true {
			served = 0
			break
		}
		if random.IntN(6) == 0 { // sometimes work for so long that the client renews the reservation
			do(object{"op": "report", "cost": cost / 2})
			time.Sleep(time.Duration(600+random.IntN(900)) * time.Millisecond)
		}
		do(object{"op": "report", "cost": cost})
		do(object{"op": "exit", "how": "return"})
	}
	l.calls.Add(int64(calls))
	l.served.Add(int64(served))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.used[fmt.Sprint(line["limit"], "/", line["key"])] += float64(served * cost)
}

func (l *ledger) mismatches(nodes []*process.Node) (wrong []string) {
	for _, name := range slices.Sorted(maps.Keys(l.used)) {
		for _, n := range nodes {
			var b api.Bucket
			if !n.Get("/v1/buckets/"+name, &b) || b.Used != l.used[name] || b.Reserved != 0 {
				wrong = append(wrong, fmt.Sprintf("%s on %s: %v used and %v reserved, want %v used", name, n.Node, b.Used, b.Reserved, l.used[name]))
			}
		}
	}
	return wrong
}
