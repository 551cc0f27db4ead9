package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/memnet"
)

// Weather is a random scenario that is generated from a seed: the size and regions of a cluster, its links, its load and its faults.
type Weather struct {
	Seed    uint64
	Nodes   int           // the number of nodes at the start
	Lasts   time.Duration // the duration of the load and the faults
	Calm    bool          // links are bad, but nobody is cut off, stopped or killed
	Regions []string      // by machine
	Link    memnet.Link   // between machines; within a region at a tenth of the delay
	Limits  []crdt.Definition

	random  *rand.Rand
	files   *rand.Rand // the random source for config changes
	reloads int
	Log     []string              // what was done, for a failure's report
	cut     map[int][2][]*Machine // the current partitions, by number
	cuts    int
	paused  map[*Machine]bool
	waiting map[*Machine]bool // to be started again
	gone    map[*Machine]bool // forgotten or left for good
}

// NewWeather generates the parts of a scenario that can be chosen before it starts.
func NewWeather(seed uint64, nodes int) *Weather {
	r := rand.New(rand.NewPCG(seed, 0x5eed))
	w := &Weather{
		Seed: seed, Nodes: nodes, Lasts: 30 * time.Second, Calm: seed%5 == 0, random: r, files: rand.New(rand.NewPCG(seed, 0xf11e)),
		cut:    make(map[int][2][]*Machine),
		paused: make(map[*Machine]bool), waiting: make(map[*Machine]bool), gone: make(map[*Machine]bool),
	}
	regions := 1 + r.IntN(3)
	if nodes > 10 {
		regions = 5
	}
	for i := range nodes {
		w.Regions = append(w.Regions, fmt.Sprintf("r%d", i%regions))
	}
	w.Link = memnet.Link{
		Delay: time.Duration(r.IntN(80)) * time.Millisecond, Jitter: time.Duration(r.IntN(20)) * time.Millisecond,
		Loss: pick(r, 0, 0, 0.01, 0.05, 0.1, 0.3), Duplicate: pick(r, 0, 0.02, 0.1), Reorder: pick(r, 0, 0.02, 0.2),
	}
	if w.Calm {
		w.Link.Loss = min(w.Link.Loss, 0.05)
	}
	rate := pick(r, 10.0, 40, 100)
	if nodes > 10 {
		rate, w.Lasts = 10, 15*time.Second // a full mesh of thirty costs a thousand times what one node does
	}
	w.Limits = []crdt.Definition{
		w.limit("busy", pick(r, 1.0, 10, 50, 100), rate, crdt.Quorum),
		w.limit("fair", rate*pick(r, 0.5, 1, 2), rate, crdt.Quorum),
		w.limit("half", pick(r, 10.0, 50), rate, crdt.Share),
		w.limit("open", pick(r, 10.0, 50), rate, crdt.Open),
		w.limit("many", 5, 1, crdt.Quorum),
	}
	w.Limits[0].Backup = &crdt.Backup{Capacity: 5 * crdt.Token, Rate: w.Limits[4].Rate}
	return w
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func (w *Weather) limit(name string, capacity, rate float64, p crdt.Policy) crdt.Definition {
	r, err := crdt.ParseRate(fmt.Sprintf("%g", rate))
	if err != nil {
		panic(err)
	}
	return crdt.Definition{Name: name, Capacity: crdt.Milli(max(1, capacity)) * crdt.Token, Rate: r, Policy: p, MaxBuckets: 10_000}
}

// flows returns the load: saturated buckets, buckets that stay within their rate, and many that are seldom used.
func (w *Weather) flows() (flows []*Flow) {
	add := func(limit string, keys int, share float64, even bool) {
		for _, d := range w.Limits {
			for k := range keys {
				if d.Name == limit {
					flows = append(flows, &Flow{ID: judge.ID{Limit: limit, Key: fmt.Sprintf("k%d", k)}, PerSecond: share * d.Rate.PerSecond(), Even: even})
				}
			}
		}
	}
	add("busy", 3, 1+2*w.random.Float64(), false)
	add("fair", 3, 0.4+0.4*w.random.Float64(), true)
	add("half", 1, 1.5, false)
	add("open", 1, 1.5, false)
	add("many", 300/w.Nodes, 0.7, false)
	flows[0].Cost = 1 + w.random.Int64N(int64(w.Limits[0].Capacity/crdt.Token))
	return flows
}

// Play starts the cluster, applies the load and the faults, repairs everything, waits for the nodes to converge, and returns the verdict.
func (w *Weather) Play(c *Cluster) (*judge.Verdict, error) {
	for _, r := range w.Regions {
		c.Add(r)
	}
	c.Machines[w.Nodes-1].Stubborn = w.Seed%7 == 3 // one node cannot apply the newest limits
	if err := c.Found(time.Minute); err != nil {
		return nil, err
	}
	w.links(c)
	c.Run(2*time.Second, nil)
	kept := &Flow{ID: judge.ID{Limit: "fair", Key: "kept"}, PerSecond: 0.24 * w.Limits[1].Rate.PerSecond(), Even: true}
	mishaps, files := w.times(w.random, 1, 1, 4), w.times(w.files, 2, 3, 9)
	w.pass(c, mishaps, files, append(w.flows(), kept))
	w.clear(c)
	c.Run(w.quiet()/2, []*Flow{kept}) // longer than the bucket takes to fill
	since := c.Now()
	c.Run(5*time.Second, []*Flow{kept})
	return w.settle(c, map[judge.ID]time.Duration{kept.ID: since}), nil
}

// settle returns the verdict once the nodes have converged, or when the time allowed for that has passed.
func (w *Weather) settle(c *Cluster, kept map[judge.ID]time.Duration) *judge.Verdict {
	healed := c.Now()
	const step = 2 * time.Second
	c.Run(min(w.quiet(), judge.Window+step), nil)
	for {
		c.Look()
		laws := c.Laws()
		laws.Kept = kept
		if w.Calm {
			laws.Lawful, laws.Refused = map[string]bool{"fair": true}, 0.001
		}
		v := judge.Of(c.Observed, laws)
		if len(v.Breaches) == 0 || c.Now()-healed >= w.quiet() {
			return v
		}
		c.Run(step, nil)
	}
}

// quiet returns how long after the load all nodes must have converged: two gossip rounds including the link's delay, or one anti-entropy period after
// a partition.
func (w *Weather) quiet() time.Duration {
	if w.Calm {
		return 2*judge.Delay(aRound, w.Link) + time.Second
	}
	return 20 * time.Second
}

// links sets the delay between regions, and a tenth of it within.
func (w *Weather) links(c *Cluster) {
	c.Net.Default(w.Link)
	for _, m := range c.Machines {
		w.neighbours(c, m)
	}
}

// neighbours sets the links between a machine and the others in its region, with a tenth of the usual delay.
func (w *Weather) neighbours(c *Cluster, m *Machine) {
	near := w.Link
	near.Delay, near.Jitter = w.Link.Delay/10, w.Link.Jitter/10
	for _, o := range c.Machines {
		if o.Region == m.Region && o != m {
			c.Net.Link(o.Addr, m.Addr, near)
			c.Net.Link(m.Addr, o.Addr, near)
		}
	}
}

// times picks the times of events, in whole seconds. The kind of each event is chosen when it happens.
func (w *Weather) times(random *rand.Rand, first, least, spread int) map[time.Duration]bool {
	due := map[time.Duration]bool{}
	for at := time.Duration(first) * time.Second; !w.Calm && at < w.Lasts-time.Second; at += time.Duration(least+random.IntN(spread)) * time.Second {
		due[at] = true
	}
	return due
}

// pass runs the load, and injects faults and config changes at the given times. Partitions heal and stopped machines restart after a random delay.
func (w *Weather) pass(c *Cluster, mishaps, files map[time.Duration]bool, flows []*Flow) {
	const step = 500 * time.Millisecond
	for at := time.Duration(0); at < w.Lasts; at += step {
		if mishaps[at] {
			w.happen(c)
		}
		if files[at] {
			w.rewrite(c)
		}
		if !w.Calm {
			w.mend(c)
		}
		c.Run(step, flows)
	}
}
