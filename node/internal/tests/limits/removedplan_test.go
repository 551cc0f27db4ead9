package limits

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
)

// These files lack the plan pro or the plan team of withUnusedPlan.
var (
	withUnusedPlan = workingLimits + "  team: {monthly: 70000}\n"
	withoutTeam    = "gossip: {voters: 3}\n" + workingLimits
	withoutPro     = strings.Replace(withoutTeam, "pro:", "team:", 1)
)

func setThreeVoters(o *harness.Operator) { o.Config.Voters = 3 }

func wantReloadError(o *harness.Operator, version int, yaml, want string) {
	o.T.Helper()
	_, err := reloadFile(o, harness.AccountsFile(version, yaml), false)
	if !strings.Contains(fmt.Sprint(err), want) {
		o.T.Errorf("the reload returned %v, want %q", err, want)
	}
}

func TestAReloadRemovesOnlyAPlanWithoutCustomers(t *testing.T) {
	withBilledCluster(t, withUnusedPlan, func(c *billedCluster) {
		first := c.nodes[0]
		wantReloadError(first, 2, withoutPro, "removes the plan pro, which customers still have")
		wantReloadError(first, 1, withoutPro, "set version: 2") // an outdated file is only that

		harness.Partition(c.net, true, first.Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		time.Sleep(10 * time.Second)
		wantReloadError(first, 2, withoutTeam, "removes the plan team, and this node cannot tell")
		harness.Partition(c.net, false, first.Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		time.Sleep(time.Minute)
		c.expect(1, 50000)

		mustReloadFile(first, 2, withoutTeam)
		c.expect(2, 50000)
	})
}

func TestARestartOfAllNodesRemovesOnlyAPlanWithoutCustomers(t *testing.T) {
	withBilledCluster(t, withUnusedPlan, func(c *billedCluster) {
		c.restartAll(2, withoutPro, setThreeVoters)
		c.expect(1, 50000)
		for _, o := range c.nodes {
			wantFault(o, proIsInUse)
		}
		c.restartAll(2, withoutTeam, setThreeVoters)
		c.expect(2, 50000)
		for _, o := range c.nodes {
			wantFault(o, "")
		}

		raised := strings.Replace(withoutTeam, "50000", "60000", 1)
		c.restartAll(3, raised, setThreeVoters)
		c.expect(3, 60000)
	})
}

func TestANodeKeepsThePlansOfItsPeersOnANewDisk(t *testing.T) {
	withBilledCluster(t, withUnusedPlan, func(c *billedCluster) {
		last := c.nodes[2]
		startEmpty := func(yaml string) {
			stopForFile(last, 2, yaml)
			setThreeVoters(last)
			last.Config.DataDir = nodetest.Disk(t)
			last.Start()
		}
		startEmpty(withoutPro)
		c.expect(1, 50000)
		startEmpty(strings.Replace(withUnusedPlan, "50000", "60000", 1))
		c.expect(2, 60000)
	})
}
