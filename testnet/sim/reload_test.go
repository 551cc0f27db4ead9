package sim_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/sim"
)

// A new capacity, policy or rate comes while buckets are partly full, and some are in use:
// within one sweep every node has the same levels again, without a repair.
func TestANewDefinitionGivesEveryNodeTheSameLevels(t *testing.T) {
	long(t)
	for name, change := range map[string]func(d *crdt.Definition){
		"larger":  func(d *crdt.Definition) { d.Capacity = 1000 * crdt.Token },
		"smaller": func(d *crdt.Definition) { d.Capacity = 50 * crdt.Token },
		"policy":  func(d *crdt.Definition) { d.Policy = crdt.Share },
		"rate":    func(d *crdt.Definition) { d.Rate = limit("", 1, "100").Rate },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			before := limit("l", 100, "5")
			play(t, sim.Config{Seed: 12, Limits: []crdt.Definition{before}}, func(t *testing.T, c *sim.Cluster) {
				c.Net.Default(delay(80 * time.Millisecond))
				whole(t, c, "a", "b", "c")
				c.Run(5*time.Second, nil)
				for i := range 50 {
					for j, m := range c.Machines {
						for range i / 10 {
							m.Node.Take("l", fmt.Sprint("k", i), int64(3+5*j))
						}
					}
				}
				c.Run(2*time.Second, nil)
				after := before
				change(&after)
				must(t, c.Reload(c.Machines[1], []crdt.Definition{after}))
				for i := range 30 { // takes go on while the nodes change over, each in its turn
					c.Machines[i%3].Node.Take("l", fmt.Sprint("k", 20+i), 20)
					c.Run(50*time.Millisecond, nil)
				}
				c.Run(15*time.Second, nil) // a sweep over all shards
				for range 6 {
					c.Run(5*time.Second, nil)
					differ := 0
					for i := range 50 {
						var levels []crdt.Milli
						for _, m := range c.Machines {
							b, err := m.Node.Look("l", fmt.Sprint("k", i))
							must(t, err)
							levels = append(levels, b.Level)
						}
						slack := crdt.Milli(after.Rate.PerSecond() * 300) // each obeys when it hears of it, and the clocks are some 200 ms apart
						if levels[0] > levels[1]+slack || levels[1] > levels[0]+slack || levels[2] > levels[1]+slack || levels[1] > levels[2]+slack {
							differ++
							if differ == 1 {
								t.Log(c.Now(), "key", i, levels)
							}
						}
					}
					if differ > 0 {
						t.Errorf("%v: %d keys differ", c.Now(), differ)
					}
				}
				for _, m := range c.Machines {
					if s := m.Node.Stats(); s.Repairs > 0 {
						t.Errorf("%s: %d repairs", m.Name, s.Repairs)
					}
				}
			})
		})
	}
}

// What a greedy client gets of a key while limits change: hardly more than one bucket gives that changes at once, and
// not much less. A breach is reported by the law that it breaks, as the judge would.
func TestOneChangeGivesLittleMore(t *testing.T) {
	long(t)
	for name, s := range map[string]struct {
		from, to    crdt.Definition
		cut         time.Duration // before the change one node is cut off for so long
		least, most int64         // tokens admitted in the ten seconds after the change
	}{
		"a higher rate":    {from: limit("l", 1000, "1"), to: limit("l", 1000, "100"), least: 950, most: 1150},
		"a lower capacity": {from: limit("l", 1000, "10"), to: limit("l", 100, "10"), least: 90, most: 210},
		"another policy":   {from: open(limit("l", 100, "5")), to: limit("l", 100, "5"), cut: 30 * time.Second, least: 140, most: 360},
		"a new limit":      {from: limit("other", 100, "1"), to: limit("l", 100, "1"), least: 100, most: 150},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, sim.Config{Seed: 23, Limits: []crdt.Definition{s.from}}, func(t *testing.T, c *sim.Cluster) {
				c.Net.Default(delay(40 * time.Millisecond))
				whole(t, c, "a", "b", "c")
				if s.cut > 0 {
					c.Cut(c.Machines[2:], c.Machines[:2])
					c.Run(s.cut, nil)
					c.HealAll()
				}
				c.Run(5*time.Second, nil)
				if s.from.Name == key.Limit {
					_, err := c.Machines[0].Node.Take(key.Limit, key.Key, int64(s.from.Capacity/crdt.Token))
					must(t, err)
				}
				c.Run(20*time.Second, nil) // nobody asks, so no mark moves
				must(t, c.Reload(c.Machines[0], []crdt.Definition{s.to}))
				if s.from.Name != key.Limit { // all at once, before anybody else has heard of the limit
					c.Ask(c.Machines[:1], 0, key, 100)
					c.Run(2*time.Second, nil)
					c.Run(8*time.Second, steady(1000, c.Machines[1:]...))
				} else {
					c.Run(300*time.Millisecond, steady(1000, c.Machines[0])) // the others hear of it first
					c.Run(10*time.Second-300*time.Millisecond, steady(1000))
				}
				got, _ := c.Observed.Admitted(key)
				if got > s.most {
					t.Errorf("bounded: %d tokens in ten seconds, at most %d", got, s.most)
				}
				if got < s.least {
					t.Errorf("lawful: %d tokens in ten seconds, at least %d", got, s.least)
				}
			})
		})
	}
}

func open(d crdt.Definition) crdt.Definition {
	d.Policy = crdt.Open
	return d
}

// One node of three cannot obey the newest limits. It is not ready, and its old rate refills no bucket elsewhere.
func TestOneNodeCannotObeyTheNewestLimits(t *testing.T) {
	long(t)
	before, after := limit("l", 100, "100"), limit("l", 100, "1")
	play(t, sim.Config{Seed: 24, Limits: []crdt.Definition{before}}, func(t *testing.T, c *sim.Cluster) {
		for range 3 {
			c.Add("a")
		}
		c.Machines[2].Stubborn = true
		must(t, c.Found(time.Minute))
		must(t, c.Reload(c.Machines[0], []crdt.Definition{after, limit("new", 1, "1")}))
		c.Run(2*time.Second, nil)
		if ready, why := c.Machines[2].Node.Ready(); ready || !strings.Contains(why, "cannot apply the cluster's limits (version 2)") {
			t.Errorf("ready: %v, %s", ready, why)
		}
		c.Run(60*time.Second, steady(100, c.Machines[:2]...))
		if got, _ := c.Observed.Admitted(key); got > 180 {
			t.Errorf("bounded: %d tokens in a minute of 1/s", got)
		}
	})
}

// New limits come while a node hears only one that cannot obey them. It hears of them all the same: else nobody would
// take its buckets, not even after the cut, and what it admitted would be lost with it.
func TestNewLimitsComeByWayOfANodeThatCannotObey(t *testing.T) {
	long(t)
	before := limit("l", 100, "1")
	play(t, sim.Config{Seed: 25, Limits: []crdt.Definition{before}}, func(t *testing.T, c *sim.Cluster) {
		for range 4 {
			c.Add("a")
		}
		far, stubborn, others := c.Machines[3], c.Machines[2], c.Machines[:2]
		stubborn.Stubborn = true
		must(t, c.Found(time.Minute))
		c.Run(5*time.Second, nil)
		c.Cut([]*sim.Machine{far}, others)
		must(t, c.Reload(others[0], []crdt.Definition{before, limit("new", 1, "1")}))
		c.Run(10*time.Second, nil)
		if _, v := far.Node.Limits(); v != 2 {
			t.Errorf("%s obeys version %d", far.Name, v)
		}
		c.HealAll()
		c.Run(5*time.Second, nil)
		c.Ask([]*sim.Machine{far}, 0, key, 30)
		c.Run(2*time.Second, nil)
		must(t, c.Crash(far))
		obey(t, c)
	})
}

// What a node that cannot obey the newest limits has taken reaches one node before they do, and another one after them.
// That one refuses it for good, and hears of it from the first.
func TestOneNodeRefusesWhatAnotherHasTakenIn(t *testing.T) {
	before, fresh := limit("l", 100, "1"), limit("new", 100, "1")
	play(t, sim.Config{Seed: 28, Limits: []crdt.Definition{before}}, func(t *testing.T, c *sim.Cluster) {
		for range 3 {
			c.Add("a")
		}
		near, far, stubborn := c.Machines[0], c.Machines[1], c.Machines[2]
		stubborn.Stubborn = true
		must(t, c.Found(time.Minute))
		c.Run(5*time.Second, nil)
		c.Net.Link(far.Addr, near.Addr, delay(100*time.Millisecond))
		c.Net.Link(stubborn.Addr, far.Addr, delay(100*time.Millisecond))
		c.Run(time.Second, nil)
		c.Ask([]*sim.Machine{stubborn}, 0, key, 30)
		c.Run(50*time.Millisecond, nil)
		must(t, c.Reload(far, []crdt.Definition{before, fresh}))
		c.Run(30*time.Second, nil)
		obey(t, c)
	})
}

// Between a node and the others stands only one that cannot obey the newest limits. It keeps no buckets of a limit that
// it does not know: so it must not pass for having told them.
func TestANodeThatCannotObeyHidesNoBuckets(t *testing.T) {
	before, fresh := limit("l", 100, "1"), limit("new", 100, "1")
	play(t, sim.Config{Seed: 27, Limits: []crdt.Definition{before}}, func(t *testing.T, c *sim.Cluster) {
		for range 4 {
			c.Add("a")
		}
		far, stubborn, others := c.Machines[3], c.Machines[2], c.Machines[:2]
		stubborn.Stubborn = true
		must(t, c.Found(time.Minute))
		must(t, c.Reload(others[0], []crdt.Definition{before, fresh}))
		c.Run(5*time.Second, nil)
		c.Cut([]*sim.Machine{far}, others)
		c.Run(time.Second, nil)
		c.Ask([]*sim.Machine{far}, 0, judge.ID{Limit: "new", Key: "k"}, 30)
		c.Run(10*time.Second, nil)
		c.HealAll()
		c.Run(10*time.Second, nil)
		obey(t, c)
	})
}

// A limit is removed, and comes back a few seconds later. Some nodes have swept a part of its buckets by then, and one
// has started anew without them: a second later all hold the same again.
func TestALimitComesBack(t *testing.T) {
	stays, goes := limit("stays", 1, "1"), limit("goes", 100, "1")
	play(t, sim.Config{Seed: 26, Limits: []crdt.Definition{stays, goes}}, func(t *testing.T, c *sim.Cluster) {
		whole(t, c, "a", "a", "a")
		c.Run(5*time.Second, nil)
		for i := range 300 {
			c.Ask(c.Machines, i, judge.ID{Limit: "goes", Key: fmt.Sprint("k", i)}, 50)
		}
		c.Run(time.Second, nil)
		must(t, c.Reload(c.Machines[0], []crdt.Definition{stays}))
		c.Run(time.Second, nil)
		c.Stop(c.Machines[2])
		c.Run(2*time.Second, nil)
		must(t, c.Start(c.Machines[2]))
		c.Run(3*time.Second, nil)
		must(t, c.Reload(c.Machines[0], []crdt.Definition{stays, goes}))
		c.Run(time.Second, nil)
		obey(t, c)
	})
}
