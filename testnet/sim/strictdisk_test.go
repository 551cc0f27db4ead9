package sim_test

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/sim"
)

// cutPower is a crash that also loses the parts of the journal and of the log that are not synced yet.
func (c *strictCluster) cutPower(m *sim.Machine) {
	synctest.Wait()
	synced := map[string]map[string]int64{"journal": m.Node.Journal().Synced(), "log": m.Node.LogStore().Synced()}
	c.note("power failure")
	c.kill(m)
	for dir, sizes := range synced {
		for name, size := range sizes {
			must(c.t, os.Truncate(filepath.Join(m.Dir(), dir, name), size))
		}
	}
}

// setSyncTime sets how long a running node needs to sync its log. By default that takes no virtual
// time, so no fault can fall between a write and its sync.
func setSyncTime(m *sim.Machine, d time.Duration) {
	m.Node.LogStore().SetSync(func(*os.File) error {
		time.Sleep(d)
		return nil
	})
}

func (c *strictCluster) useSlowDisks() {
	c.slowDisks = true
	for _, m := range c.roles() {
		c.slowDown(m)
	}
}

func (c *strictCluster) slowDown(m *sim.Machine) {
	d := oneOf[time.Duration](c, 1, 5, 60) * time.Millisecond
	c.note("%s syncs in %v", m.Name, d)
	setSyncTime(m, d)
}

// Two voters allow a take of a key's only token, and the one with the slow disk loses power right
// after the response. It then forms a majority with the third voter, which has missed the take. The
// token must not be allowed again.
func TestADecisionIsOnTwoDisksBeforeItsResponse(t *testing.T) {
	for role, name := range []string{"a slow leader", "a slow follower"} {
		t.Run(name, func(t *testing.T) {
			playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
				all := c.roles()
				slow, fast, lagging := all[role], all[1-role], all[2]
				c.leaveBehind(lagging)
				setSyncTime(slow, 200*time.Millisecond)
				c.mustRedeem(fast, "ann")
				c.isolate(fast)
				c.cutPower(slow)
				c.connect(slow, lagging)
				c.start(slow)
				c.awaitDecision(lagging) // an undecided take could use up the offer unnoticed
				c.take(lagging.Node, "offer", "ann", 1)
			})
		})
	}
}

func TestTheOthersDecideBesideAHungDisk(t *testing.T) {
	for role := range 2 {
		playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
			m := c.roles()[role]
			setSyncTime(m, time.Minute)
			c.take(m.Node, "offer", "ann", 1)
			c.recover()
			c.take(m.Node, "offer", "ann", 1)
		})
	}
}

// onlyOnOneDisk allows two takes of the limit "offer" while one voter is cut off. It then runs the
// callbacks end and change on one of the two voters that have the takes. That voter restarts, and
// reaches only the voter that missed them. The key "saved" is only in its snapshot, and the key
// "last" is the last entry of its Raft log.
func (c *strictCluster) onlyOnOneDisk(role int, end, change func(*sim.Machine)) (lagging, unreachable *sim.Machine) {
	all := c.roles()
	m, unreachable, lagging := all[role], all[1-role], all[2]
	c.isolate(lagging)
	c.sleep(outageBefore)
	c.mustRedeem(m, "saved")
	c.sleep(time.Second)
	must(c.t, m.Node.Snapshot(c.t.Context()))
	c.mustRedeem(m, "last")
	c.isolate(unreachable)
	end(m)
	change(m)
	c.connect(m, lagging)
	c.start(m)
	c.keepTrying(lagging, "last", promiseAfter)
	c.keepTrying(lagging, "saved", time.Second)
	return lagging, unreachable
}

func TestAVoterCountsAfterARestartInAnOutage(t *testing.T) {
	for i := range 6 {
		playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
			lagging, _ := c.onlyOnOneDisk(i%2, []func(*sim.Machine){c.cutPower, c.kill, c.stop}[i/2], func(*sim.Machine) {})
			c.mustRedeem(lagging, "unused")
		})
	}
}

func TestAnyMajorityDecidesAfterAPowerFailureOfAllNodes(t *testing.T) {
	for missing := range 3 {
		playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
			all := c.roles()
			c.mustRedeem(all[missing], "ann")
			for _, m := range all {
				c.cutPower(m)
			}
			majority := slices.Delete(all, missing, missing+1)
			c.startEach(majority)
			c.keepTrying(majority[0], "ann", promiseAfter)
			c.mustRedeem(majority[1], "unused")
		})
	}
}

func TestAVoterCountsAfterACrashLoopInAnOutage(t *testing.T) {
	playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
		lagging, _ := c.onlyOnOneDisk(0, c.kill, func(m *sim.Machine) {
			for _, runs := range []time.Duration{1, 4, 20} { // before it has joined, before it has caught up, and after
				c.start(m)
				c.sleep(runs * time.Second)
				if m.Node.CaughtUp() {
					must(t, m.Node.Snapshot(c.t.Context()))
				}
				c.cutPower(m)
			}
		})
		c.mustRedeem(lagging, "unused")
	})
}

func TestAVoterWithDamagedDataDoesNotCount(t *testing.T) {
	edit := func(change func([]byte) []byte) func(string) error {
		return func(path string) error {
			b, err := os.ReadFile(path)
			must(t, err)
			return os.WriteFile(path, change(b), 0o600)
		}
	}
	cut, flip := edit(func(b []byte) []byte { return b[:len(b)-1] }), edit(func(b []byte) []byte { b[len(b)/2] ^= 1; return b })
	for name, tc := range map[string]struct {
		files  string
		damage func(string) error
	}{
		"no log": {"log", os.RemoveAll}, "no log file": {"log/0*", os.Remove}, "a short log": {"log/0*", cut}, "a damaged log": {"log/0*", flip},
		"no snapshot": {"snapshots", os.RemoveAll}, "a missing segment": {"snapshots/*", os.Remove}, "a damaged segment": {"snapshots/*", flip},
	} {
		t.Run(name, func(t *testing.T) {
			playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
				lagging, unreachable := c.onlyOnOneDisk(1, c.cutPower, func(m *sim.Machine) {
					paths, _ := filepath.Glob(filepath.Join(m.Dir(), tc.files))
					must(c.t, tc.damage(paths[0]))
				})
				c.wantAdvice(lagging, unreachable, "forget NAME")
				c.recover()
			})
		})
	}
}

func TestTheLastNodeIsAwaitedAlthoughTheOthersHaveLogs(t *testing.T) {
	threeRoles(t, func(c *strictCluster, first, second, last *sim.Machine) {
		c.isolate(last)
		c.sleep(outageBefore)
		c.recover()
		c.Stop(first)
		c.stop(second)
		c.stop(first)
		c.awaitDecision(last)
		c.mustRedeem(last, "ann")
		c.isolate(last)
		c.start(first)
		c.start(second)
		c.keepTrying(first, "ann", 20*time.Second)
		c.recover()
	})
}

type portInUse struct{ memberlist.NodeAwareTransport }

func (portInUse) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return nil, 0, errors.New("address already in use")
}

func TestAVoterCountsAfterAFailedStartInAnOutage(t *testing.T) {
	playStrict(t, 1, 3, startsYAML, func(c *strictCluster) {
		lagging, _ := c.onlyOnOneDisk(0, c.kill, func(m *sim.Machine) {
			c.retune = func(cfg *config.Config) { cfg.Transport = portInUse{cfg.Transport} }
			c.start(m)
			c.sleep(10 * time.Second)
			if c.Failed() == nil {
				t.Error("the start has not failed")
			}
			c.stop(m)
		})
		c.mustRedeem(lagging, "unused")
	})
}

// A node that runs without its disk may confirm takes that the Raft log on that disk lacks. When it
// gets the disk back, it must not form a majority with a voter that has also missed those takes.
func TestARunFromMemoryLosesNoDecision(t *testing.T) {
	threeRoles(t, func(c *strictCluster, leader, m, lagging *sim.Machine) {
		c.isolate(lagging)
		c.sleep(outageBefore)
		c.kill(m)
		c.retune = func(cfg *config.Config) { cfg.Persist.Backend = config.BackendNone }
		c.start(m)
		c.keepTrying(leader, "ann", promiseAfter)
		c.isolate(leader)
		c.kill(m)
		c.connect(m, lagging)
		c.start(m)
		c.keepTrying(lagging, "ann", promiseAfter)
		c.recover()
	})
}
