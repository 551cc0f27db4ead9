package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

const startsYAML = strictYAML + `  - {name: ordinary, key: user, capacity: 20, refill_rate: 10}
  - {name: prepaid, key: user, capacity: 0, window: lifetime, strict: true}
`

// Whatever starts, and with whatever disk, no strict limit is exceeded, every top-up counts once,
// strict buckets refill, and the cluster decides again without an operator. OPENCLAW_LONG=1 plays
// 1,000 histories.
func TestStrictLimitsHoldWhenNodesStart(t *testing.T) {
	count := 6
	if seeds.Long() {
		count = 100
	}
	seeds.Run(t, count, func(t *testing.T, seed uint64) {
		c := &strictCluster{snapshots: true}
		events := []func(){c.wipeWithList, c.wipeWithoutList, c.meetAnotherCluster, c.rolloutAfterCrash, c.restartAll, c.startWithoutStore}
		first := int(seed) % len(events)
		if first == len(events)-1 || seed%5 == 0 {
			c.store = newSharedStore()
		} else {
			events = events[:len(events)-1]
		}
		playStrictWith(t, c, seed, 3+int(seed/6%3), startsYAML, func(c *strictCluster) {
			link := memnet.Link{Delay: oneOf[time.Duration](c, 1, 10, 40) * time.Millisecond, Jitter: oneOf[time.Duration](c, 0, 5) * time.Millisecond, Loss: oneOf(c, 0, 0, 0.02)}
			c.Net.Default(link)
			c.note("%+v, store: %v", link, c.store != nil)
			b := &billing{strictCluster: c}
			c.loaded = true
			for i, event := range []func(){events[first], oneOf(c, events...)} {
				lifelong := fmt.Sprint("lifelong-", i)
				c.mustRedeem(c.victim(), lifelong)
				end := b.topUpMeanwhile()
				c.pause(time.Second)
				event()
				c.note("heal")
				c.recover()
				end()
				for _, m := range c.roles() {
					c.take(m.Node, "offer", lifelong, 1)
				}
				c.wantRefill()
				b.wantEachOnce()
			}
		})
	})
}

// billing buys top-ups of one token. It repeats each until two requests have succeeded, to check
// that the repetition does not count.
type billing struct {
	*strictCluster
	sent int
}

// topUpMeanwhile sends top-ups until end is called, which waits for the last one.
func (b *billing) topUpMeanwhile() (end func()) {
	stop, done, random := make(chan struct{}), make(chan struct{}), b.fork()
	go func() {
		defer close(done)
		for !isClosed(stop) {
			b.sent++
			for successes, deadline := 0, b.Now()+3*time.Minute; successes < 2 && b.Now() < deadline; time.Sleep(150 * time.Millisecond) {
				if _, err := b.anyNode(random).TopUp("prepaid", "ann", fmt.Sprint(b.sent), 1); err == nil {
					successes++
				}
			}
		}
	}()
	return func() {
		for close(stop); !isClosed(done); {
			b.sleep(50 * time.Millisecond)
		}
	}
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (b *billing) wantEachOnce() {
	deadline := b.Now() + 20*time.Second // a store that has returned is read again within that time
	for _, m := range b.roles() {
		for {
			look, err := m.Node.Look("prepaid", "ann")
			must(b.t, err)
			if got := look.ToppedUp.Whole(); got > int64(b.sent) || got < int64(b.sent) && b.Now() > deadline {
				b.t.Errorf("top-ups: %s counts %d of %d", m.Name, got, b.sent)
			} else if got < int64(b.sent) {
				b.sleep(100 * time.Millisecond)
				continue
			}
			break
		}
	}
}

// wantRefill empties a bucket that has existed since the start, and checks that it is full a second
// later.
func (c *strictCluster) wantRefill() {
	c.loaded = false
	defer func() { c.loaded = true }()
	c.sleep(time.Second)
	for range 2 {
		c.sleep(time.Second)
		if m := c.victim(); !c.take(m.Node, "rate", "k", 4).Allowed {
			c.t.Errorf("stalled: %s denies a bucket that has had time to refill", m.Name)
		}
	}
}

func addresses(machines []*sim.Machine) (addrs []string) {
	for _, m := range machines {
		addrs = append(addrs, m.Addr)
	}
	return addrs
}

func (c *strictCluster) shuffled() []*sim.Machine {
	all := c.roles()
	c.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// startWith starts a machine with a join list for this one start.
func (c *strictCluster) startWith(m *sim.Machine, join ...*sim.Machine) {
	c.joins[m.Name] = addresses(join)
	c.note("%s joins %v", m.Name, machineNames(join))
	c.start(m)
	delete(c.joins, m.Name)
}

func (c *strictCluster) wipe(m *sim.Machine) {
	c.note("wipe %s", m.Name)
	m.Wipe()
	c.promise.losesData(m)
}

// wipeWithList starts a node with an empty disk, under an old or a new name, and often behind a
// partition.
func (c *strictCluster) wipeWithList() {
	all, m := c.roles(), c.victim()
	if oneOf(c, true, false) {
		c.partition()
		c.pause(3 * time.Second)
	}
	if len(all) < 5 && oneOf(c, true, false, false) {
		m = c.Add("r")
	} else {
		oneOf(c, c.kill, c.kill, c.stop)(m)
		c.wipe(m)
	}
	switch c.random.IntN(3) {
	case 0:
		c.isolate(m)
	case 1:
		c.partition()
	}
	c.startWith(m, all...)
	c.sleep(oneOf[time.Duration](c, 2, 14) * time.Second) // a node founds a cluster after 10 s
}

// wipeWithoutList starts a seed node with an empty disk and no join list, so it can learn of the
// cluster only from its peers. They know it as a member, or from their join lists.
func (c *strictCluster) wipeWithoutList() {
	all := c.shuffled()
	m, peer := all[0], all[1]
	if oneOf(c, true, false) {
		c.kill(m)
	} else {
		c.stop(peer)
		c.startWith(peer, all...)
		c.recover()
		c.stop(m)
	}
	c.wipe(m)
	c.sleep(oneOf[time.Duration](c, 0, 2, 10) * time.Second)
	c.startWith(m)
	c.sleep(4 * time.Second)
}

// foundAnother starts a separate cluster, which decides a request and goes through some Raft terms.
// It is cut off from the first cluster until the caller heals the links.
func (c *strictCluster) foundAnother(size, restarts int) (others []*sim.Machine) {
	old, store := slices.Clone(c.Machines), c.store
	c.store = nil // a shared store would give the new cluster the old one's usage
	defer func() { c.store = store }()
	for range size {
		m := c.AddNamed(fmt.Sprintf("%c%02d", oneOf(c, 'a', 'z'), len(c.Machines)), "r")
		c.outside = append(c.outside, m)
		c.Cut([]*sim.Machine{m}, old)
		c.startWith(m, others...)
		others = append(others, m)
		c.awaitDecision(m)
	}
	for range restarts {
		c.stop(others[0])
		c.startWith(others[0], others...)
		c.awaitDecision(others[0])
	}
	return others
}

func (c *strictCluster) awaitDecision(m *sim.Machine) {
	for deadline := c.Now() + 30*time.Second; !c.decides(m); c.sleep(100 * time.Millisecond) {
		if c.Now() > deadline {
			c.t.Fatalf("stuck: %s gets no decision\n%q\n%q", m.Name, c.log, standing(c.Cluster))
		}
	}
}

// meetAnotherCluster joins two clusters that have both decided. The newer one gets requests only
// once all have met.
func (c *strictCluster) meetAnotherCluster() {
	old := c.roles()
	others := c.foundAnother(1+c.random.IntN(min(3, max(1, 6-len(old)))), c.random.IntN(3))
	elsewhere := fmt.Sprint("elsewhere-", len(c.Machines))
	c.mustRedeem(others[0], elsewhere)
	link := oneOf(c, old...)
	c.stop(others[0])
	c.startWith(others[0], append(slices.Clone(others), link)...)
	c.awaitDecision(others[0])
	if oneOf(c, true, false) { // sometimes, the old node that meets the new cluster first has missed some decisions
		c.note("cut off %s", link.Name)
		c.Cut([]*sim.Machine{link}, old)
		c.pause(3 * time.Second)
	}
	c.Heal([]*sim.Machine{link}, others)
	c.pause(4 * time.Second)
	c.HealAll()
	for deadline := c.Now() + 30*time.Second; slices.ContainsFunc(c.roles(), func(m *sim.Machine) bool { return m.Node.Cluster().ReachableMembers < len(c.roles()) }); {
		c.sleep(100 * time.Millisecond)
		if c.Now() > deadline {
			c.t.Fatalf("stuck: the clusters do not meet\n%q\n%q", c.log, standing(c.Cluster))
		}
	}
	c.sleep(500 * time.Millisecond)
	c.outside = nil
	for _, m := range old {
		c.keepTrying(m, elsewhere, 100*time.Millisecond)
	}
}

// endAll ends all nodes at once, or stops one after the other, and returns them in a random order.
func (c *strictCluster) endAll(end func(*sim.Machine), together bool) []*sim.Machine {
	all := c.shuffled()
	for _, m := range all {
		end(m)
		if !together {
			c.stop(m)
		}
	}
	for _, m := range all {
		c.stop(m) // waits until the node has exited
	}
	c.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// restartAll starts all nodes in a random order, with the join list of a cluster that has one seed,
// or with all of them.
func (c *strictCluster) restartAll() {
	crash := oneOf(c, true, false)
	var all []*sim.Machine
	if crash {
		all = c.endAll(c.kill, true)
	} else {
		all = c.endAll(c.Stop, oneOf(c, true, false))
	}
	c.sleep(oneOf[time.Duration](c, 0, 1, 20) * time.Second)
	seed, wiped := oneOf(c, all...), oneOf(c, all...)
	for _, m := range all {
		switch {
		case crash && m == wiped && oneOf(c, true, false):
			c.wipe(m)
			c.startWith(m, all...)
		case m == seed:
			c.startWith(m)
		default:
			c.startWith(m, oneOf(c, all, []*sim.Machine{seed})...)
		}
		c.sleep(oneOf[time.Duration](c, 0, 100, 3000) * time.Millisecond)
	}
}

// startWithoutStore replaces pods that have no volumes while their store is down.
func (c *strictCluster) startWithoutStore() {
	var pods []*sim.Machine
	for range c.endAll(c.Stop, oneOf(c, true, false)) {
		pods = append(pods, c.Add("r"))
	}
	c.store.down.Store(true)
	for _, m := range pods {
		c.startWith(m, pods...)
		c.pause(time.Second)
	}
	c.sleep(oneOf[time.Duration](c, 5, 20) * time.Second)
	c.note("the store is back")
	c.store.down.Store(false)
}
