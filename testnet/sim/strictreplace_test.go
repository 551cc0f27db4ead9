package sim_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/sim"
)

// addApartFrom starts a new node that does not reach some others.
func (c *strictCluster) addApartFrom(others ...*sim.Machine) *sim.Machine {
	m := c.Add("r")
	c.Cut([]*sim.Machine{m}, others)
	c.start(m)
	return m
}

// wantAdvice checks that a node names the missing node, and the command that ends its wait for
// strict limits.
func (c *strictCluster) wantAdvice(m, missing *sim.Machine, command string) {
	c.t.Helper()
	got := m.Node.Cluster().StrictUnavailable
	if !strings.Contains(got, missing.Name) || !strings.HasSuffix(got, "openclaw-edge "+command) {
		c.t.Errorf("%s says %q; want the node %s and the command %q", m.Name, got, missing.Name, command)
	}
}

// replaceOnlyHolder lets the first two machines allow a take while the third is cut off. Then the
// second loses its disk, so only the first has the take. The first is cut off, and a new node gets
// its vote. The cluster must wait for it instead of allowing the token again.
func (c *strictCluster) replaceOnlyHolder(holder, wiped, lagging *sim.Machine) {
	c.isolate(lagging)
	c.sleep(2 * time.Second)
	c.mustRedeem(holder, "ann")
	c.isolate(holder)
	c.kill(wiped)
	c.wipe(wiped)
	c.connect(wiped, lagging)
	c.start(wiped)
	c.sleep(8 * time.Second)
	c.addApartFrom(holder)
	c.keepTrying(lagging, "ann", 30*time.Second)
	if slices.ContainsFunc(lagging.Node.Cluster().Members, func(m api.Member) bool { return m.Node == holder.Name && m.Voter }) {
		c.t.Errorf("%s was not replaced", holder.Name)
	}
	c.wantAdvice(lagging, holder, "forget NAME")
}

func TestAReplacedVoterWithTheOnlyCopyIsAwaited(t *testing.T) {
	for first := range 3 { // the leader takes each of the three roles in turn
		playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
			all := c.roles()
			lagging := all[(first+2)%3]
			c.replaceOnlyHolder(all[first], all[(first+1)%3], lagging)
			c.recover()
			c.keepTrying(lagging, "ann", time.Millisecond)
		})
	}
}

func TestForgetEndsTheWaitForAReplacedVoter(t *testing.T) {
	threeRoles(t, func(c *strictCluster, holder, wiped, lagging *sim.Machine) {
		c.replaceOnlyHolder(holder, wiped, lagging)
		c.kill(holder)
		must(t, lagging.Node.Forget(holder.Name, false))
		c.recover()
	})
}

func TestAVoterWhoseDataWasPassedOnIsNotAwaited(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, _ *sim.Machine) {
		c.mustRedeem(coordinator, "ann")
		c.kill(coordinator)
		c.awaitReady(c.addApartFrom())
		c.sleep(3 * time.Second)
		all := c.endAll(c.kill, true)
		c.wipe(successor)
		for _, m := range all {
			c.start(m)
		}
		c.recover()
		c.keepTrying(successor, "ann", time.Millisecond)
	})
}

func TestAVoterThatWasReplacedWithoutStrictLimitsIsNotAwaited(t *testing.T) {
	threeRoles(t, func(c *strictCluster, coordinator, successor, third *sim.Machine) {
		c.mustRedeem(coordinator, "ann")
		strict, ordinary := c.Limits(), c.Limits()
		for i := range ordinary {
			ordinary[i].Strict = false
		}
		must(t, c.Reload(coordinator, ordinary))
		c.sleep(3 * time.Second)
		c.kill(coordinator)
		c.awaitReady(c.addApartFrom())
		c.kill(successor)
		c.start(successor)
		c.awaitReady(successor)
		c.sleep(3 * time.Second)
		must(t, c.Reload(third, strict))
		c.sleep(time.Second)
		c.recover()
		c.keepTrying(third, "ann", time.Millisecond)
	})
}
