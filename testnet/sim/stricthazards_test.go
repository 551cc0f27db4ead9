package sim_test

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/sim"
)

// In all tests of this file, playStrict also fails the test if more was allowed than a limit permits.

// threeRoles runs a story on three nodes: the leader and its two followers. Either of them may win
// the next election.
func threeRoles(t *testing.T, story func(c *strictCluster, coordinator, successor, third *sim.Machine)) {
	playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
		all := c.roles()
		story(c, all[0], all[1], all[2])
	})
}

func (c *strictCluster) isolate(m *sim.Machine) {
	c.note("isolate %s", m.Name)
	c.sever([]*sim.Machine{m}, c.Machines)
	c.sever(c.Machines, []*sim.Machine{m})
}

// leaveBehind isolates a node until its streams have closed. Otherwise they would deliver later
// entries as soon as the link is healed.
func (c *strictCluster) leaveBehind(m *sim.Machine) {
	c.isolate(m)
	c.sleep(outageBefore)
}

func (c *strictCluster) connect(a, b *sim.Machine) { c.Heal([]*sim.Machine{a}, []*sim.Machine{b}) }

func (c *strictCluster) mustRedeem(m *sim.Machine, key string) {
	c.t.Helper()
	if d := c.take(m.Node, "offer", key, 1); !d.Allowed {
		c.t.Errorf("%s denies the unused offer %s (undecided: %v)", m.Name, key, d.Undecided)
	}
}

// keepTrying repeatedly asks a node for the single token of one key of the limit "offer".
func (c *strictCluster) keepTrying(m *sim.Machine, key string, d time.Duration) {
	for end := c.Now() + d; c.Now() < end; c.sleep(20 * time.Millisecond) {
		c.take(m.Node, "offer", key, 1)
	}
}

func TestAStrictCoordinatorReleasesNothingAlone(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, _ *sim.Machine) {
		c.isolate(coordinator)
		c.take(coordinator.Node, "offer", "ann", 1)
		c.mustRedeem(successor, "ann")
	})
}

func TestTwoOfFiveVotersReleaseNothing(t *testing.T) {
	playStrict(t, 1, 5, strictYAML, func(c *strictCluster) {
		all := c.roles()
		c.Cut(all[:2], all[2:])
		c.take(all[1].Node, "offer", "ann", 1)
		c.mustRedeem(all[2], "ann")
	})
}

// A follower forwards a take to the leader again, because the commit is slow or the leader has
// changed. The take must count once, even without an idempotency key.
func TestATakeWithoutAKeyCountsOnce(t *testing.T) {
	for name, fault := range map[string]func(c *strictCluster, leader, origin *sim.Machine){
		"a slow leader": func(_ *strictCluster, leader, _ *sim.Machine) { setSyncTime(leader, 600*time.Millisecond) },
		"the leader dies behind a relay": func(c *strictCluster, leader, origin *sim.Machine) {
			c.Cut([]*sim.Machine{leader}, []*sim.Machine{origin})
			c.sleep(600 * time.Millisecond)
			c.kill(leader)
		},
		"only the other follower gets the entry": func(c *strictCluster, leader, origin *sim.Machine) {
			setSyncTime(leader, 100*time.Millisecond)
			c.sleep(50 * time.Millisecond)
			c.Cut([]*sim.Machine{leader}, []*sim.Machine{origin})
			c.sleep(100 * time.Millisecond)
			c.kill(leader)
		},
	} {
		t.Run(name, func(t *testing.T) {
			threeRoles(t, func(c *strictCluster, leader, origin, _ *sim.Machine) {
				var allowed bool
				c.clients.Go(func() { allowed = c.take(origin.Node, "budget", "ann", 7).Allowed })
				fault(c, leader, origin)
				c.clients.Wait()
				c.recover()
				if b, err := origin.Node.Look("budget", "ann"); err != nil || !allowed || b.Used.Whole() != 7 {
					c.t.Errorf("a take of 7 counts %d; allowed: %v (%v)", b.Used.Whole(), allowed, err)
				}
			})
		})
	}
}

func TestAFailoverKeepsWhatOneFollowerMissed(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, third *sim.Machine) {
		c.leaveBehind(successor)
		c.mustRedeem(third, "ann")
		c.kill(coordinator)
		c.HealAll()
		c.keepTrying(successor, "ann", 2*time.Second)
		c.mustRedeem(successor, "bob")
	})
}

func TestARestartedVoterRemembersItsDecisions(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, third *sim.Machine) {
		c.leaveBehind(successor)
		c.mustRedeem(third, "ann")
		c.isolate(coordinator)
		c.cutPower(third)
		c.connect(successor, third)
		c.start(third)
		c.keepTrying(successor, "ann", 15*time.Second)
		c.recover()
	})
}

func TestARestartedNodeRemembersTheStrictTerm(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, third *sim.Machine) {
		c.isolate(coordinator)
		c.sleep(2 * time.Second)
		c.mustRedeem(third, "ann")
		c.isolate(successor)
		c.cutPower(third)
		c.connect(coordinator, third)
		c.start(third)
		c.keepTrying(coordinator, "ann", 15*time.Second)
		c.recover()
	})
}

func TestAReadyNodeCountsTowardAStrictMajority(t *testing.T) {
	farApart(t, func(c *strictCluster) {
		all := c.roles()
		c.kill(all[1])
		for c.start(all[1]); !all[1].Fit(); {
			c.sleep(time.Millisecond)
		}
		c.kill(all[0])
		c.mustRedeem(all[2], "ann")
	})
}

func TestHalfOfAClusterDeniesStrictRequests(t *testing.T) {
	for _, nodes := range []int{2, 4} {
		playStrict(t, 1, nodes, strictYAML, func(c *strictCluster) {
			c.Cut(c.Machines[:nodes/2], c.Machines[nodes/2:])
			for range 3 {
				for _, m := range c.Machines {
					if d := c.take(m.Node, "offer", m.Name, 1); !d.Undecided {
						t.Errorf("%s decides with half of %d nodes", m.Name, nodes)
					}
				}
				c.sleep(4 * time.Second)
			}
			c.recover()
		})
	}
}

func TestStrictStateOutlivesAllItsVoters(t *testing.T) {
	playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
		c.loaded = true
		for _, old := range c.roles() {
			c.mustRedeem(old, old.Name)
			c.start(c.Add("r"))
			c.recover()
			c.stop(old)
		}
		c.sleep(10 * time.Second)
		c.kill(c.roles()[0]) // only the votes of the new nodes can elect the next leader
		c.recover()
		for _, old := range c.Machines[:3] {
			c.keepTrying(c.roles()[1], old.Name, time.Millisecond)
		}
	})
}

func TestAFullStrictLimitEvictsNoUsage(t *testing.T) {
	const yaml = strictYAML + "  - {name: few, key: user, capacity: 1, window: lifetime, max_buckets: 64, strict: true}\n"
	playStrict(t, 1, 3, yaml, func(c *strictCluster) {
		undecided := 0
		for round := range 3 {
			for key := range 200 {
				if c.take(c.roles()[key%2].Node, "few", fmt.Sprint(key), 1).Undecided {
					undecided++
				}
			}
			if round == 1 {
				c.kill(c.roles()[0])
				c.recover()
			}
		}
		if undecided == 0 || undecided > 3*(200-64) {
			t.Errorf("%d of 3 × 200 keys found no room in 64 buckets", undecided)
		}
	})
}

func TestOnlyTheCoordinatorRefundsToAStrictLimit(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, third *sim.Machine) {
		c.take(third.Node, "budget", "ann", 20)
		if r, err := coordinator.Node.Reserve("budget", "ann", 20, 5*time.Second); err != nil || r.ID == "" {
			t.Fatal("no reservation: ", err)
		}
		c.isolate(coordinator)
		c.sleep(8 * time.Second)
		c.HealAll()
		allowed := 0
		for range 200 {
			c.sleep(20 * time.Millisecond)
			if c.take(successor.Node, "budget", "ann", 1).Allowed {
				allowed++
			}
		}
		if allowed != 20 {
			t.Errorf("an expired reservation of 20 tokens gave back %d", allowed)
		}
	})
}

// overload sends a request every interval, to each running node in turn, and returns the latencies
// of those that were allowed.
func (c *strictCluster) overload(d, interval time.Duration, allows func(n *inside.Node, i int) bool) (latencies []time.Duration) {
	for i, end := 0, c.Now()+d; c.Now() < end; i++ {
		up := c.Up()
		n := up[i%len(up)].Node
		c.clients.Go(func() {
			start := c.Now()
			if allows(n, i) {
				c.mu.Lock()
				defer c.mu.Unlock()
				latencies = append(latencies, c.Now()-start)
			}
		})
		time.Sleep(interval)
	}
	c.clients.Wait()
	slices.Sort(latencies)
	return latencies
}

// takes returns requests to one bucket, for overload.
func (c *strictCluster) takes(limit string) func(*inside.Node, int) bool {
	return func(n *inside.Node, _ int) bool { return c.take(n, limit, "k", 1).Allowed }
}

func TestAStrictLimitGetsNoCatchUpRefill(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, _ *sim.Machine) {
		c.isolate(coordinator)
		c.isolate(successor)
		c.sleep(10 * time.Second)
		c.connect(coordinator, successor)
		c.overload(5*time.Second, 20*time.Millisecond, c.takes("rate"))
		c.HealAll() // the clocks of ordinary limits jump now
		if allowed := len(c.overload(10*time.Second, 20*time.Millisecond, c.takes("rate"))); allowed < 45 {
			t.Errorf("%d allowed in 10 s, at 5 a second", allowed)
		}
	})
}

func TestWaitingStrictRequestsAreBoundedAndBlockNothing(t *testing.T) {
	const yaml, excess = strictYAML + "  - {name: plain, key: user, capacity: 5, window: day}\n", 100
	playStrict(t, 1, 3, yaml, func(c *strictCluster) {
		m := c.roles()[1]
		c.isolate(m)
		var ended atomic.Int64
		for n, i := m.Node, 0; i < 20_000+excess; i++ {
			c.clients.Go(func() { c.take(n, "offer", "k", 1); ended.Add(1) })
		}
		c.sleep(10 * time.Millisecond)
		if d, err := m.Node.Take("plain", "k", 1); err != nil || !d.Allowed || ended.Load() != excess {
			t.Errorf("%d requests were denied at once, want %d; an ordinary take: allowed %v, %v", ended.Load(), excess, d.Allowed, err)
		}
	})
}

func TestAStoppingNodeFinishesItsStrictRequests(t *testing.T) {
	for role := range 2 {
		playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
			m := c.roles()[role]
			waiting := *m
			for i := range 50 {
				c.clients.Go(func() { c.mustRedeem(&waiting, fmt.Sprint(i)) })
			}
			c.sleep(time.Millisecond)
			c.stop(m)
		})
	}
}

func TestStrictLimitsWorkWithOtherSettings(t *testing.T) {
	const yaml = strictYAML + `
  - {name: second, key: user, capacity: 5, window: second, strict: true}
  - {name: sized, key: user, capacity: 100, refill_rate: 100, sized_by: caller, strict: true}
  - {name: login, key: user, capacity: 5, refill_rate: 5/h, when: {path: /login}, strict: true}
`
	playStrict(t, 1, 3, yaml, func(c *strictCluster) {
		c.Net.Default(delay(40 * time.Millisecond))
		for _, tc := range []struct {
			request     node.Request
			lasts       time.Duration
			least, most int
		}{
			{node.Request{Limit: "second"}, 5*time.Second - 200*time.Millisecond, 25, 25},
			{node.Request{Limit: "sized", Capacity: 7, RefillRate: "1/h"}, 200 * time.Millisecond, 7, 7},
			{node.Request{Limit: "sized", Capacity: 3, RefillRate: "10"}, 2 * time.Second, 20, 23},
			{node.Request{Limit: "login", HTTP: httptest.NewRequest("POST", "/login", nil)}, 200 * time.Millisecond, 5, 5},
			{node.Request{Limit: "login", HTTP: httptest.NewRequest("POST", "/other", nil)}, 200 * time.Millisecond, 40, 40},
		} {
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + 60*time.Millisecond)))
			tc.request.Key = fmt.Sprint("k", tc.request.Capacity)
			allowed := len(c.overload(tc.lasts, 5*time.Millisecond, func(n *inside.Node, _ int) bool {
				r, err := n.Decide(tc.request)
				if err != nil {
					t.Error(err)
				}
				return r.Allowed
			}))
			if allowed < tc.least || allowed > tc.most {
				t.Errorf("%+v: %d allowed, want %d to %d", tc.request, allowed, tc.least, tc.most)
			}
		}
	})
}
