package sim_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/sim"
)

// In all tests of this file, playStrict also fails the test if more was allowed than a limit permits.

// wantWaiting checks that a node is ready, but at once denies a strict take from an unused key, and
// explains what it is waiting for.
func (c *strictCluster) wantWaiting(m *sim.Machine, why string) {
	c.t.Helper()
	began := c.Now()
	if d := c.take(m.Node, "offer", "unused", 1); !d.Undecided || c.Now() > began {
		c.t.Errorf("%s: undecided: %v, after %v", m.Name, d.Undecided, c.Now()-began)
	}
	if got := m.Node.Cluster(); !got.Ready || !strings.Contains(got.StrictUnavailable, why) {
		c.t.Errorf("%s is %s, and says %q; want %q", m.Name, got.State, got.StrictUnavailable, why)
	}
	c.wantGauge(m, "openclaw_strict_waiting_for_data", 1)
}

func (c *strictCluster) wantGauge(m *sim.Machine, name string, want float64) {
	c.t.Helper()
	families, err := m.Node.Metrics().(prometheus.Gatherer).Gather()
	must(c.t, err)
	for _, f := range families {
		if f.GetName() == name && f.GetMetric()[0].GetGauge().GetValue() == want {
			return
		}
	}
	c.t.Errorf("%s of %s is not %v", name, m.Name, want)
}

func TestANewNodeInAPartitionWaitsForItsJoinList(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, _, _ *sim.Machine) {
		c.mustRedeem(coordinator, "ann")
		old, m := c.roles(), c.Add("r")
		c.isolate(m)
		for _, end := range []func(*sim.Machine){c.kill, c.stop} { // a restart does not end the wait
			c.startWith(m, old...)
			c.keepTrying(m, "ann", 20*time.Second)
			c.wantWaiting(m, "only 1 of the 4 nodes in the join list")
			end(m)
		}
		c.startWith(m, old...)
		c.recover()
		c.keepTrying(m, "ann", time.Second)
	})
}

func TestACorrectedJoinListEndsTheWait(t *testing.T) {
	playStrict(t, 1, 0, strictYAML, func(c *strictCluster) {
		m, typo := c.Add("r"), c.Add("r")
		c.startWith(m, typo)
		c.sleep(20 * time.Second)
		c.wantWaiting(m, typo.Addr)
		c.stop(m)
		c.startWith(m)
		c.awaitDecision(m)

		c.stop(m) // once established, the join list does not matter any more
		c.startWith(m, typo)
		c.awaitDecision(m)
	})
}

func TestMostOfAJoinListStartsANewCluster(t *testing.T) {
	playStrict(t, 1, 0, strictYAML, func(c *strictCluster) {
		all := []*sim.Machine{c.Add("r"), c.Add("r"), c.Add("r")}
		c.startWith(all[1], all...)
		c.startWith(all[2], all...)
		c.awaitDecision(all[2])
	})
}

func TestAClusterIsEstablishedBeforeItHasStrictLimits(t *testing.T) {
	playStrict(t, 1, 0, strictYAML, func(c *strictCluster) {
		seed, m, strict := c.Add("r"), c.Add("r"), c.Limits()
		c.startWith(seed)
		c.sleep(time.Second)
		must(t, c.Reload(seed, append(strict[:0:0], limit("plain", 1, "1"))))
		c.startWith(m, seed)
		c.sleep(5 * time.Second)
		c.stop(seed)
		c.stop(m)
		c.startWith(m, seed)
		c.sleep(5 * time.Second)
		must(t, c.Reload(m, strict))
		c.awaitDecision(m)
	})
}

func TestAWipedSeedIsFoundBeforeItDecides(t *testing.T) {
	for _, crash := range []bool{true, false} {
		playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
			seed := c.Machines[0]
			c.mustRedeem(seed, "ann")
			if crash {
				c.kill(seed)
			} else {
				c.stop(seed)
			}
			c.wipe(seed)
			c.startWith(seed)
			c.keepTrying(seed, "ann", 8*time.Second)
			c.mustRedeem(seed, "bob")
		})
	}
}

func TestNewNodesWaitForTheirStore(t *testing.T) {
	playStrictWith(t, &strictCluster{store: newSharedStore()}, 1, 1, strictYAML, func(c *strictCluster) {
		m := c.Machines[0]
		c.mustRedeem(m, "ann")
		c.stop(m)
		c.wipe(m)
		c.store.down.Store(true)
		c.startWith(m)
		c.keepTrying(m, "ann", 10*time.Second)
		c.sleep(5 * time.Minute)
		c.wantWaiting(m, "has not read the store redis")
		c.store.down.Store(false)
		c.recover()
		c.keepTrying(m, "ann", time.Second)
	})
}

// The old coordinator does not know that it was replaced, and the only node that it reaches has
// lost its disk.
func TestAWipedVoterMakesNoStrictMajority(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, third *sim.Machine) {
		c.isolate(coordinator)
		c.sleep(2 * time.Second)
		c.mustRedeem(third, "ann")
		c.isolate(successor)
		c.kill(third)
		c.wipe(third)
		c.connect(coordinator, third)
		c.start(third)
		c.keepTrying(coordinator, "ann", 20*time.Second)
		c.recover()
	})
}

func TestNodesThatStoppedTogetherDoNotEachStartAsTheCluster(t *testing.T) {
	playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
		all := c.endAll(c.Stop, true)
		for _, m := range all {
			c.isolate(m)
			c.startWith(m)
		}
		c.sleep(15 * time.Second)
		for _, m := range all {
			if c.take(m.Node, "offer", "ann", 1).Allowed {
				t.Errorf("%s decides alone", m.Name)
			}
		}
		c.HealAll()
		for _, m := range all {
			c.awaitDecision(m)
		}
	})
}

func TestNodesNameTheLastOneToStopWhileItIsMissing(t *testing.T) {
	playStrict(t, 1, 3, startsYAML, func(c *strictCluster) {
		for _, m := range c.Machines {
			c.stop(m)
		}
		c.start(c.Machines[0])
		c.start(c.Machines[1])
		c.sleep(20 * time.Second)
		if _, why := c.Machines[0].Node.Ready(); !strings.Contains(why, "forget "+c.Machines[2].Name) {
			t.Errorf("it says %q", why)
		}
	})
}

func TestATermOfAnotherClusterConfersNothing(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, third *sim.Machine) {
		stray := c.foundAnother(1, 3)[0]
		c.mustRedeem(stray, "bob")
		c.stop(stray)
		c.startWith(stray, third)
		c.awaitDecision(stray)
		c.isolate(third)
		c.mustRedeem(coordinator, "ann")
		c.connect(third, stray)
		c.keepTrying(third, "ann", 15*time.Second)
		if why := stray.Node.Cluster().StrictUnavailable; !strings.Contains(why, "two clusters have met") || !strings.Contains(why, successor.Name) {
			t.Errorf("the stray node says %q", why)
		}
		c.recover()
		for _, m := range c.roles() {
			c.keepTrying(m, "ann", time.Millisecond)
			c.keepTrying(m, "bob", time.Millisecond)
		}
	})
}

// Of two nodes that have formed a cluster, one dies, and the other joins the real cluster.
func TestADeadClusterIsAwaitedOnlyIfItHasDecided(t *testing.T) {
	for _, decided := range []bool{true, false} {
		threeRoles(t, func(c *strictCluster, coordinator, _, _ *sim.Machine) {
			dead, survivor := c.Add("r"), c.Add("r")
			c.startWith(dead)
			c.startWith(survivor, dead)
			c.sleep(5 * time.Second)
			if decided {
				c.mustRedeem(dead, "ann")
			}
			c.kill(dead)
			c.kill(survivor)
			c.startWith(survivor, coordinator)
			c.sleep(20 * time.Second)
			if decided {
				c.wantWaiting(coordinator, "it needs the usage from "+dead.Name)
				must(t, coordinator.Node.Forget(dead.Name, false))
			}
			c.recover()
			c.keepTrying(coordinator, "ann", time.Millisecond)
		})
	}
}

func TestStrictBucketsRefillAfterTheFirstNodeLostItsClock(t *testing.T) {
	playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
		c.sleep(time.Minute)
		c.take(c.Machines[0].Node, "rate", "k", 4)
		all := c.endAll(c.Stop, false)
		c.wipe(all[0])
		c.startWith(all[0])
		c.awaitDecision(all[0])
		for _, m := range all[1:] {
			c.startWith(m, all[0])
		}
		c.sleep(time.Second)
		c.recover()
		c.wantRefill()
	})
}

func TestAStopDoesNotRepayAStrictChargeThatFollowsIt(t *testing.T) {
	const yaml = strictYAML + "  - {name: tokens, key: user, capacity: 1000, refill_rate: 10, strict: true}\n"
	playStrict(t, 1, 2, yaml, func(c *strictCluster) {
		c.sleep(time.Minute)
		all := c.endAll(c.kill, true)
		c.sleep(time.Minute)
		c.start(all[0])
		for charge := func() error { _, err := all[0].Node.Charge("tokens", "ann", 900); return err }; charge() != nil; {
			c.sleep(100 * time.Millisecond) // retry until the node stops waiting to learn the time from its peers
		}
		charged := c.Now()
		c.start(all[1])
		c.recover()
		c.sleep(5 * time.Second)
		for _, m := range all {
			b, err := m.Node.Look("tokens", "ann")
			if want := 900 - 10*(c.Now()-charged).Seconds(); err != nil || b.Used.Tokens() < want-1 || b.Used.Tokens() > want+10 {
				t.Errorf("stalled or repaid: %s counts %v used tokens, want %v (%v)", m.Name, b.Used.Tokens(), want, err)
			}
		}
	})
}

// The clock of strict limits must stay level with the quorum clock. An erasure is dated by the
// quorum clock, and that date is compared with the strict clock's reading in each strict bucket.
func TestRestartsDoNotSeparateTheStrictClockFromTheQuorumClock(t *testing.T) {
	playStrict(t, 1, 1, strictYAML, func(c *strictCluster) {
		m := c.Machines[0]
		for range 3 {
			c.stop(m)
			c.sleep(5 * time.Second)
			c.start(m)
			c.recover()
		}
		if gap := time.Duration(m.Node.Find("rate").Reading() - m.Node.Readings()[crdt.Quorum]); gap.Abs() > 100*time.Millisecond {
			t.Errorf("the strict clock is %v ahead", gap)
		}
	})
}

func TestStrictTakesSurviveACrashOfAllNodes(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		playStrict(t, 1, nodes, strictYAML, func(c *strictCluster) {
			for _, m := range c.roles() {
				c.mustRedeem(m, m.Name)
			}
			for _, m := range c.endAll(c.kill, true) {
				c.start(m)
			}
			c.recover()
			for _, m := range c.roles() {
				c.keepTrying(m, m.Name, time.Millisecond)
			}
		})
	}
}

func TestACopySurvivesACrashOfTheNodeThatReplacedAllOthers(t *testing.T) {
	playStrict(t, 1, 1, strictYAML, func(c *strictCluster) {
		old, next := c.Machines[0], c.Add("r")
		c.mustRedeem(old, "ann")
		c.start(next)
		c.awaitReady(next)
		c.stop(old)
		c.kill(next)
		c.start(next)
		c.recover()
		c.keepTrying(next, "ann", time.Millisecond)
	})
}

// breakDisk makes the writes of a node's journal, log and term fail.
func (c *strictCluster) breakDisk(m *sim.Machine) (repair func()) {
	journal, term := filepath.Join(m.Dir(), "journal"), filepath.Join(m.Dir(), "term.new", "blocked")
	must(c.t, os.MkdirAll(journal, 0o700))
	must(c.t, os.Rename(journal, journal+".kept"))
	must(c.t, os.WriteFile(journal, nil, 0o600))
	must(c.t, os.MkdirAll(term, 0o700))
	m.Node.LogStore().SetSync(func(*os.File) error { return syscall.EIO })
	return func() {
		setSyncTime(m, 0)
		must(c.t, os.RemoveAll(filepath.Dir(term)))
		must(c.t, os.Remove(journal))
		must(c.t, os.Rename(journal+".kept", journal))
	}
}

func TestOneFailingDiskOfThreeDeniesNothing(t *testing.T) {
	for role := range 3 {
		playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
			all := c.roles()
			repair := c.breakDisk(all[role])
			// This leader's disk fails while its take is in progress, so it never learns whether
			// the take was committed. It must not retry the take itself, so an undecided one leaves
			// the token for the caller.
			if role == 0 && c.take(all[0].Node, "offer", "open", 1).Undecided {
				c.mustRedeem(all[0], "open")
			}
			for _, key := range []string{"ann", "bob"} {
				for _, m := range all {
					c.mustRedeem(m, key+m.Name)
				}
				c.sleep(2 * time.Second)
			}
			if c.roles()[0] == all[role] {
				t.Errorf("%s coordinates with a failing disk", all[role].Name)
			}
			repair()
			c.sleep(3 * time.Second)
			c.kill(c.roles()[0]) // electing a new leader needs the vote of the repaired node
			c.recover()
		})
	}
}

func TestARestartBesideAFailingDiskKeepsStrictLimits(t *testing.T) {
	for _, noticed := range []bool{true, false} {
		threeRoles(t, func(c *strictCluster, _, restarted, failing *sim.Machine) {
			c.breakDisk(failing)
			if noticed { // if the failure is not yet noticed, the failing node is one of only two voters during the restart
				c.take(failing.Node, "offer", "reveals the failure", 1)
				c.sleep(time.Second)
			}
			c.stop(restarted)
			c.start(restarted)
			c.recover()
		})
	}
}

// A node whose disk fails cannot save the new list of voters, so it keeps reporting an old status.
// That must not keep the others from replacing a dead leader.
func TestAFailingDiskDoesNotVouchForADeadCoordinator(t *testing.T) {
	playStrict(t, 1, 5, strictYAML, func(c *strictCluster) {
		all := c.roles()
		c.breakDisk(all[4])
		c.stop(all[3])
		c.start(all[3])
		c.recover()
		c.kill(all[0])
		c.recover()
	})
}

func TestTheSurvivorOfAScaleDownJournalsWhatItHeard(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, third *sim.Machine) {
		c.Links([]*sim.Machine{third}, c.Machines, delay(400*time.Millisecond)) // so that the other nodes stop before the third copies their state
		c.sleep(2 * time.Second)
		c.mustRedeem(successor, "ann") // the third node gets it by gossip
		c.sleep(500 * time.Millisecond)
		c.Stop(coordinator)
		c.Stop(successor)
		c.stop(coordinator)
		c.stop(successor)
		c.awaitDecision(third)
		c.kill(third)
		c.start(third)
		c.recover()
		c.keepTrying(third, "ann", time.Millisecond)
	})
}

func TestASingleNodeConsumesNothingWhileItsDiskFails(t *testing.T) {
	playStrict(t, 1, 1, strictYAML, func(c *strictCluster) {
		m := c.Machines[0]
		repair := c.breakDisk(m)
		c.take(m.Node, "offer", "reveals the failure", 1)
		c.sleep(200 * time.Millisecond) // a node without other members syncs after it responds
		if !c.take(m.Node, "offer", "ann", 1).Undecided {
			t.Error("a take was decided without a log")
		}
		c.sleep(5 * time.Second)
		if !strings.Contains(m.Node.Cluster().StrictUnavailable, "repair the disk") {
			t.Errorf("it says %q", m.Node.Cluster().StrictUnavailable)
		}
		c.wantGauge(m, "openclaw_journal_healthy", 0)
		c.wantGauge(m, "openclaw_strict_waiting_for_data", 0)
		repair()
		c.sleep(2 * time.Second)
		c.wantGauge(m, "openclaw_journal_healthy", 1)
		c.mustRedeem(m, "ann")
	})
}
