package sim_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// memberOf returns what the node of m knows about another member.
func memberOf(m, other *sim.Machine) (api.Member, bool) {
	members := m.Node.Cluster().Members
	i := slices.IndexFunc(members, func(o api.Member) bool { return o.Node == other.Name })
	if i < 0 {
		return api.Member{}, false
	}
	return members[i], true
}

// One of three nodes crashes every 25 s, and is replaced under a random name.
func TestCrashesWithReplacementsNeverStopTheRefill(t *testing.T) {
	long(t)
	crashes := 4
	if seeds.Long() {
		crashes = 50
	}
	strict, brief := limit("strict", 100, "10"), limit("brief", 10, "10")
	strict.Strict, brief.TTL = true, 5*time.Second
	play(t, sim.Config{Limits: []crdt.Definition{brief, strict}}, func(t *testing.T, c *sim.Cluster) {
		whole(t, c, "a", "b", "c")
		random := rand.New(rand.NewPCG(1, 2))
		for i := range crashes {
			up := c.Up()
			dead := up[random.IntN(len(up))]
			must(t, c.Crash(dead))
			survivors, added := c.Up(), c.AddNamed(fmt.Sprintf("%08x", random.Uint32()), dead.Region)
			_, err := survivors[0].Node.Take("brief", fmt.Sprint(i), 1)
			must(t, err)
			for step, startAt := 0, random.IntN(400); step < 1250; step++ {
				if step == startAt {
					must(t, c.Start(added))
				}
				time.Sleep(20 * time.Millisecond)
				wantRefilling(t, fmt.Sprintf("crash %d, step %d", i, step), survivors)
			}
			wantRecovered(t, i, append(survivors, added))
		}
		time.Sleep(30 * time.Second)
		for _, m := range c.Up() {
			for _, l := range m.Node.Stats().Limits {
				if l.Name == "brief" && l.Live > 0 {
					t.Errorf("%s still holds %d idle buckets", m.Name, l.Live)
				}
			}
		}
	})
}

// wantRefilling checks that the machines are ready, and refill at no less than half speed under
// every policy.
func wantRefilling(t *testing.T, when string, machines []*sim.Machine) {
	t.Helper()
	for _, m := range machines {
		if ok, why := m.Node.Ready(); !ok || min(speed(m, "quorum"), speed(m, "share"), speed(m, "open")) < 0.5 {
			t.Fatalf("%s, %s: %s %v", when, m.Name, why, m.Node.Cluster().Policies)
		}
	}
}

// wantRecovered checks that the machines are ready, refill at full speed, list the replaced
// members, and allow a strict take. crash is the index of the latest crash.
func wantRecovered(t *testing.T, crash int, machines []*sim.Machine) {
	t.Helper()
	for _, m := range machines {
		if ok, why := m.Node.Ready(); !ok || min(speed(m, "quorum"), speed(m, "share"), speed(m, "open")) < 1 {
			t.Fatalf("after crash %d, %s: %s %+v", crash, m.Name, why, m.Node.Cluster())
		}
		if n := m.Node.Cluster().ExpectedMembers; n != 3+min(crash+1, 16) {
			t.Fatalf("after crash %d, %s lists %d members", crash, m.Name, n)
		}
		if d, err := m.Node.Decide(node.Request{Limit: "strict", Key: "k"}); err != nil || !d.Allowed {
			t.Fatalf("after crash %d, %s denies a strict limit: %+v, %v", crash, m.Name, d, err)
		}
	}
}

// A node is cut off and replaced, and the others restart. It stays listed, and returns with what it
// took.
func TestAReplacedMemberReturnsWithItsCounts(t *testing.T) {
	play(t, sim.Config{Limits: []crdt.Definition{limit("api", 100, "1/h")}}, func(t *testing.T, c *sim.Cluster) {
		whole(t, c, "a", "b", "c")
		away, added := c.Machines[0], c.Add("b")
		rest := c.Machines[1:]
		c.Cut(c.Machines[:1], rest)
		must(t, c.Start(added))
		_, err := away.Node.Take("api", "k", 100)
		must(t, err)
		c.Run(20*time.Second, nil)
		for _, m := range rest {
			must(t, c.Crash(m))
		}
		for _, m := range rest[1:] { // a majority only if the new member's vote was saved
			must(t, c.Start(m))
		}
		c.Run(10*time.Second, nil)
		if ok, why := added.Node.Ready(); !ok {
			t.Fatal(why)
		}
		must(t, c.Start(rest[0]))
		c.Run(5*time.Second, nil)
		if m, listed := memberOf(added, away); !listed || m.Voter || m.State != "unreachable" || added.Node.Stats().UnreachableMembers != 1 {
			t.Errorf("the replaced member shows as %+v", m)
		}
		c.HealAll()
		c.Run(20*time.Second, nil)
		ready(t, c)
		for _, m := range c.Machines {
			if back, _ := memberOf(m, away); !back.Voter {
				t.Errorf("%s gives the returned member no vote", m.Name)
			}
			if d, err := m.Node.Take("api", "k", 1); err != nil || d.Allowed {
				t.Errorf("%s does not count its takes: %v", m.Name, err)
			}
		}
	})
}

// The simulated nodes have no HTTP port, like embedded ones.
func TestMembersAreListedAndRemovedFromGo(t *testing.T) {
	play(t, sim.Config{Limits: []crdt.Definition{limit("api", 100, "10")}}, func(t *testing.T, c *sim.Cluster) {
		whole(t, c, "a", "b", "c")
		first, dead := c.Machines[0], c.Machines[2]
		if first.Node.Forget(dead.Name, false) == nil {
			t.Error("a reachable member was removed")
		}
		must(t, c.Crash(dead))
		c.Run(30*time.Second, nil)
		if m, _ := memberOf(first, dead); !m.Voter || m.State != "unreachable" {
			t.Errorf("without a replacement, the dead member shows as %+v", m)
		}
		must(t, first.Node.Forget(dead.Name, false))
		c.Run(2*time.Second, nil)
		ready(t, c)
	})
}

// Two nodes start at about the same time, and search for each other before one founds the cluster.
// That time must not be refilled later.
func TestFoundingTogetherGivesNoExtraRefill(t *testing.T) {
	for i := range 6 {
		tune := func(cfg *config.Config) error {
			cfg.Join = []string{"10.0.0.1:7946", "10.0.0.2:7946"}
			return nil
		}
		play(t, sim.Config{Seed: uint64(i), Limits: []crdt.Definition{limit("api", 100, "10")}, Tune: tune}, func(t *testing.T, c *sim.Cluster) {
			both := []*sim.Machine{c.Add("a"), c.Add("a")}
			must(t, c.Start(both[i%2]))
			time.Sleep(time.Duration(i/2) * 30 * time.Millisecond)
			must(t, c.Start(both[1-i%2]))
			ahead := func(m *sim.Machine) time.Duration {
				return time.Duration(m.Node.Cluster().Policies["quorum"].ClockMS*1e6) - c.Now()
			}
			atReady := make(map[*sim.Machine]time.Duration)
			for c.Now() < 5*time.Second {
				time.Sleep(5 * time.Millisecond)
				for _, m := range both {
					if _, known := atReady[m]; !known && m.Fit() {
						atReady[m] = ahead(m)
					}
				}
			}
			ready(t, c)
			for _, m := range both {
				if extra := ahead(m) - atReady[m]; extra > 100*time.Millisecond {
					t.Errorf("start %d: %s refilled %v more than the time since it was ready", i, m.Name, extra)
				}
			}
		})
	}
}
