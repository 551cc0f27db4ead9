package sim_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// rolloutYAML adds a limit that needs the majority of the refill voters.
const rolloutYAML = strictYAML + "  - {name: ordinary, key: user, capacity: 20, refill_rate: 10}\n"

// rollout is how an orchestrator replaces all running nodes. It knows nothing about them but their
// readiness.
type rollout struct {
	crashes     int           // nodes that crash first; their replacements are the first new nodes
	delay       time.Duration // from the crashes to the first start
	stableNames bool          // a node returns with its name and disk, as in a StatefulSet
	surge       int           // with random names, how many more nodes than usual may run; 0: one stops before the next starts
}

// rolloutAfterCrash is a random rollout, after as many crashes as the cluster survives. Afterwards,
// as many nodes run as before.
func (c *strictCluster) rolloutAfterCrash() {
	nodes := len(c.roles())
	c.awaitVotes()
	r := rollout{delay: oneOf[time.Duration](c, 0, 1, 4, 12) * time.Second, stableNames: c.random.IntN(3) == 0, surge: oneOf(c, 0, 1, 1, nodes)}
	if nodes >= 3 {
		r.crashes = 1 + c.random.IntN((nodes-1)/2)
	}
	if nodes == 1 {
		r.stableNames, r.surge = false, 1
	}
	c.rollOut(r)
}

// awaitVotes waits until every running node is a voter. A node whose vote was taken over during a
// partition needs a few seconds to get it back.
func (c *strictCluster) awaitVotes() {
	lacksVote := func(m api.Member) bool { return m.State == "alive" && !m.Voter }
	for deadline := c.Now() + 30*time.Second; slices.ContainsFunc(c.roles()[0].Node.Cluster().Members, lacksVote); c.sleep(100 * time.Millisecond) {
		if c.Now() > deadline {
			c.t.Fatalf("stuck: a member gets no vote\n%q\n%q", c.log, standing(c.Cluster))
		}
	}
}

// rollOut stops an old node as soon as a new one is ready. It fails the test if the rollout gets stuck.
func (c *strictCluster) rollOut(r rollout) {
	c.note("rollout %+v", r)
	var starting []*sim.Machine
	size := len(c.roles())
	for range r.crashes {
		starting = append(starting, c.victim())
		c.kill(starting[len(starting)-1])
	}
	old := c.roles()
	c.random.Shuffle(len(old), func(i, j int) { old[i], old[j] = old[j], old[i] })
	c.sleep(r.delay)
	if r.stableNames {
		for _, m := range starting {
			c.start(m)
		}
		c.awaitReady(starting...)
		for _, m := range old {
			c.stop(m)
			c.start(m)
			c.awaitReady(m)
		}
		return
	}
	starting = nil
	for ready, deadline := 0, c.Now()+3*time.Minute; ready < size || len(old) > 0; c.sleep(10 * time.Millisecond) {
		ready += len(starting)
		starting = slices.DeleteFunc(starting, isReady)
		ready -= len(starting)
		for len(old) > 0 && (ready+len(old) > size || r.surge == 0 && ready+len(old) == size) {
			c.note("stop %s", old[0].Name)
			c.Stop(old[0]) // does not wait for the node to exit
			old = old[1:]
		}
		for ready+len(starting) < size && ready+len(starting)+len(old) < size+r.surge {
			m := c.AddNamed(fmt.Sprintf("%08x", c.random.Uint32()), "r")
			c.start(m)
			starting = append(starting, m)
		}
		if c.Now() > deadline {
			c.t.Fatalf("stuck: the rollout does not finish\n%q\n%q", c.log, standing(c.Cluster))
		}
	}
}

func isReady(m *sim.Machine) bool {
	ready, _ := m.Node.Ready()
	return ready
}

func (c *strictCluster) awaitReady(machines ...*sim.Machine) {
	deadline := c.Now() + time.Minute
	for _, m := range machines {
		for ; !isReady(m); c.sleep(5 * time.Millisecond) {
			if c.Now() > deadline {
				c.t.Fatalf("stuck: %s does not become ready\n%q\n%q", m.Name, c.log, standing(c.Cluster))
			}
		}
	}
}

// wantVoters checks that the running nodes are the only voters, refill in full, and decide strict
// requests.
func (c *strictCluster) wantVoters() {
	c.recover()
	c.sleep(5 * time.Second)
	running := machineNames(c.roles())
	slices.Sort(running)
	for _, m := range c.roles() {
		if got := votersOf(m); !isReady(m) || speed(m, "quorum") < 1 || !slices.Equal(got, running) {
			c.t.Errorf("stuck: the voters of %s are %v, want %v\n%q", m.Name, got, running, standing(c.Cluster))
		}
	}
}

func votersOf(m *sim.Machine) (names []string) {
	for _, o := range m.Node.Cluster().Members {
		if o.Voter {
			names = append(names, o.Node)
		}
	}
	return names
}

func TestARolloutByReadinessKeepsTheMajority(t *testing.T) {
	for name, story := range map[string]struct {
		nodes int
		rollout
	}{
		"surge after a crash":         {3, rollout{crashes: 1, delay: 4 * time.Second, surge: 1}},
		"one at a time after a crash": {3, rollout{crashes: 1}},
		"stable names after a crash":  {3, rollout{crashes: 1, stableNames: true}},
		"all at once after two":       {5, rollout{crashes: 2, surge: 5}},
		"one node":                    {1, rollout{surge: 1}},
		"two nodes":                   {2, rollout{}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			playStrict(t, 1, story.nodes, rolloutYAML, func(c *strictCluster) {
				c.mustRedeem(c.Machines[0], "ann")
				c.rollOut(story.rollout)
				c.wantVoters()
				c.take(c.roles()[0].Node, "offer", "ann", 1)
			})
		})
	}
}

func TestRandomRolloutsKeepTheMajority(t *testing.T) {
	long(t)
	seeds.Run(t, 2, func(t *testing.T, seed uint64) {
		playStrict(t, seed, []int{3, 5, 3, 2, 1}[seed%5], rolloutYAML, func(c *strictCluster) {
			c.Net.Default(delay(oneOf[time.Duration](c, 1, 10, 40) * time.Millisecond))
			c.loaded = true
			c.rolloutAfterCrash()
			c.wantVoters()
		})
	})
}

// The coordinator's list of voters follows the cluster's a few round trips later. An old node may
// be killed in between.
func TestAReadyNodeIsAStrictVoter(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, _, third *sim.Machine) {
		c.Net.Default(delay(80 * time.Millisecond))
		c.kill(third)
		added := c.Add("r")
		c.start(added)
		c.awaitReady(added)
		c.kill(coordinator)
		c.recover()
	})
}

// With one of two voters dead, nobody can grant a vote, and no coordinator can be elected.
func TestReadinessWaitsForNoVoteThatCannotBeGranted(t *testing.T) {
	playStrict(t, 1, 2, rolloutYAML, func(c *strictCluster) {
		c.kill(c.Machines[1])
		c.sleep(5 * time.Second)
		added := c.Add("r")
		c.start(added)
		c.sleep(10 * time.Second)
		if state, why := added.Node.State(); state != api.Ready {
			c.t.Error(why)
		}
	})
}

// A node that starts without a majority is not ready. When the majority returns, its wait for a
// vote begins.
func TestANodeThatStartsWithoutAMajorityStillWaitsForItsVote(t *testing.T) {
	playStrict(t, 1, 3, rolloutYAML, func(c *strictCluster) {
		c.kill(c.Machines[2])
		away, added := c.Machines[1], c.Add("r")
		c.isolate(away)
		c.start(added)
		c.sleep(20 * time.Second)
		if state, why := added.Node.State(); state != api.NoMajority {
			c.t.Errorf("%s: %s", state, why)
		}
		c.HealAll()
		c.awaitReady(added)
		if !slices.Contains(votersOf(added), added.Name) {
			c.t.Error("the new node is ready without a vote")
		}
	})
}

// One voter cannot write its votes file, so it cannot agree to replace a dead member. The new
// node's vote seems possible but never comes, and its wait for that vote must still end.
func TestTheWaitForAVoteIsBounded(t *testing.T) {
	var dirs []string
	tune := func(c *config.Config) error {
		c.Tick, dirs = 50*time.Millisecond, append(dirs, c.DataDir)
		return nil
	}
	play(t, sim.Config{Limits: []crdt.Definition{limit("api", 100, "10")}, Tune: tune}, func(t *testing.T, c *sim.Cluster) {
		whole(t, c, "a", "b", "c")
		must(t, os.MkdirAll(filepath.Join(dirs[0], "votes", "in-the-way"), 0o700))
		must(t, c.Crash(c.Machines[2]))
		added := c.Add("c")
		must(t, c.Start(added))
		time.Sleep(30 * time.Second)
		if state, why := added.Node.State(); state != api.Joining {
			t.Errorf("%s: %s", state, why)
		}
		time.Sleep(40 * time.Second)
		if !isReady(added) || slices.Contains(votersOf(added), added.Name) {
			t.Error(standing(c), votersOf(added))
		}
	})
}
