package local

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/sim"
)

// Config says what testnet to make. The zero value is six nodes in three regions, in real time.
type Config struct {
	Regions []Region               // nil: eu, us and ap with two nodes each
	Limits  []crdt.Definition      // nil: Limits
	Seed    uint64                 // of loads and links
	Tune    func(c *config.Config) // has the last word on each start of a node; nil: none

	Virtual bool // made inside a synctest bubble: nothing listens, and there are no stores
	Endless bool // for a run without end: Observed forgets old takes

	KnownSize bool // sets gossip.voters to the number of nodes, so a node that stops stays a member
}

// One-way delays: what is usual between three continents, some of a continent's, and a jitter of
// a tenth on both.
const (
	farDelay  = 80 * time.Millisecond
	nearDelay = 2 * time.Millisecond
)

var usualDelays = map[[2]string]time.Duration{
	{"eu", "us"}: 40 * time.Millisecond, {"us", "ap"}: 80 * time.Millisecond, {"eu", "ap"}: 110 * time.Millisecond,
}

// Between is the link from one region to another that nothing was done to.
func (t *Testnet) Between(a, b string) memnet.Link {
	d := nearDelay
	if there, back := [2]string{a, b}, [2]string{b, a}; a != b {
		d = cmp.Or(usualDelays[there], usualDelays[back], farDelay)
	}
	return memnet.Link{Delay: d - d/20, Jitter: d / 10}
}

// Limits is one of each policy: a cut shows them side by side. Tenants have a quota, too, so they ask for the group tenant.
func Limits() []crdt.Definition {
	limit := func(name string, capacity int64, rate string, p crdt.Policy) crdt.Definition {
		r, err := crdt.ParseRate(rate)
		if err != nil {
			panic(err) // a constant of this function
		}
		return crdt.Definition{Name: name, Capacity: crdt.Milli(capacity) * crdt.Token, Rate: r, Policy: p, MaxBuckets: 100_000}
	}
	user := limit("per-user", 100, "10", crdt.Quorum)
	user.Backup = &crdt.Backup{Capacity: 10 * crdt.Token, Rate: limit("", 1, "1", 0).Rate}
	tenant, quota := limit("per-tenant", 500, "100", crdt.Share), limit("per-minute", 4000, "1", crdt.Share)
	quota.Rate, quota.Window = crdt.Rate{}, crdt.Minute
	tenant.Groups, quota.Groups = []string{"tenant"}, []string{"tenant"}
	return []crdt.Definition{user, tenant, quota, limit("per-ip", 300, "30", crdt.Open)}
}

// Testnet is nodes in regions, links between them, stores, and a clock. One goroutine calls it. Nodes are
// named by their names; what is refused is left as it was.
type Testnet struct {
	*sim.Cluster

	OperatorToken string // valid on all nodes; "" unless the testnet is Endless

	cfg    Config
	stores *stores // nil in virtual time
	dir    string
	byName map[string]*sim.Machine
	skew   map[string]time.Duration
	closed bool

	voters  int             // gossip.voters of later starts
	stopped map[string]bool // nodes whose last run was ended by Stop

	failures map[string]string // by node: why its last start or run has failed

	mu    sync.Mutex                  // guards bound
	bound map[string]config.Addresses // as nodes say when they start
}

// wholeWithin is how long the nodes have to become a cluster.
const wholeWithin = 30 * time.Second

// New makes a testnet and waits until all of its nodes are ready and see each other.
func New(cfg Config) (_ *Testnet, err error) {
	if cfg.Regions == nil {
		cfg.Regions = []Region{{Name: "eu", Nodes: 2}, {Name: "us", Nodes: 2}, {Name: "ap", Nodes: 2}}
	}
	if cfg.Limits == nil {
		cfg.Limits = Limits()
	}
	if _, err := crdt.NewSet(0, 1, cfg.Limits); err != nil {
		return nil, fmt.Errorf("local: %w", err)
	}
	t := &Testnet{cfg: cfg, byName: make(map[string]*sim.Machine), skew: make(map[string]time.Duration),
		bound: make(map[string]config.Addresses), stopped: make(map[string]bool), failures: make(map[string]string)}
	defer func() {
		if err != nil {
			t.Close()
		}
	}()
	if t.dir, err = os.MkdirTemp("", "openclaw-testnet-*"); err != nil {
		return nil, fmt.Errorf("local: %w", err)
	}
	if !cfg.Virtual {
		if t.stores, err = openStores(); err != nil {
			return nil, err
		}
	}
	t.Cluster = sim.New(sim.Config{Seed: cfg.Seed, Dir: t.dir, Limits: cfg.Limits, Real: !cfg.Virtual, Tune: t.tune})
	if cfg.Endless {
		t.Observed.Endless()
		t.OperatorToken = rand.Text()
	}
	for _, r := range cfg.Regions {
		for i := range r.Nodes {
			m := t.AddNamed(fmt.Sprintf("%s-%d", r.Name, i+1), r.Name)
			t.byName[m.Name] = m
		}
	}
	if len(t.byName) != len(t.Cluster.Machines) || len(t.byName) == 0 {
		return nil, errors.New("local: give each region a name of its own, and at least one of them a node")
	}
	t.usual(t.Cluster.Machines, t.Cluster.Machines)
	if err := t.Found(wholeWithin); err != nil {
		return nil, errors.Join(err, t.Failed())
	}
	if cfg.KnownSize { // only now, because Found starts the first node alone
		t.voters = len(t.byName)
		for _, m := range t.Cluster.Machines {
			m.Node.Membership().SetVoters(t.voters)
		}
	}
	return t, nil
}

// virtualTick is coarser than the default: a simulated minute takes a third of the time.
const virtualTick = 20 * time.Millisecond

// tune makes a start's configuration what this testnet needs.
func (t *Testnet) tune(c *config.Config) error {
	c.Cluster, c.WallAhead = "testnet", t.skew[c.Node]
	c.Voters = t.voters
	if t.cfg.Virtual {
		c.Tick = virtualTick
	} else {
		if err := t.setPorts(c); err != nil {
			return err
		}
		c.GRPC = "127.0.0.1:0"
		c.Started = func(a config.Addresses) {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.bound[c.Node] = a
		}
	}
	if t.stores != nil {
		if err := t.stores.connect(c); err != nil {
			return err
		}
	}
	if t.OperatorToken != "" {
		err := errors.Join(os.MkdirAll(c.DataDir, 0o700), os.WriteFile(c.DataFile("operator.token"), []byte(t.OperatorToken), 0o600))
		if err != nil {
			return fmt.Errorf("local: %w", err)
		}
	}
	if t.cfg.Tune != nil {
		t.cfg.Tune(c)
	}
	return nil
}

// Machines is all of them, by region.
func (t *Testnet) Machines() (list []Machine) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.Cluster.Machines {
		at := t.bound[m.Name]
		list = append(list, Machine{m.Name, m.Region, at.HTTP, at.Metrics})
	}
	return list
}

// Run lets d pass, under the flows. What has failed meanwhile that nobody asked for is its error.
func (t *Testnet) Run(d time.Duration, flows []*sim.Flow) error {
	for _, f := range flows {
		if !slices.ContainsFunc(t.Limits(), func(d crdt.Definition) bool { return d.Name == f.Limit || slices.Contains(d.Groups, f.Limit) }) {
			return fmt.Errorf("local: a flow takes from %q: there is no such limit or group", f.Limit)
		}
	}
	t.Cluster.Run(d, flows)
	for _, m := range t.Cluster.Machines {
		if m.Node != nil && m.Ended() {
			t.Cluster.Stop(m)
			t.failures[m.Name] = "it has exited with an error"
		}
	}
	return t.Failed()
}

// State is a node as it shows itself now; the figures are those of its metrics.
func (t *Testnet) State(name string) State {
	m := t.byName[name]
	switch {
	case m == nil:
		return State{Reason: "there is no such node"}
	case m.Node == nil && !m.Ended():
		return State{Reason: "stopping", Stopped: t.stopped[name], Exiting: true}
	case m.Node == nil:
		return State{Reason: "down", Stopped: t.stopped[name], Failure: t.failures[name]}
	}
	s := State{Up: true, Cluster: m.Node.Cluster(), Limits: make(map[string]Limit)}
	s.Ready, s.Reason = m.Node.Ready()
	stats := m.Node.Stats()
	for i := range stats.Limits {
		l := &stats.Limits[i]
		s.Limits[l.Name] = Limit{l.ConfiguredRate, l.OfferedRate, l.Allowed + l.Overflow, l.Rejected, l.Backup, l.Shadow}
	}
	return s
}

// Nodes finds machines by their names, for a Flow.
func (t *Testnet) Nodes(names []string) (ms []*sim.Machine, err error) {
	for _, name := range names {
		m, err := t.machine(name)
		if err != nil {
			return nil, err
		}
		ms = append(ms, m)
	}
	return ms, nil
}

// machine finds one by its name.
func (t *Testnet) machine(name string) (*sim.Machine, error) {
	if m := t.byName[name]; m != nil {
		return m, nil
	}
	var names []string
	for _, m := range t.Cluster.Machines {
		names = append(names, m.Name)
	}
	return nil, fmt.Errorf("local: no node is called %q; there are %s", name, strings.Join(names, ", "))
}

// Close heals everything, stops it, and leaves nothing behind. What went wrong in any node is its
// error, as far as Run has not returned it.
func (t *Testnet) Close() error {
	if t.closed {
		return nil
	}
	t.closed = true
	var errs []error
	if t.stores != nil {
		errs = append(errs, t.stores.fault("kv", ""), t.stores.fault("redis", "")) // else last snapshots wait for their timeouts
	}
	if t.Cluster != nil {
		t.Net.HealAll()
		errs = append(errs, t.Cluster.Close())
	}
	if t.stores != nil {
		t.stores.close()
	}
	return errors.Join(append(errs, os.RemoveAll(t.dir))...)
}
