package sim_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/sim"
)

const strictYAML = `
keys: {user: {header: X-User-ID}}
limits:
  - {name: rate, key: user, capacity: 4, refill_rate: 5, strict: true}
  - {name: offer, key: user, capacity: 1, window: lifetime, strict: true}
  - {name: budget, key: user, capacity: 40, window: lifetime, strict: true}
  - {name: pool, key: user, capacity: 3, in_flight: true, strict: true}
`

// strictDeadline is the longest that a request may take.
const strictDeadline = 3 * time.Second

// strictCluster is a simulated cluster with clients that record what strict limits allow them.
type strictCluster struct {
	*sim.Cluster
	t       *testing.T
	random  *rand.Rand // chooses the faults
	traffic *rand.Rand // chooses the requests, whose number depends on timing and must not change the faults
	loaded  bool       // if true, the sleep method sends random requests
	probes  int
	clients sync.WaitGroup
	log     []string
	promise *promise // nil: it is not checked

	joins     map[string][]string  // the join lists of machines that do not list all others, by name
	store     *sharedStore         // nil: nodes have only their disks
	snapshots bool                 // nodes take periodic snapshots, whose random timing could hide a missing journal from a test
	slowDisks bool                 // each start gets a disk of a random speed
	voters    int                  // gossip.voters of each start
	retune    func(*config.Config) // changes the config of the next start
	cuts      []cut                // the ways in which partition and isolate break a link; nil: it loses everything
	outside   []*sim.Machine       // machines that the load balancer does not know yet

	mu      sync.Mutex     // guards what follows
	nodes   []*inside.Node // the nodes that a load balancer would use
	grants  map[strictBucket][]*grant
	slowest time.Duration
	events  []time.Duration // the times of the entries in log
	killed  []*inside.Node  // crashed nodes, whose later responses a real process would not have sent
}

type strictBucket struct{ limit, key string }

// grant is an allowed request. It was decided at some moment between the times in the fields start
// and end.
type grant struct {
	start, end time.Duration
	tokens     int64
	heldUntil  time.Duration // a reservation may have been given back from then on; 0: it is a take
	kept       int64         // tokens that stay used after that
}

// playStrict starts the given number of nodes, runs a test, and checks that no strict limit was
// exceeded.
func playStrict(t *testing.T, seed uint64, nodes int, yaml string, story func(c *strictCluster)) {
	t.Helper()
	playStrictWith(t, &strictCluster{}, seed, nodes, yaml, story)
}

// playStrictWith is like playStrict, but uses c, in which the caller may have set options.
func playStrictWith(t *testing.T, c *strictCluster, seed uint64, nodes int, yaml string, story func(c *strictCluster)) {
	t.Helper()
	file, _, err := config.Parse("", []byte(yaml))
	must(t, err)
	c.joins, c.grants = map[string][]string{}, map[strictBucket][]*grant{}
	play(t, sim.Config{Seed: seed, Limits: file.Limits, Tune: c.tune}, func(t *testing.T, cluster *sim.Cluster) {
		c.Cluster, c.t = cluster, t
		c.seed(seed, 0x57c1)
		defer c.clients.Wait()
		for range nodes {
			c.Add("r")
		}
		must(t, c.Found(time.Minute))
		c.recover()
		story(c)
		c.clients.Wait()
		c.check(file.Limits)
	})
}

func (c *strictCluster) tune(cfg *config.Config) error {
	cfg.Tick, cfg.Voters = 50*time.Millisecond, c.voters
	if !c.snapshots {
		cfg.Persist.SnapshotEvery = time.Hour
	}
	if join, own := c.joins[cfg.Node]; own {
		cfg.Join = join
	}
	if c.retune != nil {
		c.retune(cfg)
		c.retune = nil
	}
	if c.store == nil {
		return nil
	}
	own, err := disk.Open("disk", cfg.DataFile("snapshots"))
	cfg.Stores = &config.Stores{Primary: c.store, Shared: true, Disk: own}
	return err
}

func (c *strictCluster) note(format string, args ...any) {
	c.log = append(c.log, fmt.Sprintf("%8.3f ", c.Now().Seconds())+fmt.Sprintf(format, args...))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, c.Now())
}

// sleep lets time pass, with 50 random requests a second if the cluster is loaded.
func (c *strictCluster) sleep(d time.Duration) {
	for end := c.Now() + d; c.Now() < end; time.Sleep(min(20*time.Millisecond, end-c.Now())) {
		c.promise.tick()
		var nodes []*inside.Node
		for _, m := range c.Up() {
			if !slices.Contains(c.outside, m) {
				nodes = append(nodes, m.Node)
			}
		}
		if len(nodes) == 0 {
			continue
		}
		c.mu.Lock()
		c.nodes = nodes
		c.mu.Unlock()
		if c.loaded {
			random := c.fork()
			c.clients.Go(func() { c.request(random) })
		}
	}
}

// seed gives the faults and the requests a random stream each.
func (c *strictCluster) seed(seed, stream uint64) {
	c.random = rand.New(rand.NewPCG(seed, stream))
	c.traffic = rand.New(rand.NewPCG(seed, ^stream))
}

// fork returns a new random source for a client's goroutine.
func (c *strictCluster) fork() *rand.Rand { return rand.New(rand.NewPCG(c.traffic.Uint64(), 0)) }

// requestOneOf is oneOf for the choices of a request.
func requestOneOf[T any](c *strictCluster, choices ...T) T {
	return choices[c.traffic.IntN(len(choices))]
}

// request makes one random request. The keys of quotas change over time, so that every fault meets
// some that are about to run out.
func (c *strictCluster) request(random *rand.Rand) {
	recent := func(every time.Duration, keys int) string { return fmt.Sprint(int(c.Now()/every) - random.IntN(keys)) }
	n := c.anyNode(random)
	switch random.IntN(8) {
	case 0, 1:
		c.take(n, "rate", "k", 1)
	case 2, 3, 4:
		key := recent(offerEvery, 20)
		if c.promise != nil {
			key = c.offerAtRisk(random)
		}
		c.take(n, "offer", key, 1)
	case 5:
		c.reserve(random, strictBucket{"pool", "k"}, 1)
	case 6:
		c.reserve(random, strictBucket{"budget", recent(3*time.Second, 2)}, 10)
	case 7:
		c.take(n, "budget", recent(3*time.Second, 2), 3)
	}
}

const offerEvery = 150 * time.Millisecond

// offerAtRisk returns a key of the limit "offer": a new one, or one that was used just before an
// earlier fault, which may have lost its take.
func (c *strictCluster) offerAtRisk(random *rand.Rand) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.events) == 0 || random.IntN(2) == 0 {
		return fmt.Sprint(int(c.Now() / offerEvery))
	}
	return fmt.Sprint(int(c.events[random.IntN(len(c.events))]/offerEvery) - random.IntN(5))
}

// anyNode returns a running node, or one that has just stopped.
func (c *strictCluster) anyNode(random *rand.Rand) *inside.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[random.IntN(len(c.nodes))]
}

// timed runs a request, and returns when it started and ended.
func (c *strictCluster) timed(request func()) (start, end time.Duration) {
	start = c.Now()
	request()
	end = c.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slowest = max(c.slowest, end-start)
	return start, end
}

func (c *strictCluster) record(b strictBucket, g *grant) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.grants[b] = append(c.grants[b], g)
}

func (c *strictCluster) isKilled(n *inside.Node) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.killed, n)
}

func (c *strictCluster) take(n *inside.Node, limit, key string, cost int64) (d node.Decision) {
	var err error
	start, end := c.timed(func() { d, err = n.Take(limit, key, cost) })
	if err != nil {
		c.t.Error(err)
	}
	c.promise.judge(n, end-start, d.Undecided)
	if d.Allowed && !c.isKilled(n) {
		c.record(strictBucket{limit, key}, &grant{start: start, end: end, tokens: cost})
	}
	return d
}

// reserve makes a reservation, perhaps renews it, and then settles it or lets it expire. Each step
// goes to a random node.
func (c *strictCluster) reserve(random *rand.Rand, b strictBucket, tokens int64) {
	var id string
	var expires time.Duration
	accept := func(newID string, at time.Time) { id, expires = newID, c.Now()+time.Until(at) }
	work := func() { time.Sleep(time.Duration(random.IntN(900)) * time.Millisecond) }
	start, end := c.timed(func() {
		n, began := c.anyNode(random), c.Now()
		r, err := n.Reserve(b.limit, b.key, tokens, time.Duration(1+random.IntN(3))*time.Second)
		c.promise.judge(n, c.Now()-began, err != nil || r.Take.Undecided)
		if err == nil && !c.isKilled(n) {
			accept(r.ID, r.Expires)
		}
	})
	if id == "" {
		return
	}
	g := &grant{start: start, end: end, tokens: tokens, heldUntil: expires}
	defer c.record(b, g)
	for work(); random.IntN(3) == 0 && c.Now() < expires; work() {
		const ttl = 2 * time.Second
		renewed := false
		expires = min(expires, c.Now()+ttl) // a renewal that is not confirmed may still take effect, and shorten the reservation
		c.timed(func() {
			n := c.anyNode(random)
			r, err := n.Renew(id, ttl, func(*node.Limit) (int64, error) { return 0, nil })
			if renewed = err == nil && !c.isKilled(n) && c.Now() < expires; renewed { // a client stops when its reservation expires
				accept(r.ID, r.Expires)
			}
		})
		g.heldUntil = expires
		if !renewed {
			return
		}
	}
	if random.IntN(5) == 0 {
		return
	}
	g.heldUntil = min(expires, c.Now())
	used := random.Int64N(tokens)
	c.timed(func() {
		n := c.anyNode(random)
		if s, err := n.Settle(id, used); err == nil && s.Applied && !c.isKilled(n) && c.Now() < expires {
			// The usage counts against the capacity only if it was settled in time. After the
			// expiry, the estimate may have been refunded and spent by others, and the late usage
			// is allowed to become debt.
			g.kept = used
		}
	})
}

// recover heals the network, and waits until every running node gets decisions.
func (c *strictCluster) recover() {
	c.HealAll()
	deadline := c.Now() + 30*time.Second
	for _, m := range c.Machines {
		for m.Node != nil && !c.decides(m) {
			if c.Now() > deadline {
				c.t.Errorf("stuck: %s gets no decision\n%q", m.Name, standing(c.Cluster))
				return
			}
			c.sleep(100 * time.Millisecond)
		}
	}
	c.sleep(time.Second) // a node that started without a coordinator was ready before it could copy the state
}

// decides reports whether a node allows a strict take from an unused key of the limit "offer".
func (c *strictCluster) decides(m *sim.Machine) bool {
	if !m.Fit() {
		return false
	}
	c.probes++
	n, key, allowed := m.Node, fmt.Sprint("probe-", c.probes), make(chan bool, 1)
	c.clients.Go(func() { allowed <- c.take(n, "offer", key, 1).Allowed })
	for len(allowed) == 0 {
		c.sleep(20 * time.Millisecond)
	}
	return <-allowed
}

// roles returns the running machines, with the coordinator first if there is one.
func (c *strictCluster) roles() (all []*sim.Machine) {
	for _, m := range c.Machines {
		if m.Node == nil {
			continue
		}
		if here, _ := m.Node.Coordinates(); here {
			all = slices.Insert(all, 0, m)
		} else {
			all = append(all, m)
		}
	}
	return all
}

// check fails the test if a request has missed its deadline, or if the grants exceed a strict limit.
func (c *strictCluster) check(limits []crdt.Definition) {
	if c.slowest > strictDeadline {
		c.t.Errorf("slow: a request took %v", c.slowest)
	}
	for b, grants := range c.grants {
		l := limits[slices.IndexFunc(limits, func(d crdt.Definition) bool { return d.Name == b.limit })]
		slices.SortFunc(grants, func(a, b *grant) int { return cmp.Compare(a.end, b.end) })
		excess := heldAbove(grants, l.Capacity.Whole())
		if l.Rate != (crdt.Rate{}) {
			excess = takenAbove(grants, l.Capacity.Whole(), l.Rate.PerSecond())
		}
		if excess != "" {
			c.t.Errorf("exceeded: %s/%s: %s", b.limit, b.key, excess)
			for _, g := range grants {
				c.t.Logf("%+v", *g)
			}
		}
	}
	if c.t.Failed() {
		for _, line := range c.log {
			c.t.Log(line)
		}
	}
}

// clockLead is by how much the clock of a new coordinator can be ahead of its predecessor's: one
// network delay, with its jitter.
const clockLead = 45 * time.Millisecond

// takenAbove describes an interval in which more than capacity + rate × length was allowed, if
// there is one. grants are sorted by their end.
func takenAbove(grants []*grant, capacity int64, rate float64) string {
	for _, first := range grants {
		var sum int64
		for _, g := range grants {
			if g.start < first.start {
				continue
			}
			if sum += g.tokens; float64(sum) > float64(capacity)+rate*(g.end-first.start+clockLead).Seconds() {
				return fmt.Sprintf("%d tokens from %v to %v", sum, first.start, g.end)
			}
		}
	}
	return ""
}

// heldAbove describes a moment at which more than the capacity was used or reserved, if there is
// one. grants are sorted by their end.
func heldAbove(grants []*grant, capacity int64) string {
	for i, last := range grants {
		var sum int64
		for _, g := range grants[:i+1] {
			if g.heldUntil == 0 || last.end < g.heldUntil {
				sum += g.tokens
			} else {
				sum += g.kept
			}
		}
		if sum > capacity {
			return fmt.Sprintf("%d tokens at %v", sum, last.end)
		}
	}
	return ""
}
