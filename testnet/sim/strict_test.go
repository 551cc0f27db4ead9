package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// Random clusters never exceed a strict limit, respond within the deadline, and decide again after
// each fault. OPENCLAW_LONG=1 plays 1,000. A seed fixes the faults and the requests but not the
// order of goroutines, so replay one with -count=20.
func TestStrictLimitsHoldUnderRandomFaults(t *testing.T) {
	count := 8
	if seeds.Long() {
		count = 100
	}
	seeds.Run(t, count, func(t *testing.T, seed uint64) {
		playStrict(t, seed, 3+int(seed%3), strictYAML, func(c *strictCluster) {
			link := memnet.Link{Delay: oneOf[time.Duration](c, 1, 10, 40) * time.Millisecond, Jitter: oneOf[time.Duration](c, 0, 5, 20) * time.Millisecond,
				Loss: oneOf(c, 0, 0.02, 0.1, 0.2), Duplicate: oneOf(c, 0, 0.1), Reorder: oneOf(c, 0, 0.1)}
			c.Net.Default(link)
			c.note("%+v", link)
			c.useSlowDisks()
			c.loaded = true
			c.pause(time.Second)
			for range 2 {
				oneOf(c, c.partitions, c.crash, c.crashInPartition, c.crashInPartition, c.rollingRestart, c.scale)()
				c.note("heal")
				c.recover()
			}
		})
	})
}

func oneOf[T any](c *strictCluster, choices ...T) T { return choices[c.random.IntN(len(choices))] }

// pause sleeps for a random time.
func (c *strictCluster) pause(most time.Duration) {
	c.sleep(time.Duration(c.random.Int64N(int64(most))))
}

// victim returns a running machine, which is the coordinator at least half of the time.
func (c *strictCluster) victim() *sim.Machine {
	all := c.roles()
	return oneOf(c, all[0], oneOf(c, all...))
}

// partition replaces the current partitions with random ones.
func (c *strictCluster) partition() {
	c.HealAll()
	first := c.victim()
	rest := slices.DeleteFunc(slices.Clone(c.Machines), func(m *sim.Machine) bool { return m == first })
	c.random.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	with := c.random.IntN(len(rest))
	a, b := slices.Concat(rest[:with], []*sim.Machine{first}), rest[with:]
	switch c.random.IntN(5) {
	case 0:
		a = []*sim.Machine{first} // cut off only this machine from b, so that the remaining machines reach both sides
	case 1:
		a, b = b, a
		fallthrough
	case 2:
		c.sever(a, b)
		c.note("cut from %v to %v", machineNames(a), machineNames(b))
		return
	}
	c.sever(a, b)
	c.sever(b, a)
	c.note("cut between %v and %v", machineNames(a), machineNames(b))
}

// sever cuts the links from one group to another. If the test has set strictCluster.cuts, each link
// loses what one of them drops.
func (c *strictCluster) sever(from, to []*sim.Machine) {
	if c.cuts == nil {
		c.CutOneWay(from, to)
		return
	}
	c.CutWith(func(from, to string) { oneOf(c, c.cuts...)(c.Net, from, to) }, from, to)
}

func machineNames(machines []*sim.Machine) (names []string) {
	for _, m := range machines {
		names = append(names, m.Name)
	}
	return names
}

func (c *strictCluster) partitions() {
	for range 3 {
		c.partition()
		c.pause(2500 * time.Millisecond)
	}
}

func (c *strictCluster) kill(m *sim.Machine) {
	c.note("crash %s", m.Name)
	synctest.Wait() // let the node become idle, because copying its disk is not atomic
	c.mu.Lock()
	c.killed = append(c.killed, m.Node)
	c.mu.Unlock()
	must(c.t, c.Crash(m))
	c.promise.ends(m)
}

func (c *strictCluster) start(m *sim.Machine) {
	c.note("start %s", m.Name)
	must(c.t, c.Start(m))
	if c.slowDisks {
		c.slowDown(m)
	}
}

func (c *strictCluster) stop(m *sim.Machine) {
	c.note("stop %s", m.Name)
	c.Stop(m)
	for c.promise.ends(m); !m.Ended(); {
		c.sleep(20 * time.Millisecond)
	}
	c.promise.stopped(m)
}

func (c *strictCluster) crash() {
	m := c.victim()
	c.kill(m)
	c.pause(2500 * time.Millisecond)
	c.start(m)
}

func (c *strictCluster) crashInPartition() {
	c.partition()
	c.pause(2500 * time.Millisecond)
	m := c.victim()
	c.kill(m)
	if oneOf(c, true, false) {
		c.partition()
	}
	c.pause(1500 * time.Millisecond)
	c.start(m)
	c.pause(3 * time.Second)
}

// rollingRestart restarts three nodes, each as soon as the previous one is ready.
func (c *strictCluster) rollingRestart() {
	for _, m := range c.roles()[:3] {
		c.stop(m)
		c.start(m)
		for deadline := c.Now() + time.Minute; !m.Fit(); c.sleep(20 * time.Millisecond) {
			if c.Now() > deadline {
				c.t.Fatalf("stuck: %s does not become ready", m.Name)
			}
		}
	}
}

// scale goes to five nodes or to three, and a partition may begin meanwhile.
func (c *strictCluster) scale() {
	running := len(c.roles())
	if running == 3 || running == 4 && oneOf(c, true, false) {
		for range 5 - running {
			c.start(c.AddNamed(fmt.Sprintf("%c%02d", oneOf(c, 'a', 'z'), len(c.Machines)), "r"))
			c.pause(time.Second)
		}
	} else {
		for range running - 3 {
			c.stop(c.victim())
		}
	}
	if oneOf(c, true, false) {
		c.partition()
		c.pause(3 * time.Second)
	}
}
