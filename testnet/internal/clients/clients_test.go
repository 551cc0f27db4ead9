package clients

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const (
	token    = "the-api-token-of-the-tests"
	patience = time.Minute     // the timeout for anything that should happen at once
	skipFor  = 2 * time.Second // how long a client skips a node that has failed
	workers  = 3               // processes per driver, because scenarios mostly sleep

	config = `
version: 1
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
keys: {user: {header: X-User}, org: {header: X-Org}}
limits:
  - {name: two, key: user, capacity: 2, refill_rate: 1/h}
  - {name: fast, key: user, capacity: 1, refill_rate: 1/s}
  - {name: per-user, capacity: 100, refill_rate: 1/s} # for votes
  - {name: hundred, key: user, capacity: 100, window: lifetime}
  - {name: trial, key: user, capacity: 5, window: lifetime, then: exact}
  - {name: exact, key: user, capacity: 100, window: lifetime, strict: true}
  - {name: requests, key: [org, user], capacity: 10, window: lifetime}
  - {name: tokens, key: org, capacity: 1000, window: lifetime, counts: tokens}
  - {name: money, key: org, capacity: 1000, window: lifetime, counts: cents}
  - {name: slots, key: org, capacity: 1, in_flight: true}
groups:
  budget: [requests, tokens, money]
  chat: [requests, tokens, money, slots]
`
)

func TestMain(m *testing.M) {
	if os.Args[len(os.Args)-1] == goDriverArg {
		runGoDriver()
	}
	self, err := os.Executable()
	if err != nil {
		panic(err)
	}
	drivers["go"] = []string{self, goDriverArg}
	code := m.Run()
	process.Cleanup()
	os.Exit(code)
}

type scenario struct {
	Name   string
	Client object
	Steps  []step

	NotForLiteLLM string `json:"not_for_litellm"` // why the callback differs; see TestLiteLLMCallback

	isReworded bool
}

// A step's fields apply in this order. All are optional.
type step struct {
	Faults  []fault // replaces the fault of each proxy, and resets the request counts
	Block   bool    // blocks the customer user=$K
	SleepMS int     `json:"sleep_ms"`
	Call    object  // a line for the driver
	Want    object  // its reply; see matches

	Await    string           // an endpoint, such as "renew": waits until a proxy has seen a request to it
	Requests map[string][]any // by endpoint, or "" for all: how many requests each proxy has seen; see matches
	Skipped  []int            // the most requests that each proxy has seen, apart from one probe per skipFor

	// The usage and the reserved amounts that the nodes must eventually report for the scenario's
	// key, by limit. Counted excludes what is reserved.
	Counted, Reserved object
}

func readScenarios(t *testing.T) []scenario { return readScenarioFile(t, "scenarios.json") }

func readScenarioFile(t *testing.T, name string) []scenario {
	text, err := os.ReadFile(filepath.Join(clientDir, "testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	var scenarios []scenario
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields()
	if err := in.Decode(&scenarios); err != nil {
		t.Fatal(err)
	}
	return scenarios
}

func TestClients(t *testing.T) {
	scenarios, nodes := append(readScenarioFile(t, "readiness.json"), readScenarios(t)...), startCluster(t, config)
	t.Run("scenarios", func(t *testing.T) {
		eachDriver(t, func(t *testing.T, command []string) { playAll(t, command, nodes, scenarios) })
	})
	t.Run("reworded errors", func(t *testing.T) {
		eachDriver(t, func(t *testing.T, command []string) { playAll(t, command, nodes, reworded(scenarios)) })
	})
	t.Run("ceiling", func(t *testing.T) {
		eachDriver(t, func(t *testing.T, command []string) {
			processor.Lock()
			defer processor.Unlock()
			reachesItsCeiling(t, command, nodes)
		})
	})
	t.Run("frozen node", func(t *testing.T) {
		n := loseNode(t, nodes, (*process.Node).Pause)
		n.Resume()
	})
	t.Run("late reservation", func(t *testing.T) { reserveWhileFrozen(t, nodes) })
	t.Run("killed node", func(t *testing.T) { loseNode(t, nodes, (*process.Node).Kill) })
}

// reserveWhileFrozen makes a reservation whose first attempt reaches a paused node. After that node
// resumes, no tokens may stay reserved.
func reserveWhileFrozen(t *testing.T, nodes []*process.Node) {
	d, key := startDriver(t, drivers["go"], nodes), newKey()
	defer d.stop(t)
	d.connect(t, object{"timeout_ms": 2000})
	nodes[0].Pause()
	resume := sync.OnceFunc(nodes[0].Resume)
	defer resume()
	d.send(t, object{"op": "reserve", "limit": "chat", "keys": object{"org": key, "user": key}, "amounts": object{"tokens": 100, "cents": 50}, "ttl_ms": 600000})
	tokens, requests := 0.0, any([]any{0.0, 1.0}) // the request counts only if a node allows it
	if d.receive(t)["allowed"] == true {          // the other nodes may deny the request while a node is missing
		tokens, requests = 100, 1.0
		d.send(t, object{"op": "exit", "how": "return"})
		d.receive(t)
	}
	resume()
	if tokens == 0 && !eventually(func() bool {
		return d.proxies[0].count("reserve") > 1 || slices.ContainsFunc(d.proxies, func(p *proxy) bool { return p.count("settle") > 0 })
	}) {
		t.Fatal("the client has neither released its reservation nor asked the frozen node")
	}
	awaitUsage(t, "resumed", nodes, key, object{"counted": object{"requests": requests, "tokens": tokens}, "reserved": object{"tokens": 0.0, "slots": 0.0}})
}

func startCluster(t *testing.T, config string) (nodes []*process.Node) {
	var gossip []string
	for i := range 3 {
		n := process.Start(t, process.Options{Node: fmt.Sprint("edge-", i+1), Join: gossip, Config: config, Env: []string{"OPENCLAW_API_TOKEN=" + token}})
		nodes, gossip = append(nodes, n), append(gossip, n.Gossip)
	}
	for _, n := range nodes {
		n.Ready(patience)
	}
	return nodes
}

// eachDriver runs a subtest for every driver at once. t.Parallel would run only as many as there
// are CPUs.
func eachDriver(t *testing.T, test func(t *testing.T, command []string)) {
	var wg sync.WaitGroup
	for name, command := range drivers {
		wg.Go(func() {
			t.Run(name, func(t *testing.T) {
				tier.Tool(t, command[0])
				test(t, command)
			})
		})
	}
	wg.Wait()
}

func playAll(t *testing.T, command []string, nodes []*process.Node, scenarios []scenario) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			var d *driver
			for i := next.Add(1); i <= int64(len(scenarios)); i = next.Add(1) {
				passed := t.Run(scenarios[i-1].Name, func(t *testing.T) {
					if d == nil {
						d = startDriver(t, command, nodes)
					}
					play(t, d, nodes, scenarios[i-1])
				})
				if !passed && d != nil { // after a failure, the driver may be stuck in a call, so start a new one
					d.stop(t)
					d = nil
				}
			}
			if d != nil {
				d.stop(t)
			}
		})
	}
	wg.Wait()
}

var keys atomic.Int64

func newKey() string { return fmt.Sprint("key", keys.Add(1)) }

func play(t *testing.T, d *driver, nodes []*process.Node, s scenario) {
	key, began := newKey(), time.Now()
	d.rewords = s.isReworded
	d.connect(t, s.Client)
	for i, step := range s.Steps {
		what := fmt.Sprint("step ", i+1)
		if step.Faults != nil {
			for i, p := range d.proxies {
				p.inject(t, append(slices.Clone(step.Faults), "", "", "")[i])
				p.resetCounts()
			}
		}
		if step.Block {
			block(t, nodes[0], key)
		}
		time.Sleep(time.Duration(step.SleepMS) * time.Millisecond)
		if step.Call != nil {
			var call object
			text, _ := json.Marshal(step.Call)
			json.Unmarshal(bytes.ReplaceAll(text, []byte("$K"), []byte(key)), &call)
			d.send(t, call)
			expect(t, what, d.receive(t), step.Want)
		}
		if step.Await != "" && !eventually(func() bool {
			return slices.ContainsFunc(d.proxies, func(p *proxy) bool { return p.count(step.Await) > 0 })
		}) {
			t.Fatalf("%s: no request to %s", what, step.Await)
		}
		for endpoint, counts := range step.Requests {
			for i, want := range counts {
				if got := d.proxies[i].count(endpoint); !matches(float64(got), want) {
					t.Fatalf("%s: node %d got %d requests to /v1/%s, want %v", what, i+1, got, endpoint, want)
				}
			}
		}
		for i, most := range step.Skipped {
			if got, most := d.proxies[i].count(""), most+int(time.Since(began)/skipFor); got > most {
				t.Fatalf("%s: node %d got %d requests, want at most %d", what, i+1, got, most)
			}
		}
		if step.Counted != nil || step.Reserved != nil {
			awaitUsage(t, what, nodes, key, object{"counted": step.Counted, "reserved": step.Reserved})
		}
	}
}

func eventually(ok func() bool) bool {
	for began := time.Now(); !ok(); time.Sleep(25 * time.Millisecond) {
		if time.Since(began) > patience/2 {
			return false
		}
	}
	return true
}

// awaitUsage waits until every node reports the wanted usage.
func awaitUsage(t *testing.T, what string, nodes []*process.Node, key string, want object) {
	for _, n := range nodes {
		var got object
		if !eventually(func() bool {
			var usage api.Usage
			answered := n.Get("/v1/usage?org="+key+"&user="+key, &usage)
			counted, reserved := object{}, object{}
			for _, l := range usage.Limits {
				counted[l.Limit], reserved[l.Limit] = l.Used-l.Reserved, l.Reserved
			}
			got = object{"counted": counted, "reserved": reserved}
			return answered && matches(got, want)
		}) {
			t.Fatalf("%s: %s has %v, want %v", what, n.Node, got, want)
		}
	}
}

func block(t *testing.T, n *process.Node, key string) {
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+n.HTTP+"/-/plans/user="+key, strings.NewReader(`{"blocked":"card declined"}`))
	req.Header.Set("Authorization", "Bearer "+n.Token())
	resp, err := upstream.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Fatal("block:", resp.Status)
	}
}

// loseNode stops the first node of every client while all of them are under load, and returns that
// node. No take may fail, and a strict limit must hold exactly. The node is not the coordinator,
// whose loss would deny the rest of the load as undecided.
func loseNode(t *testing.T, nodes []*process.Node, lose func(*process.Node)) *process.Node {
	const count, concurrency, capacity, before = 200, 8, 100.0, 20
	var cluster api.Cluster
	for _, n := range nodes {
		if !eventually(func() bool {
			return n.Metric("openclaw_strict_available") == 1 && n.Metric("openclaw_strict_voters") == 3 && n.Get("/v1/cluster", &cluster)
		}) {
			t.Fatal(n.Node, "has no coordinator")
		}
	}
	if nodes = slices.Clone(nodes); nodes[0].Node == cluster.Coordinator {
		slices.Reverse(nodes)
	}
	running := map[string]*driver{}
	lost := make(chan struct{})
	release := sync.OnceFunc(func() { close(lost) })
	defer release()
	for name, command := range drivers {
		if _, err := exec.LookPath(command[0]); err == nil {
			d := startDriver(t, command, nodes)
			defer d.stop(t)
			d.connect(t, object{"timeout_ms": 5000})
			d.proxies[0].holdAfter(before, lost)
			running[name] = d
		}
	}
	began := time.Now()
	for _, d := range running {
		d.send(t, object{"op": "load", "limit": "exact", "key": newKey(), "count": count, "concurrency": concurrency})
	}
	for _, d := range running {
		eventually(func() bool { return d.proxies[0].count("") > before || d.proxies[1].count("") > 0 })
	}
	lose(nodes[0])
	release()
	for name, d := range running {
		t.Run(name, func(t *testing.T) {
			expect(t, "load", d.receive(t), object{"allowed": []any{before + 1.0, capacity}, "degraded": 0.0, "errors": 0.0})
			// A take in progress may be sent again on each pooled connection.
			if got := d.proxies[0].count(""); got > before+3*concurrency+int(time.Since(began)/skipFor) {
				t.Errorf("the lost node got %d of %d requests", got, count)
			}
		})
	}
	return nodes[0]
}
