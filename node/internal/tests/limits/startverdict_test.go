package limits

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const proIsInUse = "removes the plan pro, which customers still have"

// wantFault checks that the log, the metric and the status show a rejection. If fault is "", the
// metric and the status must show none.
func wantFault(o *harness.Operator, fault string) {
	o.T.Helper()
	status, metric := `"file_error":""`, "1"
	if fault != "" {
		status, metric = `"file_error":"[^"]*`+fault, "0"
	}
	o.Want("GET /v1/stats", status)
	if !strings.Contains(o.Server().Page(), "\nopenclaw_config_last_reload_successful "+metric+"\n") {
		o.T.Errorf("%s: openclaw_config_last_reload_successful is not %s", o.Config.Node, metric)
	}
	if !strings.Contains(o.Log.String(), fault) {
		o.T.Errorf("%s has not logged %q", o.Config.Node, fault)
	}
}

func wantVersion(o *harness.Operator, want uint64) {
	o.T.Helper()
	if _, got := o.Limits(); got != want {
		o.T.Errorf("%s applies version %d, want %d", o.Config.Node, got, want)
	}
}

// startCutOff starts the last node while it reaches no other. It returns that node, and a function
// that ends the partition.
func (c *billedCluster) startCutOff() (last *harness.Operator, heal func()) {
	last = c.nodes[2]
	cut := func(isCut bool) {
		harness.Partition(c.net, isCut, last.Machine, c.nodes[0].Machine, c.nodes[1].Machine)
	}
	cut(true)
	last.Launch()
	time.Sleep(time.Minute)
	return last, func() { cut(false); time.Sleep(time.Minute) }
}

func TestASingleNodeHasItsVerdictWhenItIsReady(t *testing.T) {
	harness.Story(t, 1, withUnusedPlan, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		o.OK(`PUT /-/plans/org=ann {"plan":"pro"}`)

		stopForFile(o, 2, withoutPro)
		o.Start()
		wantVersion(o, 1)
		wantFault(o, proIsInUse)

		stopForFile(o, 2, withoutTeam)
		o.Start()
		wantVersion(o, 2)
		wantFault(o, "")
	})
}

func TestANodeThatWasDownSpreadsNoRevertOfAPlanInUse(t *testing.T) {
	harness.LongStory(t)
	for name, start := range map[string]func(*billedCluster){
		"with its peers": func(c *billedCluster) { c.nodes[2].Start() },
		"on an empty disk": func(c *billedCluster) {
			c.nodes[2].Config.DataDir = nodetest.Disk(c.t)
			c.nodes[2].Start()
		},
		"with all nodes": func(c *billedCluster) {
			for _, o := range c.nodes[:2] {
				stopForFile(o, 3, withoutTeam)
			}
			harness.StartAll(c.nodes[2].Machine, c.nodes[1].Machine, c.nodes[0].Machine)
		},
		"cut off": func(c *billedCluster) {
			last, heal := c.startCutOff()
			wantVersion(last, 3) // as after a reload, because it knows no plan that the file removes
			if warnings := mustReloadFile(last, 3, withoutTeam); !strings.Contains(warnings, "has not sent them") {
				c.t.Errorf("the reload does not say that the limits are withheld: %q", warnings)
			}
			last.Want("GET /v1/cluster", "limits_withheld")
			heal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBilledCluster(t, workingLimits, func(c *billedCluster) {
				c.restartAll(1, workingLimits, setThreeVoters)
				stopForFile(c.nodes[2], 3, withoutTeam)
				mustReloadFile(c.nodes[0], 2, withoutTeam+"  team: {monthly: 70000}\n")
				c.nodes[0].OK(`PUT /-/plans/org=bob {"plan":"team"}`)
				time.Sleep(time.Second)
				start(c)
				c.expect(2, 50000)
				wantFault(c.nodes[2], "removes the plan team, which customers still have")
			})
		})
	}
}

func TestAStartRemovesOnlyAPlanWithoutCustomers(t *testing.T) {
	for name, prepare := range map[string]func(*harness.Operator){
		"voter":      func(*harness.Operator) {},
		"empty disk": func(o *harness.Operator) { o.Config.DataDir = nodetest.Disk(o.T) },
		"non-voter":  func(o *harness.Operator) { o.Config.NoVote, o.Config.Voters = true, 0 },
	} {
		t.Run(name, func(t *testing.T) {
			withBilledCluster(t, withUnusedPlan, func(c *billedCluster) {
				last := c.nodes[2]
				start := func(yaml string) {
					stopForFile(last, 2, yaml)
					setThreeVoters(last)
					prepare(last)
					last.Start()
					wantVersion(last, 1) // readiness does not wait for the verdict
				}
				start(withoutPro)
				c.expect(1, 50000)
				wantFault(last, proIsInUse)
				start(withoutTeam)
				c.expect(2, 50000)
				wantFault(last, "")
			})
		})
	}
}

func TestAStartThatRemovesNoPlanIsNotDelayed(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		c.restartAll(1, workingLimits, setThreeVoters)
		time.Sleep(5 * time.Second)
		stopForFile(c.nodes[2], 2, withUnusedPlan)
		c.nodes[2].Start()
		wantVersion(c.nodes[2], 2)
		time.Sleep(time.Second)
		wantVersion(c.nodes[0], 2)
	})
}

func TestAVerdictWaitsForAMajority(t *testing.T) {
	harness.LongStory(t)
	raised := "gossip: {voters: 3}\n" + strings.Replace(withUnusedPlan, "70000", "80000", 1)
	for name, s := range map[string]struct {
		meanwhile func(majority, cutOff *harness.Operator)
		version   uint64
		fault     string
	}{
		"the plan stays unused": {func(_, _ *harness.Operator) {}, 2, ""},
		"the plan gets a customer": {
			func(o, _ *harness.Operator) { o.OK(`PUT /-/plans/org=bob {"plan":"team"}`) }, 1, "removes the plan team, which customers still have",
		},
		"a peer has newer limits":   {func(o, _ *harness.Operator) { mustReloadFile(o, 3, raised) }, 3, ""},
		"a reload replaces it":      {func(_, o *harness.Operator) { mustReloadFile(o, 3, raised) }, 3, ""},
		"a reload takes it back":    {func(_, o *harness.Operator) { mustReloadFile(o, 1, withoutTeam+"  team: {monthly: 70000}\n") }, 1, ""},
		"a reload is also rejected": {func(_, o *harness.Operator) { wantReloadError(o, 3, withoutPro, "cannot tell") }, 2, "removes the plan pro"},
	} {
		t.Run(name, func(t *testing.T) {
			withBilledCluster(t, withUnusedPlan, func(c *billedCluster) {
				c.restartAll(1, withUnusedPlan, setThreeVoters)
				time.Sleep(5 * time.Second)
				stopForFile(c.nodes[2], 2, withoutTeam)
				last, heal := c.startCutOff()
				wantVersion(last, 1)
				wantFault(last, "removes the plan team, and this node cannot tell")
				s.meanwhile(c.nodes[0], last)
				heal()
				c.expect(s.version, 50000)
				wantFault(last, s.fault)
			})
		})
	}
}

// The two nodes sync from each other, so a complete sync proves nothing.
func TestAMinorityThatWasDownSpreadsNoRevertOfAPlanInUse(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	harness.Story(t, 5, workingLimits, func(net *memnet.Network, nodes []*harness.Operator) {
		c := &billedCluster{nodes: nodes}
		c.restartAll(1, workingLimits, func(o *harness.Operator) { o.Config.Voters = 5 })
		time.Sleep(5 * time.Second)
		first, minority := nodes[0], nodes[3:]
		cut := func(isCut bool) {
			for _, o := range minority {
				harness.Partition(net, isCut, o.Machine, first.Machine, nodes[1].Machine, nodes[2].Machine)
			}
		}
		for _, o := range minority {
			stopForFile(o, 3, workingLimits)
		}
		first.Reload(2, withUnusedPlan)
		first.OK(`PUT /-/plans/org=bob {"plan":"team"}`)
		cut(true)
		for _, o := range minority {
			o.Launch()
		}
		time.Sleep(time.Minute)
		cut(false)
		time.Sleep(time.Minute)
		for _, o := range nodes {
			wantVersion(o, 2)
		}
	})
}

// A node with an empty disk and one that was down are a majority, but neither knows the subscriber.
// Strict limits wait for the third node.
func TestAMajorityThatLacksDataRemovesNoPlan(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	strict := func(yaml string) string {
		return strings.Replace(yaml, "counts: tokens", "counts: tokens, strict: true", 1)
	}
	harness.Story(t, 3, strict(withUnusedPlan), func(_ *memnet.Network, nodes []*harness.Operator) {
		emptied, informed, stale := nodes[0], nodes[1], nodes[2]
		for _, o := range nodes {
			o.Node.Membership().SetVoters(3)
			o.Config.Voters = 3
		}
		time.Sleep(10 * time.Second)
		stopForFile(stale, 2, strict(withoutTeam))
		emptied.OK(`PUT /-/plans/org=ann?confirm=majority {"plan":"team"}`)
		harness.Kill(emptied.Machine, informed.Machine)
		emptied.Config = fixture.WithFile(emptied.T, emptied.Config, harness.AccountsFile(2, strict(withoutTeam)))
		emptied.Config.DataDir, emptied.Config.Join = emptied.T.TempDir(), []string{stale.Addr}
		harness.StartAll(emptied.Machine, stale.Machine)
		time.Sleep(time.Minute)
		informed.Start()
		time.Sleep(time.Minute)
		for _, o := range nodes {
			wantVersion(o, 1)
		}
		wantFault(stale, "removes the plan team")
	})
}

// Two of five voters are left, and the second gets the limits only from the first.
func TestNewLimitsReachTheSurvivorsOfALostMajority(t *testing.T) {
	seeds.SkipSlow(t)
	for name, change := range map[string]func(first, second *harness.Operator){
		"by a restart": func(first, _ *harness.Operator) {
			stopForFile(first, 3, withUnusedPlan)
			first.Launch()
		},
		"by a reload after both have restarted": func(first, second *harness.Operator) {
			stopForFile(first, 2, workingLimits)
			stopForFile(second, 2, workingLimits)
			first.Launch()
			second.Launch()
			time.Sleep(30 * time.Second)
			mustReloadFile(first, 3, withUnusedPlan)
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Story(t, 5, workingLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
				for _, o := range nodes {
					o.Node.Membership().SetVoters(5)
					o.Config.Voters = 5
				}
				time.Sleep(5 * time.Second)
				harness.Kill(nodes[2].Machine, nodes[3].Machine, nodes[4].Machine)
				time.Sleep(5 * time.Second)
				change(nodes[0], nodes[1])
				time.Sleep(15 * time.Second)
				for _, o := range nodes[:2] {
					wantVersion(o, 3)
					if strings.Contains(o.Send("GET /v1/cluster"), "limits_withheld") {
						t.Errorf("%s reports withheld limits", o.Config.Node)
					}
				}
				harness.StartAll(nodes[2].Machine, nodes[3].Machine, nodes[4].Machine)
				time.Sleep(5 * time.Second)
				wantVersion(nodes[4], 3)
			})
		})
	}
}
