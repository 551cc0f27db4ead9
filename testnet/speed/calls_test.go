package speed_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

var (
	callRounds = flag.Int("call-rounds", 3, "rounds of each cell of BenchmarkCalls, after one that warms up")
	callTime   = flag.Duration("call-time", 150*time.Millisecond, "load on each server in one round of BenchmarkCalls")
	callKeys   = flag.Int("call-keys", 100_000, "keys and subjects of the large data in BenchmarkCalls")
)

// callsConfig has no limit that the load can exhaust, except for "empty". Refills are slow, so
// that no bucket becomes full and is dropped. Snapshots are postponed, because one would land on
// whichever cell is running, and Redis takes none either.
const callsConfig = `
version: 1
persist: {snapshot_every: 1h, reconcile_every: 1h}
keys: {user: {header: X-User}}
limits:
  - {name: bucket, key: user, capacity: 100000, refill_rate: 1/h}
  - {name: empty, key: user, capacity: 1, refill_rate: 1/d}
  - {name: quota, key: user, capacity: 100000, window: month}
  - {name: sliding, key: user, capacity: 100000, window: hour, sliding: true}
  - {name: strict, key: user, capacity: 100000, refill_rate: 1/h, strict: true}
  - {name: second, key: user, capacity: 100000, refill_rate: 1/h}
  - {name: slots, key: user, capacity: 100000, in_flight: true}
groups: {group: [bucket, second, quota]}
ratings: {limit: bucket}
envoy:
  domains:
    bucket: [{match: [{key: user}], limit: bucket}]
    empty: [{match: [{key: user}], limit: empty}]
    quota: [{match: [{key: user}], limit: quota}]
    sliding: [{match: [{key: user}], limit: sliding}]
    strict: [{match: [{key: user}], limit: strict}]
    group: [{match: [{key: user}], limit: group}]
`

// call is what a driver sends again and again, each time for random keys or subjects.
type call struct {
	Op     string `json:"op"`
	Limit  string `json:"limit"`
	Count  int    `json:"count"`  // of the takes in a batch, or of the subjects that are read
	Denied bool   `json:"denied"` // the expected result; the other one fails the benchmark
}

// feature is a row of the table.
type feature struct {
	name, title string
	call
}

var features = []feature{
	{"none", "No limit, such as `PING`", call{Op: "none"}},
	{"bucket", "Token bucket", call{Op: "take", Limit: "bucket"}},
	{"denied", "Token bucket, denied", call{Op: "take", Limit: "empty", Denied: true}},
	{"quota", "Quota", call{Op: "take", Limit: "quota"}},
	{"sliding", "Sliding window", call{Op: "take", Limit: "sliding"}},
	{"strict", "Strict limit", call{Op: "take", Limit: "strict"}},
	{"group", "Group of 3", call{Op: "take", Limit: "group"}},
	{"check", "Check of a request", call{Op: "check", Limit: "bucket"}},
	{"batch", "Batch of 10", call{Op: "batch", Limit: "bucket", Count: 10}},
	{"charge", "Charge", call{Op: "charge", Limit: "quota"}},
	{"reservation", "Reserve and settle", call{Op: "reserve", Limit: "bucket"}},
	{"concurrency", "Concurrency limit, both calls", call{Op: "reserve", Limit: "slots"}},
	{"vote", "Vote", call{Op: "vote", Limit: "bucket"}},
	{"rating", "Rating", call{Op: "lookup", Count: 1}},
	{"lookup", "Lookup of 20", call{Op: "lookup", Count: 20}},
	{"ranking", "Top 10", call{Op: "ranking", Count: 10}},
}

// frontend is an interface that users call, and a column of the table.
type frontend struct {
	name, title string
	kind        frontendKind
	ops         string // those that it offers
}

type frontendKind int

const (
	protocol frontendKind = iota // the table has the nodes' CPU time, beside Redis's
	hosted                       // the first node runs inside another program, which is counted too
	library                      // the table has the CPU time of the calling process
)

const clientOps = "take check charge reserve vote lookup ranking"

var frontends = []frontend{
	{"http", "HTTP", protocol, "take check batch charge reserve vote lookup ranking"},
	{"grpc", "gRPC", protocol, "take batch"},
	{"resp", "Redis port", protocol, "none take batch charge reserve"},
	{"embedded", "Embedded", hosted, "take check charge reserve vote ranking"},
	{"caddy", "Caddy", hosted, "none take"},
	{"go", "Go", library, clientOps},
	{"js", "JavaScript", library, clientOps},
	{"python", "Python", library, clientOps},
}

func (f frontend) features() []feature {
	return slices.DeleteFunc(slices.Clone(features), func(it feature) bool { return !slices.Contains(strings.Fields(f.ops), it.Op) })
}

// setup is the size of the cluster and of its data. Each has its own table.
type setup struct{ nodes, keys int }

func (s setup) String() string { return fmt.Sprintf("nodes=%d,keys=%d", s.nodes, s.keys) }

// BenchmarkCalls measures the CPU time of each feature through each interface, and prints the
// tables of README.md. Its sub-benchmarks are named SETUP/INTERFACE/FEATURE:
//
//	go test ./testnet/speed -run '^$' -benchtime 1x -bench 'Calls/nodes=1/http/vote'
func BenchmarkCalls(b *testing.B) {
	needsTwoCores(b)
	for _, s := range []setup{{1, 1000}, {1, *callKeys}, {3, *callKeys}} {
		results := table{}
		b.Run(s.String(), func(b *testing.B) {
			shared := &testbed{setup: s, owner: b}
			for _, f := range frontends {
				b.Run(f.name, func(b *testing.B) { benchmarkFrontend(b, shared, f, results) })
			}
		})
		results.write(os.Stdout, s)
	}
}

func benchmarkFrontend(b *testing.B, shared *testbed, f frontend, results table) {
	bed := shared.forFrontend(b, f)
	for _, it := range f.features() {
		b.Run(it.name, func(b *testing.B) {
			contenders := bed.contenders(b, f, it.call)
			var c cell
			for b.Loop() {
				c = measure(b, contenders, job{it.call, bed.keys, callTime.Seconds()}, *callRounds)
			}
			c.report(b)
			results[[2]string{it.name, f.name}] = c
		})
	}
}

// Each driver gets the expected result of each of its calls, from a node and from Redis. Caddy is
// left out, because it takes minutes to compile.
func TestTheCallsOfTheBenchmarkSucceed(t *testing.T) {
	needsTwoCores(t)
	shared := &testbed{setup: setup{nodes: 1, keys: 20}, owner: t}
	for _, f := range frontends {
		if f.name == "caddy" {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			bed := shared.forFrontend(t, f)
			for _, it := range f.features() {
				for _, c := range bed.contenders(t, f, it.call) {
					c.driver.run(t, job{it.call, bed.keys, 0.001})
				}
			}
		})
	}
}

func needsTwoCores(t testing.TB) {
	tier.Tool(t, "taskset")
	for _, core := range []string{"0", "1"} {
		if err := onCore(core, "true").Run(); err != nil {
			t.Skip("needs core 0 for the servers, and core 1 for their callers: ", err)
		}
	}
}

// testbed starts the servers of a setup when a cell first needs them.
type testbed struct {
	setup
	owner   testing.TB // the servers end with it
	host    string     // the frontend that runs the first node; "" is openclaw-edge
	servers map[string]*target
}

// forFrontend returns a separate testbed for a frontend that runs its own node.
func (bed *testbed) forFrontend(t testing.TB, f frontend) *testbed {
	if f.kind != hosted {
		return bed
	}
	return &testbed{setup: bed.setup, owner: t, host: f.name}
}

// contender is one side of a comparison: "ours", "redis" or "baseline".
type contender struct {
	name   string
	server *server
	driver *driver
}

// contenders returns the servers that are compared for a call, filled with their data.
func (bed *testbed) contenders(t testing.TB, f frontend, c call) (all []contender) {
	owned := outliving{t, bed.owner}
	add := func(name, driver string, to *target) {
		to.fill(t, c, bed.keys)
		all = append(all, contender{name, &to.server, to.driver(owned, driver)})
	}
	add("ours", f.name, bed.getOrStart("ours", func() *target { return bed.startNodes(owned, process.Binary(t)) }))
	if f.kind == protocol && c.Op != "check" {
		durable := c.Limit == "strict"
		add("redis", "redis", bed.getOrStart(fmt.Sprint("redis", durable), func() *target { return bed.startRedis(owned, durable) }))
	}
	baseline := os.Getenv("OPENCLAW_BASELINE")
	if baseline != "" && f.kind != hosted {
		add("baseline", f.name, bed.getOrStart("baseline", func() *target { return bed.startNodes(owned, baseline) }))
	}
	return all
}

func (bed *testbed) getOrStart(name string, start func() *target) *target {
	if bed.servers == nil {
		bed.servers = map[string]*target{}
	}
	if bed.servers[name] == nil {
		bed.servers[name] = start()
	}
	return bed.servers[name]
}

// outliving is a test whose processes and directories last until the end of one of its ancestors.
type outliving struct {
	testing.TB
	owner testing.TB
}

func (o outliving) Cleanup(f func()) { o.owner.Cleanup(f) }
func (o outliving) TempDir() string  { return o.owner.TempDir() }

// cell has microseconds of CPU time per call in each round, by contender. Those of our driver are
// under "caller".
type cell map[string][]float64

// measure runs the contenders in turn. A server's time covers the whole round, so it includes the
// replication that continues during the next contender's load.
func measure(t testing.TB, contenders []contender, j job, rounds int) cell {
	awaitIdle(t, contenders)
	for _, c := range contenders {
		c.driver.run(t, job{j.call, j.Keys, j.Seconds / 2}) // warms up
	}
	us := cell{}
	for range rounds {
		before, calls := map[string]float64{}, map[string]float64{}
		caller := contenders[0].driver
		callerBefore := caller.cpu(t)
		for _, c := range contenders {
			before[c.name] = c.server.cpu(t)
		}
		for _, c := range contenders {
			calls[c.name] = c.driver.run(t, j)
		}
		for _, c := range contenders {
			us[c.name] = append(us[c.name], (c.server.cpu(t)-before[c.name])/calls[c.name]/1000)
		}
		us["caller"] = append(us["caller"], (caller.cpu(t)-callerBefore)/calls["ours"]/1000)
	}
	return us
}

// awaitIdle gives the servers up to five seconds to replicate and store what came before.
func awaitIdle(t testing.TB, contenders []contender) {
	const step = 50 * time.Millisecond
	var all server
	for _, c := range contenders {
		all.pids = append(all.pids, c.server.pids...)
	}
	for range 100 {
		before := all.cpu(t)
		time.Sleep(step)
		if time.Duration(all.cpu(t)-before) < step/4 {
			return
		}
	}
}

func (c cell) report(b *testing.B) {
	b.ReportMetric(0, "ns/op")
	for name, us := range c {
		b.ReportMetric(median(us), name+"-µs")
		if name == "redis" || name == "baseline" {
			b.ReportMetric(medianRatio(c["ours"], us), "ours/"+name)
		}
	}
}
