package production_test

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/internal/production"
	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/tier"
)

// A caller is a row of the table: a way to limit a site's visitors by their address. Each gets a
// machine, and serves 127.0.0.1:8000 there.
type caller struct {
	name     string
	start    func(*site)
	failover bool   // it can list several nodes
	options  bool   // a proxy has all the optional lines of its file
	proof    string // a response header that only a decision causes; without one, the nodes' counts and the blocked customer remain
}

var (
	proxies = []caller{
		{name: "nginx", start: nginx("nginx.conf"), failover: true, proof: "RateLimit"},
		{name: "nginx-basic", start: nginx("nginx-basic.conf")},
		{name: "haproxy", start: haproxy, failover: true, proof: "RateLimit"},
		{name: "caddy", start: caddy, failover: true, proof: "RateLimit"},
		{name: "traefik", start: traefik, proof: "RateLimit"},
	}
	libraries = []caller{
		{name: "go", start: goClient, failover: true, proof: "Decided"},
		{name: "javascript", start: javaScriptClient, failover: true, proof: "Decided"},
		{name: "python", start: pythonClient("blocking"), failover: true, proof: "Decided"},
		{name: "python-asyncio", start: pythonClient("asyncio"), failover: true, proof: "Decided"},
	}
	liteLLM = []caller{{name: "litellm", start: liteLLMCallback, failover: true, proof: "Decided"}}
	others  = []caller{
		{name: "redis", start: redisClient},
		{name: "envoy", start: envoy, failover: true, proof: "RateLimit"},
	}
	table = slices.Concat(proxies, libraries, liteLLM, others)
)

const (
	distance = 150 * time.Millisecond // the round trip between regions
	settling = 5 * time.Second        // how long callers may take to get over a failure
)

// With round trips of 150 ms, each caller serves one customer and denies a blocked one.
func TestEveryCallerWorksWithTheClusterOfInit(t *testing.T) {
	connect(t, production.Options{RoundTrip: distance}, checkout(t), table).checkDecisions()
}

// With all optional lines, each proxy checks two limits. The test runs on both versions of each;
// see testnet/test.sh.
func TestProxiesCountEachVisitOnce(t *testing.T) {
	callers := slices.Clone(proxies)
	for i := range callers {
		callers[i].options = true
	}
	w := connect(t, production.Options{RoundTrip: distance}, checkout(t), callers)
	v := w.newVisits()
	for range 10 {
		for _, s := range v.sites {
			v.visit(s)
		}
	}
	v.judge("", 100)
	v.judgeExactly("per-ip", v.sites)
	v.judgeExactly("per-user", slices.DeleteFunc(v.sites, func(s *site) bool { return s.name == "nginx-basic" }))
}

// From 5 s after the nearest node is killed or cut off, nodes decide 99% of requests, and no
// blocked one passes. During restarts, they decide all of them.
func TestCallersSurviveFaults(t *testing.T) {
	tier.Full(t)
	several := slices.DeleteFunc(slices.Clone(table), func(c caller) bool { return !c.failover })
	w := connect(t, production.Options{RoundTrip: distance}, checkout(t), several)
	w.play(killed, partitioned, unreachable, restarted, allRestarted)
}

// The bounds of TestCallersSurviveFaults hold for the clients and LiteLLM with round trips of 300
// ms, while the nearest node is dead or unreachable.
func TestClientsReachNodesAt300ms(t *testing.T) {
	tier.Full(t)
	connect(t, production.Options{RoundTrip: 2 * distance}, checkout(t), slices.Concat(libraries, liteLLM)).play(killed, unreachable)
}

func TestAnEmbeddedNodeJoinsTheCluster(t *testing.T) {
	tier.Full(t)
	embedded := caller{name: "embedded", start: embeddedNode, proof: "RateLimit"}
	connect(t, production.Options{RoundTrip: distance}, checkout(t), []caller{embedded}).checkDecisions()
}

func TestCallersWorkWithReleasedNodes(t *testing.T) {
	tier.Full(t)
	old := released.Binary(t, released.Last)
	connect(t, production.Options{RoundTrip: distance, Binary: old}, checkout(t), table).checkDecisions()
}

func TestReleasedCallersWorkWithTheCluster(t *testing.T) {
	tier.Full(t)
	connect(t, production.Options{RoundTrip: distance}, released.Source(t, released.Last), table).checkDecisions()
}

// checkDecisions sends each site one visitor who is within the limit, and one who is blocked.
func (w *world) checkDecisions() {
	v := w.newVisits()
	for _, s := range v.sites {
		v.visit(s)
	}
	v.judge("", 100)
	v.judgeExactly("per-ip", v.sites)
}

// A fault happens to the cluster while all sites have visitors.
type fault struct {
	name   string
	cause  func(*production.Cluster)
	repair func(*production.Cluster) // nil for a planned restart, which must cost no request at all
}

var (
	nearest = production.Nodes[0]

	killed = fault{
		name:   "killed",
		cause:  func(c *production.Cluster) { c.Kill(nearest) },
		repair: func(c *production.Cluster) { c.StartNode(nearest) },
	}
	partitioned = fault{
		name:   "cut off from the nodes",
		cause:  func(c *production.Cluster) { c.Cut(nearest, production.Nodes[1:]...) },
		repair: (*production.Cluster).Heal,
	}
	unreachable = fault{
		name:   "cut off from everything",
		cause:  func(c *production.Cluster) { c.Cut(nearest, c.Machines()...) },
		repair: (*production.Cluster).Heal,
	}
	restarted = fault{
		name:  "restarted",
		cause: func(c *production.Cluster) { c.Restart(nearest) },
	}
	allRestarted = fault{name: "all restarted in turn", cause: restartAll}
)

func restartAll(c *production.Cluster) {
	for _, host := range production.Nodes {
		c.Restart(host)
	}
}

// play causes one fault after another. The visits that it judges include those during the repair,
// and the callers' return to the nearest node.
func (w *world) play(faults ...fault) {
	for _, f := range faults {
		v := w.newVisits()
		percent := 100
		if f.repair == nil {
			v.start()
			time.Sleep(time.Second)
			f.cause(w.Cluster)
		} else {
			unjudged := w.newVisits()
			unjudged.start()
			time.Sleep(time.Second)
			f.cause(w.Cluster)
			time.Sleep(settling)
			v.start()
			unjudged.stop()
			time.Sleep(100 * betweenVisits)
			f.repair(w.Cluster)
			percent = 99
		}
		w.AwaitReady(production.Nodes...)
		time.Sleep(settling)
		v.stop()
		v.judge(f.name+"/", percent)
	}
}
