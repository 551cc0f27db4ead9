package sim_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/sim"
)

// Two evicted nodes return to one of the three remaining voters. With their old votes, these three
// would be a second majority.
func TestEvictedNodesReturnWithoutVotes(t *testing.T) {
	for _, restarts := range []int{0, 1, 4} {
		play(t, forgetful(), func(t *testing.T, c *sim.Cluster) {
			whole(t, c, "a", "a", "b", "b", "b")
			all := c.Machines
			c.Cut(all[:2], all[2:])
			for i := range restarts {
				must(t, c.Crash(all[i%2]))
				must(t, c.Start(all[i%2]))
				c.Run(5*time.Second, nil)
			}
			c.Run(20*time.Second, nil)
			c.Cut(all[2:3], all[3:])
			clock, err := os.ReadFile(filepath.Join(all[0].Dir(), "clock"))
			must(t, err)
			c.Heal(all[:2], all[2:3])
			c.Run(12*time.Second, nil)
			if restarts == 1 { // a power failure brings back the clock file from before the return
				must(t, c.Crash(all[0]))
				must(t, os.WriteFile(filepath.Join(all[0].Dir(), "clock"), clock, 0o600))
				must(t, c.Start(all[0]))
				c.Run(12*time.Second, nil)
			}
			for _, m := range all[:3] {
				if voters := votersOf(m); !slices.Equal(voters, machineNames(all[2:])) || speed(m, "quorum") > 0 || m.Node.Cluster().ExpectedMembers != 5 {
					t.Errorf("%d restarts: %s has the voters %v: %v", restarts, m.Name, voters, standing(c))
				}
			}
			c.HealAll()
			c.Run(20*time.Second, nil)
			ready(t, c)
			if voters := votersOf(all[0]); len(voters) != 5 {
				t.Errorf("%d restarts: in the end, the voters are %v", restarts, voters)
			}
		})
	}
}

func TestASurplusMemberReturnsWithItsUsage(t *testing.T) {
	long(t)
	playFleet(t, 3, func(f *fleet) {
		away, stays := f.Machines[0], f.Machines[1]
		for range 17 {
			f.Add("r")
		}
		f.isolate(away)
		f.mustTake(away, "quota", "ann", 100, true)
		for i, m := range f.Machines[3:] {
			if i > 0 {
				f.kill(f.Machines[2+i])
			}
			f.startWith(m, stays)
			f.awaitReady(m)
		}
		f.sleep(2 * time.Second)
		if _, listed := memberOf(stays, away); listed {
			t.Fatal("the oldest replaced member is still listed")
		}
		f.recover()
		f.sleep(5 * time.Second)
		f.mustTake(stays, "quota", "ann", 1, false)
	})
}
