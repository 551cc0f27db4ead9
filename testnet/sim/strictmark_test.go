package sim_test

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/sim"
)

func markOf(m *sim.Machine) string { return filepath.Join(m.Dir(), "journal", "mark") }

func (c *strictCluster) wantMark(m *sim.Machine, want bool) {
	c.t.Helper()
	if _, err := os.Stat(markOf(m)); (err == nil) != want {
		c.t.Errorf("the mark of %s exists: %v, want %v", m.Name, err == nil, want)
	}
}

// onlyOnOneDisk allows offers during an outage, and ends one of the two voters that have them. After change, that voter starts again
// and reaches only the one that has missed them. The offer "saved" is only in its snapshot, and "last" is the last entry of its journal.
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

func TestAVoterCountsAfterACrashLoopInAnOutage(t *testing.T) {
	playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
		lagging, _ := c.onlyOnOneDisk(0, c.kill, func(m *sim.Machine) {
			for _, runs := range []time.Duration{1, 4, 20} { // before it has joined, before it has caught up, and after
				c.start(m)
				if c.sleep(runs * time.Second); m.Node.CaughtUp() {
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
		"no journal file": {"journal/0*", os.Remove}, "a short journal": {"journal/0*", cut}, "a damaged journal": {"journal/0*", flip},
		"no snapshot": {"snapshots", os.RemoveAll}, "a missing segment": {"snapshots/*", os.Remove}, "a damaged segment": {"snapshots/*", flip},
		"no term": {"term", os.Remove}, "a damaged mark": {"journal/mark", flip},
	} {
		t.Run(name, func(t *testing.T) {
			playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
				lagging, unreachable := c.onlyOnOneDisk(1, c.kill, func(m *sim.Machine) {
					paths, _ := filepath.Glob(filepath.Join(m.Dir(), tc.files))
					must(c.t, tc.damage(paths[0]))
				})
				c.wantAdvice(lagging, "forget "+unreachable.Name)
				c.recover()
			})
		})
	}
}

// An older release leaves the mark alone, and confirms without a sync.
func TestAMarkIsIgnoredAfterAnotherRun(t *testing.T) {
	playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
		lagging, unreachable := c.onlyOnOneDisk(1, c.kill, func(m *sim.Machine) {
			must(t, os.Rename(markOf(m), markOf(m)+".hidden"))
			c.start(m)
			c.sleep(20 * time.Second)
			c.wantMark(m, false) // it has not copied from a coordinator
			c.kill(m)
			must(t, os.Rename(markOf(m)+".hidden", markOf(m)))
		})
		c.wantAdvice(lagging, "forget "+unreachable.Name)
	})
}

func TestTheMarkEndsWithTheOutageOrTheMembership(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, third *sim.Machine) {
		c.sleep(outageBefore)
		c.wantMark(coordinator, false)
		c.isolate(third)
		c.sleep(outageBefore)
		c.recover()
		c.wantMark(successor, true)
		c.stop(successor)
		c.wantMark(successor, false)
		c.wantMark(coordinator, true)
		c.sleep(15 * time.Second)
		c.wantMark(coordinator, false)
	})
}

func TestTheLastNodeIsAwaitedAlthoughTheOthersHadMarks(t *testing.T) {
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
			if c.sleep(10 * time.Second); c.Failed() == nil {
				t.Error("the start has not failed")
			}
			c.stop(m)
		})
		c.mustRedeem(lagging, "unused")
	})
}

// A run from memory may be unable to write the member list, which then does not show it.
func TestARunWithoutAJournalRemovesTheMarkOrConfirmsNothing(t *testing.T) {
	for _, removable := range []bool{true, false} {
		threeRoles(t, func(c *strictCluster, coordinator, m, third *sim.Machine) {
			c.isolate(third)
			c.sleep(outageBefore)
			if c.kill(m); !removable {
				must(c.t, errors.Join(os.Remove(markOf(m)), os.MkdirAll(filepath.Join(markOf(m), "blocked"), 0o700)))
			}
			c.retune = func(cfg *config.Config) { cfg.Persist.Backend = config.BackendNone }
			c.start(m)
			c.sleep(promiseAfter)
			if c.wantMark(m, !removable); c.decides(coordinator) != removable {
				t.Errorf("the mark can be removed: %v, the node confirms: %v", removable, !removable)
			}
		})
	}
}
