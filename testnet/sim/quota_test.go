package sim_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// A group of a limit and of a quota of 300 a minute, on nodes whose clocks differ by a second. One is a year ahead until it is
// restarted. From 1:10 to 3:20 a node is cut off. No minute has more than its quota, but for what a side was left with at
// the cut, and in the end all nodes know the same, to the token.
func TestQuotasAndGroups(t *testing.T) {
	const quota = 300
	minute := limit("quota", quota, "1")
	minute.Rate, minute.Window = crdt.Rate{}, crdt.Minute
	limits := []crdt.Definition{limit("burst", 100, "100"), minute}
	for i := range limits {
		limits[i].Groups = []string{"api"}
	}
	seeds.Run(t, 4, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 2))
		ahead := map[string]time.Duration{}
		tune := func(c *config.Config) error {
			c.WallAhead = ahead[c.Node]
			return nil
		}
		play(t, sim.Config{Seed: seed, Limits: limits, Tune: tune}, func(t *testing.T, c *sim.Cluster) {
			for _, name := range []string{"n00", "n01", "n02"} {
				ahead[name] = time.Duration(r.IntN(1000)-500) * time.Millisecond
			}
			wrong := 1 + r.IntN(2) // the first one founds the cluster, when nobody can correct it
			right := ahead["n0"+string(rune('0'+wrong))]
			ahead["n0"+string(rune('0'+wrong))] = 365 * 24 * time.Hour
			whole(t, c, "a", "b", "c")
			time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + 2*time.Second)))

			total, byMinute := int64(0), map[time.Time]int64{}
			began := time.Now().Truncate(time.Minute)
			load := func(until time.Duration) {
				for ; time.Since(began) < until; c.Run(25*time.Millisecond, nil) {
					n := c.Machines[r.IntN(3)].Node
					d, err := n.Decide(node.Request{Limit: "api", Key: "k"})
					must(t, err)
					if d.Allowed {
						total++
						byMinute[time.Now().Truncate(time.Minute)]++
					}
				}
			}
			load(70 * time.Second)
			c.Cut(c.Machines[:1], c.Machines[1:])
			load(200 * time.Second)
			c.HealAll()
			load(230 * time.Second)
			m := c.Machines[wrong]
			c.Stop(m)
			ahead[m.Name] = right
			for !m.Ended() {
				c.Run(100*time.Millisecond, nil)
			}
			must(t, c.Start(m))
			if !c.Settle(time.Minute) {
				t.Fatal("not whole after the restart")
			}
			load(330 * time.Second)
			c.Run(10*time.Second, nil)

			for at, n := range byMinute {
				most := int64(quota + 30) // what others take within an exchange
				if at.Equal(began.Add(time.Minute)) {
					most += quota // each side had what was left
				}
				if n > most {
					t.Errorf("%d admitted in the minute %v", n, at.Sub(began))
				}
			}
			last := int64(0)
			for i, m := range c.Machines {
				burst, err := m.Node.Look("burst", "k")
				must(t, err)
				taken := crdt.Milli(0)
				for _, s := range burst.Slots {
					taken += s.Taken
				}
				b, err := m.Node.Look("quota", "k")
				must(t, err)
				used := (b.Limit.Capacity - b.Level).Whole()
				if i == 0 {
					last = used
				}
				if d := used - byMinute[began.Add(5*time.Minute)]; used != last || d < -40 || d > 40 { // it began within a second of the minute
					t.Errorf("%s: %d of the quota are used, and %d by the first node; %d were admitted", m.Name, used, last, used-d)
				}
				if taken.Whole() != total {
					t.Errorf("%s: %d were taken in all, want %d", m.Name, taken.Whole(), total)
				}
			}
			if total < 4*quota {
				t.Errorf("only %d admitted", total)
			}
		})
	})
}

// One clock of three is 10 s ahead. Shortly before a quota ends, that node restarts, or a new one takes its place, or it is cut off. It must
// not begin the next one for everybody: customers would have two quotas today, and none tomorrow.
func TestOneWrongClockMovesNobodysMidnight(t *testing.T) {
	long(t)
	const quota = 300
	minute := limit("quota", quota, "1")
	minute.Rate, minute.Window = crdt.Rate{}, crdt.Minute
	tune := func(c *config.Config) error {
		if c.Node >= "n02" {
			c.WallAhead = 10 * time.Second
		}
		return nil
	}
	for _, fault := range []string{"restart", "a new node", "cut"} {
		t.Run(fault, func(t *testing.T) {
			play(t, sim.Config{Seed: 1, Limits: []crdt.Definition{minute}, Tune: tune}, func(t *testing.T, c *sim.Cluster) {
				whole(t, c, "a", "b", "c")
				midnight := time.Now().Truncate(time.Minute).Add(2 * time.Minute)
				c.Run(time.Until(midnight.Add(-30*time.Second)), nil)
				var admitted [2]int // before midnight, and after
				load := func(until time.Duration) {
					for i := 0; time.Until(midnight) > -until; i++ {
						c.Run(20*time.Millisecond, nil)
						n := c.Machines[i%len(c.Machines)].Node
						if n == nil {
							continue
						}
						if ready, _ := n.Ready(); !ready && fault != "cut" {
							continue
						}
						if d, err := n.Take("quota", "ann", 1); err == nil && d.Allowed {
							if time.Now().Before(midnight) {
								admitted[0]++
							} else {
								admitted[1]++
							}
						}
					}
				}
				load(-8 * time.Second)
				if m := c.Machines[2]; fault != "cut" {
					c.Stop(m)
					for !m.Ended() {
						c.Run(20*time.Millisecond, nil)
					}
					if fault == "a new node" {
						m = c.Add("c")
					}
					must(t, c.Start(m))
				} else {
					c.Cut(c.Machines[2:], c.Machines[:2])
					load(-3 * time.Second)
					c.HealAll()
				}
				load(20 * time.Second)
				if admitted[0] > quota+30 || admitted[1] < quota {
					t.Errorf("%d admitted before midnight, and %d after, of %d each", admitted[0], admitted[1], quota)
				}
			})
		})
	}
}

// A new node's clock is two days off. Customers who have used their quota must not have it again there.
func TestANewNodeWithAWrongClockKnowsWhatWasUsed(t *testing.T) {
	daily := limit("quota", 1, "1")
	daily.Rate, daily.Window = crdt.Rate{}, crdt.Day
	for _, off := range []time.Duration{-48 * time.Hour, 48 * time.Hour} {
		tune := func(c *config.Config) error {
			if c.Node == "n03" {
				c.WallAhead = off
			}
			return nil
		}
		play(t, sim.Config{Seed: 1, Limits: []crdt.Definition{daily}, Tune: tune}, func(t *testing.T, c *sim.Cluster) {
			whole(t, c, "a", "b", "c")
			for key := range 100 {
				if d, err := c.Machines[0].Node.Take("quota", fmt.Sprint(key), 1); err != nil || !d.Allowed {
					t.Fatal(d, err)
				}
			}
			c.Run(time.Second, nil)
			m := c.Add("c")
			must(t, c.Start(m))
			for ready := false; !ready; ready, _ = m.Node.Ready() {
				c.Run(10*time.Millisecond, nil)
			}
			c.Run(5*time.Second, nil)
			for key := range 100 {
				if d, _ := m.Node.Take("quota", fmt.Sprint(key), 1); d.Allowed {
					t.Fatalf("%v off: %d has a second quota", off, key)
				}
			}
		})
	}
}
