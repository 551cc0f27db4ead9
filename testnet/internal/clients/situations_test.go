package clients

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
)

// A situation is a distance for each node, and phases of faults and traffic.
type situation struct {
	distances [3]time.Duration
	phases    []phase
}

type phase struct {
	faults  [3]fault
	traffic traffic
}

type traffic string

const (
	quiet  traffic = "quiet"  // calls that are further apart than a client keeps checking its nodes
	steady traffic = "steady" // overlapping calls, below the ceiling
	burst  traffic = "burst"  // more simultaneous calls than the process may open files

	burstSize = 1200
	// situationTimeout is long enough for a busy machine, and short enough for JavaScript to pipeline.
	situationTimeout = 2500
)

// causes matches what a client must log about each fault.
var causes = map[fault]*regexp.Regexp{
	refuse:   regexp.MustCompile(`(?i)refused|connect call failed|reset|EOF|closed|disconnected`),
	hang:     regexp.MustCompile(`no response within|timed out`),
	internal: regexp.MustCompile(`500`),
}

func (f fault) decides() bool { return f == "" || f == unready }

func newSituation(seed uint64) (s situation) {
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range s.distances {
		s.distances[i] = time.Duration(random.IntN(3)) * 150 * time.Millisecond
	}
	for _, i := range random.Perm(3) {
		p := phase{traffic: []traffic{quiet, steady, burst}[i]}
		faults := []fault{"", "", "", unready, refuse, internal, hang}
		if p.traffic == quiet && random.IntN(3) > 0 {
			faults = []fault{refuse, internal, hang, hang}
		}
		for j := range p.faults {
			p.faults[j] = faults[random.IntN(len(faults))]
		}
		s.phases = append(s.phases, p)
	}
	return s
}

// Each phase checks the invariant of "Calls in flight" in node/client/DESIGN.md, by counts. It is
// apart from TestClients so that explore plays only this.
func TestClientsInGeneratedSituations(t *testing.T) {
	nodes := startCluster(t, config)
	var playing errgroup.Group
	playing.SetLimit(workers)
	for _, seed := range seeds.List(t, 21) {
		playing.Go(func() error {
			t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
				s := newSituation(seed)
				t.Logf("%+v", s)
				eachDriver(t, func(t *testing.T, command []string) {
					d := startDriver(t, withFewFiles(command), nodes)
					defer d.stop(t)
					d.distances = s.distances
					d.connect(t, object{"timeout_ms": situationTimeout})
					s.play(t, d)
				})
			})
			return nil
		})
	}
	_ = playing.Wait()
}

func withFewFiles(command []string) []string {
	return slices.Concat([]string{"sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh"}, command)
}

func (s situation) play(t *testing.T, d *driver) {
	neverFailed := []bool{true, true, true}
	var faults []fault
	for _, p := range s.phases {
		release := p.reserveProcessor()
		defer release()
		key := newKey() // a proxy can still read the pipelined calls of an earlier phase
		take := object{"op": "take", "limit": "two", "key": key}
		for i, f := range p.faults {
			d.proxies[i].inject(t, f)
			neverFailed[i] = neverFailed[i] && f.decides()
		}
		faults = append(faults, p.faults[:]...)
		healthy := slices.ContainsFunc(p.faults[:], fault.decides)
		// A client needs time to notice that a node is back. And while it waits for the timeout of
		// one that has just begun to hang, further calls may displace each other.
		justAfterOutage := !slices.Contains(neverFailed, true) || p.traffic == steady && slices.Contains(p.faults[:], hang)
		if healthy && justAfterOutage && !eventually(func() bool { return d.call(t, take)["degraded"] != true }) {
			t.Fatalf("%v: no call is decided\n%s", p, &d.stderr)
		}

		calls, degraded := p.send(t, d, take)
		release()
		if want := map[bool]int{false: calls}[healthy]; degraded != want {
			t.Fatalf("%v: %d of %d calls were degraded, want %d\n%s", p, degraded, calls, want, &d.stderr)
		}
		for i, f := range p.faults {
			if waits := d.proxies[i].count("/v1/take/two/" + key); f == hang && p.traffic == quiet && waits > 1 {
				t.Errorf("%v: %d calls have waited for node %d, want at most one", p, waits, i+1)
			}
		}
		if degraded > 0 && !eventually(func() bool { return d.hasLogged(faults) }) {
			t.Errorf("%v: the log has no cause:\n%s", p, &d.stderr)
		}
	}
	if lines := strings.Count(d.stderr.String(), "\n"); lines > 100 {
		t.Errorf("the client has logged %d lines:\n%.2000s", lines, &d.stderr)
	}
}

// processor lets one driver at a time send heavy traffic. Together they could starve the proxies
// for longer than the timeout, so that no node would be healthy.
var processor sync.Mutex

func (p phase) reserveProcessor() (release func()) {
	if p.traffic == quiet {
		return func() {}
	}
	processor.Lock()
	return sync.OnceFunc(processor.Unlock)
}

func (d *driver) hasLogged(faults []fault) bool {
	return slices.ContainsFunc(faults, func(f fault) bool { return causes[f] != nil && causes[f].MatchString(d.stderr.String()) })
}

// send returns how many calls it has made, and how many of them were degraded.
func (p phase) send(t *testing.T, d *driver, take object) (calls, degraded int) {
	load := object{"op": "load", "limit": take["limit"], "key": take["key"], "count": 1, "concurrency": 1}
	rounds := 1
	switch p.traffic {
	case quiet:
		rounds = 3
	case steady:
		load["count"], load["concurrency"], load["per_second"] = 600, 0, 300
	case burst:
		load["count"], load["concurrency"] = burstSize, burstSize
	}
	for round := range rounds {
		if round > 0 {
			time.Sleep(map[bool]time.Duration{false: 6 * time.Second, true: time.Minute}[seeds.Long()])
		}
		got := d.call(t, load)
		expect(t, fmt.Sprint(p), got, object{"errors": 0.0})
		n, _ := got["degraded"].(float64)
		calls += load["count"].(int)
		degraded += int(n)
	}
	return calls, degraded
}

// reachesItsCeiling checks that a client has as many calls in flight to a node at 300 ms as its
// ceiling needs, also after a failover from another distant node, within 1,024 files.
func reachesItsCeiling(t *testing.T, command []string, nodes []*process.Node) {
	inFlight := 600
	if command[0] == python {
		inFlight = 300
	}
	d := startDriver(t, withFewFiles(command), nodes)
	defer d.stop(t)
	d.distances = [3]time.Duration{300 * time.Millisecond, 300 * time.Millisecond, 300 * time.Millisecond}
	d.connect(t, object{"timeout_ms": 20_000}) // JavaScript does not pipeline these
	key := newKey()
	for _, p := range d.proxies {
		expect(t, "take", d.call(t, object{"op": "take", "limit": "two", "key": key}), object{"degraded": false})
		p.resetCounts()
		arrived := make(chan struct{})
		p.holdAfter(0, arrived)
		d.send(t, object{"op": "load", "limit": "two", "key": key, "count": 1000, "per_second": 400})
		eventually(func() bool { return p.count("take") >= inFlight })
		if got := p.count("take"); got < inFlight {
			t.Errorf("%d calls are in flight, want %d", got, inFlight)
		}
		close(arrived)
		expect(t, "load", d.receive(t), object{"degraded": 0.0, "errors": 0.0})
		p.inject(t, unready) // its connections stay open
	}
}
