package deploy_test

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const limitsOfThePartition = `
version: 1
keys: {org: {header: X-Org}}
limits:
  - {name: per-ip, key: ip, capacity: 10000, refill_rate: 1/d}
  - {name: per-org, key: org, capacity: 10000, refill_rate: 1/d}
  - {name: tokens, key: org, capacity: 10000, refill_rate: 1/d, counts: tokens}
`

// partition has the addresses of nodes in each state. The ready node has its own cluster, which
// blocks nobody, so a verdict shows who has decided.
type partition struct {
	cutOff, ready, loading string
	hung                   [2]string // the peers of cutOff
}

const blockedVisitor = "127.0.0.2"

func startPartition(t *testing.T) *partition {
	o := process.Options{Config: limitsOfThePartition + "gossip: {voters: 3}\n", Hasty: true}
	var nodes []*process.Node
	for i := range 3 {
		o.Node = fmt.Sprint("edge-", i+1)
		nodes = append(nodes, process.Start(t, o))
		o.Join = []string{nodes[0].Addresses.Gossip}
	}
	first := nodes[0]
	first.Eventually(patience, "has three voters", func() bool { return first.Metric("openclaw_cluster_spare_voters") == 1 })
	first.Ready(patience)
	block(t, first.HTTP, first.Token(), "org=debtor")
	block(t, first.HTTP, first.Token(), "ip="+blockedVisitor)
	p := &partition{cutOff: first.HTTP, loading: startLoadingNode(t)}
	for i, n := range nodes[1:] {
		n.Pause()
		t.Cleanup(n.Resume)
		p.hung[i] = n.HTTP
	}
	p.ready = process.Start(t, process.Options{Config: limitsOfThePartition}).HTTP
	first.Eventually(patience, "is not ready", func() bool { return first.Status("/readyz") == 503 })
	return p
}

func TestAnUnreadyNodeIsTheLastResort(t *testing.T) {
	tier.Integration(t)
	p := startPartition(t)
	t.Run("worker", p.testWorker)
	t.Run("litellm", p.testLiteLLM)
	for _, proxy := range proxiesWithFailover() {
		t.Run(proxy.program, func(t *testing.T) {
			w := newProxied(t, &proxy, proxyBinary(t, proxy.program))
			p.testProxy(w, "default")
			w.shipped = strictVariant(w.shipped)
			p.testProxy(w, "strict")
		})
	}
}

func (p *partition) testWorker(t *testing.T) {
	w := startWorker(t)
	for name, c := range map[string]struct {
		nodes  []string
		status int
	}{
		"a ready node is preferred":       {[]string{p.cutOff, p.ready}, 200},
		"a loading node is passed over":   {[]string{p.loading, p.ready}, 200},
		"cut off with the first node":     {[]string{p.cutOff, p.hung[0], p.hung[1]}, 429},
		"cut off with the last node":      {[]string{p.hung[0], p.hung[1], p.cutOff}, 429},
		"one is loading, and one cut off": {[]string{p.cutOff, p.loading}, 429},
	} {
		t.Run(name, func(t *testing.T) {
			var urls []string
			for _, address := range c.nodes {
				urls = append(urls, "http://"+address)
			}
			config := w.config("per-org", "nodes", urls, "token", "", "timeout", 4000, "onFailure", "open") // a fresh limiter
			for range 5 {
				w.take(t, config, "debtor", 1).is(t, c.status, "node")
				w.take(t, config, "acme", 1).is(t, 200, "node")
			}
		})
	}
}

func (p *partition) testLiteLLM(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), tier.Tool(t, "python3"), "-B", "testdata/litellm/unready.py")
	cmd.Env = append(os.Environ(), "NODES="+strings.Join([]string{p.cutOff, p.ready, p.loading, p.hung[0], p.hung[1]}, " "))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func (p *partition) testProxy(w *proxiedAPI, variant string) {
	visit := func(ip string) reply {
		return w.call(from(ip), "POST", "/orders", "body", "X-RateLimit-Require-Ready", "1", "X-Forwarded-For", "203.0.113.1",
			"X-API-Key", "sk-private")
	}
	staysLimited := func(situation string) {
		for range 5 {
			denied, allowed := visit(blockedVisitor), visit("127.0.0.3")
			if denied.status != 429 || allowed.body != "POST /orders body" || allowed.header.Get("RateLimit") == "" {
				w.Fatalf("%s, %s: the blocked visitor got %+v, and another %+v", variant, situation, denied, allowed)
			}
		}
	}
	for _, nodes := range [][]string{{p.cutOff, p.hung[0]}, {p.hung[0], p.cutOff}} {
		w.with("#failover ", "", w.node, nodes[0], "10.0.1.2:8080", nodes[1])
		staysLimited(fmt.Sprint("cut off with node ", slices.Index(nodes, p.cutOff)+1))
	}
	if strings.Contains(w.log.String(), "sk-private") {
		w.Errorf("%s: the proxy has logged a visitor's credentials", variant)
	}
	if w.program == "nginx" { // it has no active health checks
		return
	}
	second := process.Start(w.T, process.Options{Config: limitsOfThePartition})
	w.with("#failover ", "", w.node, p.cutOff, "10.0.1.2:8080", second.HTTP)
	nodetest.Eventually(w, "the ready node decides", func() bool {
		r := visit(blockedVisitor)
		return r.status == 200 && r.header.Get("RateLimit") != ""
	})
	second.Pause()
	defer second.Resume()
	staysLimited("the ready node has just begun to hang")
}
