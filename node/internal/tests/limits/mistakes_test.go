package limits

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// workingLimits starts on line 3 of its file.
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

var (
	commaInPlan    = workingLimitsWith("50000", "60,000")
	commaInNewPlan = workingLimits + "  team:\n    monthly: 70,000\n"
	barePlans      = workingLimitsWith("  pro:\n    monthly: 50000\n", "")
)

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
	return harness.PartsOf(o.Node).ReloadFrom(path, force)
}

func mustReloadFile(o *harness.Operator, version int, yaml string) (warnings string) {
	o.T.Helper()
	all, err := reloadFile(o, harness.AccountsFile(version, yaml), false)
	if err != nil {
		o.T.Error(err)
	}
	return strings.Join(all, "\n")
}

func expectMistakes(o *harness.Operator, count int) {
	o.T.Helper()
	if !strings.Contains(o.Server().Page(), fmt.Sprintf("\nopenclaw_config_mistakes %d\n", count)) {
		o.T.Errorf("%s: openclaw_config_mistakes is not %d", o.Config.Node, count)
	}
}

func TestAMistakeChangesNoDecisionOrBalance(t *testing.T) {
	tier.Full(t)
	var manyPlans strings.Builder
	for i := range crdt.MaxLimits - 4 {
		fmt.Fprintf(&manyPlans, "  p%d: {}\n", i)
	}
	for name, m := range map[string]struct {
		yaml string
		line int
	}{
		"comma in a capacity":   {commaInPlan, 10},
		"beside a valid edit":   {workingLimitsWith("50000", "60.000", "9000", "8000"), 10},
		"misspelled field":      {workingLimitsWith("50000", "{capcity: 60000}"), 10},
		"rate for a quota":      {workingLimitsWith("50000", "{capacity: 60000, refill_rate: 5}"), 10},
		"empty entry":           {workingLimitsWith("50000", ""), 10},
		"entry without fields":  {workingLimitsWith("50000", "{}"), 10},
		"empty plan":            {workingLimitsWith("monthly: 50000", ""), 9},
		"no plans":              {barePlans, 8},
		"invalid plan name":     {workingLimitsWith("pro:", `"pro\t":`), 9},
		"too many plans":        {workingLimitsWith("plans:\n", "plans:\n"+manyPlans.String()), 1005},
		"space in counts":       {workingLimitsWith("tokens", "input tokens"), 6},
		"empty counts":          {workingLimitsWith("tokens", "null"), 6},
		"counts cost":           {workingLimitsWith("tokens", "cost"), 6},
		"counts a key":          {workingLimitsWith("tokens", "org"), 6},
		"weighted counts":       {workingLimitsWith("tokens", "{input: 1, output: 4}"), 6},
		"empty key":             {workingLimitsWith("llm, key: org", "llm, key: null"), 6},
		"misspelled in_flight":  {workingLimitsWith("true", "tru"), 7},
		"in_flight false":       {workingLimitsWith("true", "false"), 7},
		"counts with in_flight": {workingLimitsWith("true", "true, counts: calls"), 7},
	} {
		t.Run(name, func(t *testing.T) {
			withBilledCluster(t, workingLimits, func(c *billedCluster) {
				first := c.nodes[0]
				for _, force := range []bool{false, true} {
					_, err := reloadFile(first, harness.AccountsFile(2, m.yaml), force)
					if !strings.Contains(fmt.Sprint(err), fmt.Sprintf("edge.yaml:%d:", m.line)) {
						c.t.Errorf("the reload returned %v, want an error in line %d", err, m.line)
					}
				}
				c.expect(1, 50000)

				for _, newDisks := range []bool{false, true} {
					c.rollOut(2, m.yaml, newDisks)
					c.expect(1, 50000)
				}
				c.restartAll(2, m.yaml, func(*harness.Operator) {})
				c.expect(1, 50000)
				expectMistakes(first, 1)

				mustReloadFile(first, 2, workingLimitsWith("50000", "60000"))
				c.expect(2, 60000)
				expectMistakes(first, 0)
			})
		})
	}
}

func TestAMistakeWithoutANewVersionChangesNothing(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		for i := range 6 { // between configs of the same version, their hashes decide
			c.rollOut(1, workingLimitsWith("50000", "60,000", "9000", fmt.Sprint(8000+i)), i%2 == 0)
		}
		c.expect(1, 50000)
		c.rollOut(2, workingLimitsWith("50000", "60000"), false)
		c.expect(2, 60000)
	})
}

func TestAMistakeThatReplacesNothingIsAWarning(t *testing.T) {
	withBilledCluster(t, commaInNewPlan, func(c *billedCluster) {
		first := c.nodes[0]
		c.expect(1, 50000)
		warnings := mustReloadFile(first, 2, strings.Replace(commaInNewPlan, "50000", "52000", 1))
		if !strings.Contains(warnings, "edge.yaml:12:14: plans.team.monthly") || !strings.Contains(first.Log.String(), "70,000") {
			c.t.Errorf("the warning is missing in %q or in the log", warnings)
		}
		expectMistakes(first, 1)
		c.expect(2, 52000)

		stopForFile(first, 3, strings.Replace(commaInNewPlan, "50000", "53000", 1))
		first.Start()
		c.expect(3, 53000)
	})
}

func TestPeersOverruleOutdatedSavedLimits(t *testing.T) {
	withTeam := strings.Replace(commaInNewPlan, "70,000", "70000", 1)
	for name, s := range map[string]struct {
		saved, cluster string
		version        uint64
	}{
		"the value was added":   {workingLimits, withTeam, 2},
		"the value was removed": {withTeam, workingLimits, 3},
	} {
		t.Run(name, func(t *testing.T) {
			withBilledCluster(t, s.saved, func(c *billedCluster) {
				stopForFile(c.nodes[2], 3, commaInNewPlan)
				mustReloadFile(c.nodes[0], 2, s.cluster)
				c.nodes[2].Start()
				c.expect(s.version, 50000)
			})
		})
	}
}

func TestANewNodeThatMeetsItsClusterLateSpreadsNoMistake(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		first := c.nodes[0]
		c.expect(1, 50000)
		stopForFile(first, 2, commaInPlan)
		first.Config.DataDir, first.Config.Join = nodetest.Disk(c.t), nil
		harness.Partition(c.net, true, first.Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		first.Start()
		time.Sleep(time.Minute)
		first.Restart()
		mustReloadFile(first, 3, commaInPlan)
		harness.Partition(c.net, false, first.Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		time.Sleep(time.Minute)
		c.expect(1, 50000)
	})
}

func TestWorkingLimitsAreFoundInSnapshots(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		c.expect(1, 50000)
		c.restartAll(2, commaInPlan, func(o *harness.Operator) {
			if err := os.Remove(o.Config.DataFile("limits")); err != nil {
				c.t.Error(err)
			}
		})
		c.expect(1, 50000)
	})
}

func TestNewNodesWithDifferentMistakenFilesAgree(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		c.restartAll(2, commaInNewPlan, func(o *harness.Operator) {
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

func TestBuiltInLimitsDoNotOverruleAFileWithAMistake(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: per-user, key: null, capacity: 5, window: day}]", func(net *memnet.Network, nodes []*harness.Operator) {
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

func TestLostPlansAndRenamedAllowancesAreRejected(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		for _, yaml := range []string{
			workingLimitsWith("monthly", "allowance", "50000", "60,000"),
			barePlans,
		} {
			c.rollOut(2, yaml, false)
			c.expect(1, 50000)
		}
		if !c.nodes[0].Drift("monthly") {
			c.t.Error("a file that differs in a plan entry has no drift")
		}
	})
}

func TestABareSectionRemovesGroupsAndUnassignedPlans(t *testing.T) {
	bare := barePlans + "groups:\n"
	for name, deploy := range map[string]func(*billedCluster){
		"reload": func(c *billedCluster) {
			warnings := mustReloadFile(c.nodes[0], 2, bare)
			if !strings.Contains(warnings, "plans: empty") || !strings.Contains(warnings, "groups: empty") {
				c.t.Errorf("the warnings are %q", warnings)
			}
		},
		"restart of one node": func(c *billedCluster) {
			stopForFile(c.nodes[0], 2, bare)
			c.nodes[0].Start()
			c.nodes[0].Want("GET /v1/limits", `"version":2,`)
		},
		"new disk": func(c *billedCluster) {
			stopForFile(c.nodes[0], 2, bare)
			c.nodes[0].Config.DataDir = nodetest.Disk(c.t)
			c.nodes[0].Start()
		},
		"restart of all nodes": func(c *billedCluster) { c.restartAll(2, bare, func(*harness.Operator) {}) },
	} {
		t.Run(name, func(t *testing.T) {
			withBilledCluster(t, workingLimits+"groups: {chat: [monthly]}\n", func(c *billedCluster) {
				c.nodes[1].OK("DELETE /-/plans/org=ann")
				time.Sleep(time.Second)
				deploy(c)
				time.Sleep(5 * time.Second)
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

func TestBarePlansKeepAPlanThatWasAssignedDuringAPartition(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		first := c.nodes[0]
		first.OK("DELETE /-/plans/org=ann")
		stopForFile(first, 2, barePlans)
		c.nodes[1].OK(`PUT /-/plans/org=ann {"plan":"pro"}`)
		harness.Partition(c.net, true, first.Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		first.Launch()
		time.Sleep(time.Minute)
		harness.Partition(c.net, false, first.Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		time.Sleep(time.Minute)
		c.expect(1, 50000)
	})
}

func TestANodeWithoutAMajorityRejectsBarePlans(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		first := c.nodes[0]
		first.OK("DELETE /-/plans/org=ann")
		harness.Partition(c.net, true, first.Machine, c.nodes[1].Machine, c.nodes[2].Machine)
		time.Sleep(10 * time.Second)
		c.nodes[1].OK(`PUT /-/plans/org=ann {"plan":"pro"}`)
		_, err := reloadFile(first, harness.AccountsFile(2, barePlans), false)
		if err == nil || !strings.Contains(err.Error(), "cannot tell yet whether customers have the plan pro") {
			t.Errorf("the reload returns %v", err)
		}
	})
}
