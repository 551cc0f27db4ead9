package limits

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const workingLimits = `limits:
  - {name: monthly, key: org, capacity: 0, window: month, then: credits}
  - {name: credits, key: org, capacity: 0, window: lifetime}
  - {name: llm, key: org, capacity: 9000, window: day, counts: tokens}
  - {name: gpu, key: org, capacity: 500, in_flight: true}
plans:
  pro:
    monthly: 50000
`

func workingLimitsWith(oldNew ...string) string {
	return strings.NewReplacer(oldNew...).Replace(workingLimits)
}

var withoutPlans = workingLimitsWith("plans:\n  pro:\n    monthly: 50000\n", "")

// billedCluster is three nodes with a customer who has a plan and prepaid credits.
type billedCluster struct {
	t      *testing.T
	net    *memnet.Network
	nodes  []*harness.Operator
	rounds float64 // how often serve has been called
}

func withBilledCluster(t *testing.T, yaml string, play func(*billedCluster)) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
		nodes[0].Config.Join = []string{nodes[1].Addr}
		nodes[0].OK(`PUT /-/plans/org=ann {"plan":"pro"}`, "POST /v1/topup/credits/ann?tokens=1000")
		time.Sleep(time.Second)
		play(&billedCluster{t: nodes[0].T, net: net, nodes: nodes})
	})
}

func (c *billedCluster) serve(o *harness.Operator) {
	c.t.Helper()
	c.rounds++
	o.Want("POST /v1/take/monthly/ann?cost=300", `^200 .*"spent":{"monthly":300}`)
	o.OK("POST /v1/take/llm?org=ann&tokens=7", "POST /v1/reserve/gpu/ann")
}

// expect checks the version, the decisions and the balances of every node.
func (c *billedCluster) expect(version uint64, allowance float64) {
	c.t.Helper()
	time.Sleep(15 * time.Second)
	for _, o := range c.nodes {
		c.serve(o)
	}
	time.Sleep(time.Second)
	for _, o := range c.nodes {
		if _, got := o.Limits(); got != version {
			c.t.Errorf("%s applies version %d, want %d", o.Config.Node, got, version)
		}
		o.ExpectLevel(o.Config.Node, "monthly", "ann", allowance-300*c.rounds, 0)
		o.ExpectLevel(o.Config.Node, "credits", "ann", 1000, 0)
		o.ExpectLevel(o.Config.Node, "llm", "ann", 9000-7*c.rounds, 0)
	}
}

// rollOut restarts one node after the other with a file. Each serves requests as soon as it is ready.
func (c *billedCluster) rollOut(version int, yaml string, newDisks bool) {
	c.t.Helper()
	for _, o := range c.nodes {
		stopForFile(o, version, yaml)
		if newDisks {
			o.Config.DataDir = nodetest.Disk(c.t)
		}
		o.Start()
		c.serve(o)
		time.Sleep(2 * time.Second)
	}
}

// restartAll stops all nodes, calls meanwhile for each, and starts them with a file.
func (c *billedCluster) restartAll(version int, yaml string, meanwhile func(*harness.Operator)) {
	var all []*harness.Machine
	for _, o := range c.nodes {
		stopForFile(o, version, yaml)
		meanwhile(o)
		all = append(all, o.Machine)
	}
	harness.StartAll(all...)
}

func stopForFile(o *harness.Operator, version int, yaml string) {
	o.Stop()
	o.Config = fixture.WithFile(o.T, o.Config, harness.AccountsFile(version, yaml))
}

func reloadFile(o *harness.Operator, text string, force bool) (warnings []string, err error) {
	path := filepath.Join(o.T.TempDir(), "edge.yaml")
	fixture.WriteFile(o.T, path, text)
	return o.Node.ReloadFrom(path, force)
}

func mustReloadFile(o *harness.Operator, version int, yaml string) (warnings string) {
	o.T.Helper()
	all, err := reloadFile(o, harness.AccountsFile(version, yaml), false)
	if err != nil {
		o.T.Error(err)
	}
	return strings.Join(all, "\n")
}

func TestARolloutWithoutANewVersionChangesNothing(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		c.restartAll(1, workingLimits, setThreeVoters)
		for i := range 6 { // between configs of the same version, their hashes decide
			c.rollOut(1, workingLimitsWith("50000", "60000", "9000", fmt.Sprint(8000+i)), i%2 == 0)
		}
		c.expect(1, 50000)
		c.rollOut(2, workingLimitsWith("50000", "60000"), false)
		c.expect(2, 60000)
	})
}

func TestAPlanThatWasRemovedEarlierDoesNotHoldUpAStart(t *testing.T) {
	withBilledCluster(t, withUnusedPlan, func(c *billedCluster) {
		c.nodes[0].OK(`PUT /-/plans/org=bob {"plan":"team"}`)
		stopForFile(c.nodes[2], 3, workingLimits)
		c.nodes[0].Reload(2, workingLimits) // this does not guard plans, like an earlier release
		time.Sleep(time.Second)
		c.nodes[2].Start()
		c.expect(3, 50000)
		c.restartAll(4, workingLimits, func(*harness.Operator) {})
		c.expect(4, 50000)
		wantFault(c.nodes[2], "")
	})
}

func TestANewNodeThatMeetsItsClusterLateRemovesNoPlan(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		first := c.nodes[0]
		c.expect(1, 50000)
		stopForFile(first, 2, withoutPlans)
		setThreeVoters(first)
		first.Config.DataDir = nodetest.Disk(c.t)
		harness.Partition(c.net, true, first.Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		first.Launch()
		time.Sleep(time.Minute)
		harness.Partition(c.net, false, first.Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		time.Sleep(time.Minute)
		c.expect(1, 50000)
	})
}

func TestWorkingLimitsAreFoundInSnapshots(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		c.expect(1, 50000)
		c.restartAll(2, withoutPlans, func(o *harness.Operator) {
			if err := os.Remove(o.Config.DataFile("limits")); err != nil {
				c.t.Error(err)
			}
		})
		c.expect(1, 50000)
	})
}

func TestNewNodesWithDifferentFilesAgree(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		c.restartAll(2, withUnusedPlan, func(o *harness.Operator) {
			o.Config.DataDir = nodetest.Disk(c.t)
			if o == c.nodes[1] {
				o.Config.LimitsVersion = 3
			}
		})
		time.Sleep(15 * time.Second)
		for _, o := range c.nodes {
			o.Want("GET /v1/limits", `"version":3,`)
		}
	})
}

func TestBuiltInLimitsDoNotOverruleAFile(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: per-user, capacity: 5, window: day}]", func(net *memnet.Network, nodes []*harness.Operator) {
		first := nodes[0]
		second := harness.NewMachine(first.T, net, 1, nodetest.Disk(first.T))
		second.Config.Limits, second.Config.LimitsVersion = config.Default().Limits, 0
		second.Config.Join = []string{first.Addr}
		second.Start()
		defer second.Stop()
		time.Sleep(5 * time.Second)
		second.ExpectLevel("after joining", "per-user", "ann", 5, 0)
	})
}

func TestARolloutThatLosesAPlanIsRejected(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		for _, newDisks := range []bool{false, true} {
			c.rollOut(2, withoutPlans, newDisks)
			c.expect(1, 50000)
		}
		if !c.nodes[0].Drift("monthly") {
			c.t.Error("a file that differs in a plan entry has no drift")
		}
	})
}

func TestAFileRemovesGroupsAndUnassignedPlans(t *testing.T) {
	for name, deploy := range map[string]func(*billedCluster){
		"reload": func(c *billedCluster) { mustReloadFile(c.nodes[0], 2, withoutPlans) },
		"restart of one node": func(c *billedCluster) {
			stopForFile(c.nodes[0], 2, withoutPlans)
			c.nodes[0].Start()
		},
		"new disk": func(c *billedCluster) {
			stopForFile(c.nodes[0], 2, withoutPlans)
			c.nodes[0].Config.DataDir = nodetest.Disk(c.t)
			c.nodes[0].Start()
		},
		"restart of all nodes": func(c *billedCluster) { c.restartAll(2, withoutPlans, func(*harness.Operator) {}) },
	} {
		t.Run(name, func(t *testing.T) {
			withBilledCluster(t, workingLimits+"groups: {chat: [monthly]}\n", func(c *billedCluster) {
				c.nodes[1].OK("DELETE /-/plans/org=ann")
				time.Sleep(time.Second)
				deploy(c)
				time.Sleep(15 * time.Second)
				for _, o := range c.nodes {
					o.Want("GET /v1/limits", `"version":2,`)
					if strings.Contains(o.Log.String(), "are rejected") {
						c.t.Errorf("%s has logged a rejection", o.Config.Node)
					}
				}
			})
		})
	}
}

func TestAStartKeepsAPlanThatWasAssignedDuringAPartition(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		first := c.nodes[0]
		first.OK("DELETE /-/plans/org=ann")
		stopForFile(first, 2, withoutPlans)
		c.nodes[1].OK(`PUT /-/plans/org=ann {"plan":"pro"}`)
		harness.Partition(c.net, true, first.Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		first.Launch()
		time.Sleep(time.Minute)
		harness.Partition(c.net, false, first.Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		time.Sleep(time.Minute)
		c.expect(1, 50000)
	})
}
