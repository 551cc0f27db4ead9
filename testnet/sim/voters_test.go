package sim_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/sim"
)

// setVoters changes gossip.voters on all running nodes, and for later starts.
func (c *strictCluster) setVoters(count int) {
	c.note("gossip.voters is %d", count)
	c.voters = count
	for _, m := range c.roles() {
		m.Node.Membership().SetVoters(count)
	}
}

// playSized is playStrict for a cluster whose gossip.voters is its size.
func playSized(t *testing.T, nodes int, yaml string, story func(c *strictCluster)) {
	t.Helper()
	playStrict(t, 1, nodes, yaml, func(c *strictCluster) {
		c.setVoters(nodes)
		story(c)
	})
}

// wantMembers checks that each running node lists exactly these members, all with a vote.
func (c *strictCluster) wantMembers(members ...*sim.Machine) {
	c.t.Helper()
	want := slices.Sorted(slices.Values(machineNames(members)))
	for _, m := range c.roles() {
		if got := m.Node.Cluster().Members; len(got) != len(want) || !slices.Equal(votersOf(m), want) {
			c.t.Errorf("%s lists %+v, want the voters %v", m.Name, got, want)
		}
	}
}

// wantService checks that nodes are ready, refill at the full rate, and remember the offer that ann
// has used.
func (c *strictCluster) wantService(machines ...*sim.Machine) {
	c.t.Helper()
	c.awaitReady(machines...)
	c.sleep(outageBefore + time.Second)
	for _, m := range machines {
		c.awaitDecision(m)
		if c.take(m.Node, "offer", "ann", 1).Allowed || speed(m, "quorum") < 1 {
			c.t.Errorf("%s allows a used offer, or refills at %v", m.Name, speed(m, "quorum"))
		}
	}
}

func TestAMajorityServesAfterARestartMeetsCrashes(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		for role := range 2 {
			playSized(t, nodes, startsYAML, func(c *strictCluster) {
				all := c.roles()
				restarted, crashed := all[role], all[nodes-nodes/2:]
				c.mustRedeem(restarted, "ann")
				c.stop(restarted)
				for _, m := range crashed {
					c.kill(m)
				}
				c.start(restarted)
				c.wantService(c.roles()...)
			})
		}
	}
}

func TestAnyMajorityServesAfterAShutdown(t *testing.T) {
	for i := range 6 {
		playSized(t, 3, startsYAML, func(c *strictCluster) {
			c.mustRedeem(c.Machines[0], "ann")
			for _, m := range c.Machines {
				c.Stop(m)
				if i < 3 {
					c.stop(m)
				}
			}
			c.sleep(10 * time.Second)
			c.startEach(slices.Delete(slices.Clone(c.Machines), i%3, i%3+1))
			c.wantService(c.roles()...)
		})
	}
}

func TestAClusterDoesNotShrinkBelowItsSize(t *testing.T) {
	for nodes, wantVoters := range map[int]int{3: 3, 4: 3, 5: 5} {
		playSized(t, nodes, startsYAML, func(c *strictCluster) {
			watcher := c.Machines[0]
			c.stop(watcher)
			c.retune = func(cfg *config.Config) { cfg.ForgetAfter = 10 * time.Second }
			c.start(watcher)
			c.awaitReady(watcher)
			c.stop(c.Machines[1])
			c.sleep(40 * time.Second)
			if nodes > 3 {
				c.kill(c.Machines[2])
				c.sleep(40 * time.Second)
			}
			if got := votersOf(watcher); len(got) != wantVoters {
				t.Errorf("%d nodes have shrunk to the voters %v", nodes, got)
			}
			c.awaitDecision(watcher)
		})
	}
}

const nearlyFullYAML = strictYAML + `  - {name: shared, key: user, capacity: 25, refill_rate: 50}
  - {name: exact, key: user, capacity: 100, refill_rate: 50, strict: true}
`

// Each node stops as soon as the previous one is ready. The ordinary limit has a burst of half a
// second. The strict one has two seconds, because the requests that wait for a new leader arrive
// together.
func TestARollingRestartDeniesNothing(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		for _, link := range []memnet.Link{delay(time.Millisecond), betweenRegions} {
			t.Run(fmt.Sprint(nodes, " nodes, ", link.Delay), func(t *testing.T) {
				playSized(t, nodes, nearlyFullYAML, func(c *strictCluster) {
					c.Net.Default(link)
					c.sleep(5 * time.Second)
					for _, m := range c.roles() {
						c.Stop(m)
						c.loadAt90Percent(m.Ended)
						back := c.Now() + oneOf(c, 0, 2*time.Second, 8*time.Second)
						c.loadAt90Percent(func() bool { return c.Now() >= back })
						c.start(m)
						c.loadAt90Percent(func() bool { return isReady(m) })
					}
					c.wantMembers(c.Machines...)
				})
			})
		}
	}
}

// loadAt90Percent sends 45 takes a second to each limit of nearlyFullYAML until done returns true,
// and fails the test if one is denied.
func (c *strictCluster) loadAt90Percent(done func() bool) {
	for deadline := c.Now() + time.Minute; !done(); c.sleep(time.Second / 45) {
		if c.Now() > deadline {
			c.t.Fatalf("stuck\n%q\n%q", c.log, standing(c.Cluster))
		}
		m, at := oneOf(c, c.Up()...), c.Now()
		n := m.Node
		if !isReady(m) {
			c.t.Errorf("%s is no longer ready at %v", m.Name, at)
		}
		for _, limit := range []string{"shared", "exact"} {
			c.clients.Go(func() {
				if d, err := n.Take(limit, "k", 1); err != nil || !d.Allowed {
					c.t.Errorf("%s has denied the take of %s from %v (undecided: %v, %v)", m.Name, limit, at, d.Undecided, err)
				}
			})
		}
	}
}

func TestAStoppedMemberIsNotReportedAsUnreachable(t *testing.T) {
	playSized(t, 3, startsYAML, func(c *strictCluster) {
		stopped, other := c.Machines[0], c.Machines[1]
		c.stop(stopped)
		c.sleep(time.Minute)
		stats, member := other.Node.Stats(), other.Node.Cluster().Members[0]
		if !member.Stopped || !member.Voter || stats.UnreachableMembers != 0 || stats.ExpectedMembers != 3 {
			t.Errorf("%+v, with %d of %d members unreachable", member, stats.UnreachableMembers, stats.ExpectedMembers)
		}
		c.wantGauge(other, "openclaw_cluster_member_stopped", 1)
		c.start(stopped)
		c.awaitReady(stopped)
		c.kill(stopped)
		c.sleep(outageBefore)
		c.wantGauge(other, "openclaw_cluster_member_stopped", 0)
	})
}

func TestScalingNeedsNoForget(t *testing.T) {
	playSized(t, 1, startsYAML, func(c *strictCluster) {
		c.mustRedeem(c.Machines[0], "ann")
		for range 4 {
			c.Add("r")
		}
		for _, size := range []int{3, 5, 3, 1, 5} {
			c.setVoters(size)
			for _, m := range c.Machines[:size] {
				if m.Node == nil {
					c.start(m)
				}
			}
			for _, m := range slices.Backward(c.Machines[size:]) {
				if m.Node != nil {
					c.stop(m)
				}
			}
			c.wantService(c.Machines[:size]...)
			c.wantMembers(c.Machines[:size]...)
		}
	})
}

// A pod is stopped before the lower setting reaches it.
func TestSurplusVotersThatHaveStoppedAreRemoved(t *testing.T) {
	playSized(t, 5, startsYAML, func(c *strictCluster) {
		c.mustRedeem(c.Machines[4], "ann")
		c.stop(c.Machines[4])
		c.stop(c.Machines[3])
		c.setVoters(3)
		c.sleep(40 * time.Second)
		c.wantMembers(c.Machines[:3]...)
		c.setVoters(5)
		c.startEach(c.Machines[3:])
		c.wantService(c.Machines...)
		c.wantMembers(c.Machines...)
	})
}

func TestADemotedVoterGetsItsVoteBackWhileOthersStayAway(t *testing.T) {
	playSized(t, 5, startsYAML, func(c *strictCluster) {
		c.mustRedeem(c.Machines[0], "ann")
		for _, size := range []int{3, 2} {
			for _, m := range c.roles() {
				c.Stop(m)
			}
			c.sleep(10 * time.Second)
			c.setVoters(size)
			c.startEach(c.Machines[:size])
			c.sleep(time.Minute)
		}
		c.setVoters(3)
		c.start(c.Machines[2])
		c.sleep(20 * time.Second)
		if got, want := votersOf(c.Machines[0]), machineNames(c.Machines[:3]); !slices.Equal(got, want) {
			t.Errorf("the voters are %v, want %v", got, want)
		}
		c.stop(c.Machines[0])
		c.wantService(c.Machines[1:3]...)
	})
}

func TestALowerSettingOnOneNodeRemovesNoVoter(t *testing.T) {
	playSized(t, 3, startsYAML, func(c *strictCluster) {
		c.Machines[0].Node.Membership().SetVoters(1)
		c.stop(c.Machines[1])
		c.sleep(40 * time.Second)
		c.wantMembers(c.Machines...)
		if got := c.Machines[2].Node.Cluster().Members[0].WantedVoters; got != 1 {
			t.Errorf("a peer reports the lower setting as %d", got)
		}
	})
}

func TestNodesAreReplacedUnderNewNames(t *testing.T) {
	for _, surge := range []bool{false, true} {
		playSized(t, 3, startsYAML, func(c *strictCluster) {
			c.mustRedeem(c.Machines[0], "ann")
			for _, old := range c.roles() {
				if !surge {
					c.stop(old)
				}
				added := c.Add("r")
				c.startWith(added, c.roles()...)
				c.awaitReady(added)
				if surge {
					c.stop(old)
				}
			}
			c.wantService(c.Machines[3:]...)
			c.wantMembers(c.Machines[3:]...)
		})
	}
}

// The new nodes have no join list but each other, as when DNS knows only some of the names. A
// non-voter is there from the start.
func TestNewNodesWaitUntilEnoughHaveMet(t *testing.T) {
	playSized(t, 1, startsYAML, func(c *strictCluster) {
		c.stop(c.Machines[0])
		c.voters = 3
		first, second, third, sidecar := c.Add("r"), c.Add("r"), c.Add("r"), c.Add("r")
		c.retune = func(cfg *config.Config) { cfg.NoVote = true }
		c.startWith(sidecar, first)
		c.sleep(20 * time.Second)
		c.startWith(first, sidecar)
		c.sleep(time.Minute)
		if state, why := first.Node.State(); state != api.Joining || !strings.Contains(why, "only 1 of the 3 voters") {
			t.Errorf("alone, the node is %s: %s", state, why)
		}
		c.startWith(second, first)
		c.awaitReady(first, second)
		c.sleep(20 * time.Second)
		c.wantWaiting(first, "only 2 of the 3 voters")
		c.kill(second)
		c.startWith(third, first)
		c.sleep(30 * time.Second)
		c.wantAdvice(first, second, "forget "+second.Name)
		c.startWith(second, first)
		c.recover()
	})
}

func TestALostDiskStartsNoClusterOfItsOwn(t *testing.T) {
	playSized(t, 3, startsYAML, func(c *strictCluster) {
		m := c.Machines[0]
		c.mustRedeem(m, "ann")
		c.kill(m)
		c.wipe(m)
		c.isolate(m)
		c.startWith(m)
		c.keepTrying(m, "ann", 30*time.Second)
		if isReady(m) {
			t.Error("the node is ready")
		}
		c.HealAll()
		c.wantService(c.Machines...)
	})
}

// The peers have the node's last usage only in memory when all machines are lost.
func TestANodeThatStaysSavesAllItsUsageToTheSharedStore(t *testing.T) {
	const yaml = strictYAML + "  - {name: quota, key: user, capacity: 1, window: lifetime}\n"
	playStrictWith(t, &strictCluster{store: newSharedStore()}, 1, 3, yaml, func(c *strictCluster) {
		c.setVoters(3)
		takeAll := func() {
			for key := range 30 {
				c.take(c.Machines[0].Node, "quota", fmt.Sprint(key), 1) // a second grant fails the test
			}
		}
		takeAll()
		c.stop(c.Machines[0])
		c.endAll(c.kill, true)
		for _, m := range c.Machines {
			c.wipe(m)
		}
		c.startEach(c.Machines)
		c.recover()
		takeAll()
		if len(c.grants[strictBucket{"quota", "0"}]) != 1 {
			t.Error("the first take was denied")
		}
	})
}
