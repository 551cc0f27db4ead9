package limits

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
)

const paidLimits = `limits:
  - {name: monthly, key: org, capacity: 1000, window: month}
  - {name: credits, key: org, capacity: 0, window: lifetime}
  - {name: hourly, key: org, capacity: 1000, window: hour}
  - {name: unused, key: org, capacity: 1000, window: year}
  - {name: burst, key: org, capacity: 1000, refill_rate: 1/d}
  - {name: logins, key: user, capacity: 1000, refill_rate: 1/d}
`

// paidWith returns paidLimits with replacements, and with a list discard, which may be empty.
func paidWith(discard string, oldnew ...string) string {
	return "discard: [" + discard + "]\n" + strings.NewReplacer(oldnew...).Replace(paidLimits)
}

func inZone(discard, zone string) string {
	return paidWith(discard, "window: month", "window: month, time_zone: "+zone)
}

// paidStory runs a test on a cluster in which one customer has usage, credits and a block.
func paidStory(t *testing.T, count int, play func(*memnet.Network, []*harness.Operator)) {
	harness.Story(t, count, paidWith(""), func(net *memnet.Network, nodes []*harness.Operator) {
		for _, o := range nodes {
			if count > 1 {
				o.Node.Membership().SetVoters(count)
				o.Config.Voters, o.Config.Join = count, []string{nodes[0].Addr, nodes[1].Addr}
			}
		}
		nodes[0].OK("POST /v1/take/monthly/acme?cost=900", "POST /v1/take/hourly/acme", "POST /v1/take/burst/acme", `PUT /-/plans/user=eve {"blocked":"fraud"}`)
		nodes[0].Want("POST /v1/topup/credits/acme?tokens=500", "^200", "invoice-1")
		time.Sleep(5 * time.Second)
		play(net, nodes)
	})
}

func wantPaidData(nodes ...*harness.Operator) {
	for _, o := range nodes {
		o.T.Helper()
		o.ExpectLevel(o.Config.Node, "monthly", "acme", 100, 0)
		o.ExpectLevel(o.Config.Node, "credits", "acme", 500, 0)
	}
}

func TestOnlyEditsThatDestroyDataNeedDiscard(t *testing.T) {
	for _, c := range []struct{ old, next, limit, fault string }{
		{"window: month", "window: month, time_zone: Asia/Tokyo", "monthly", "1 key loses usage"},
		{"window: month", "window: day", "monthly", "1 key loses usage"},
		{"window: month", "refill_rate: 1/d", "monthly", "1 key loses usage"},
		{"window: month", "window: month, counts: tokens", "monthly", "1 key loses usage"},
		{"monthly, key: org", "monthly, key: user", "monthly", "1 key loses usage"},
		{"name: credits", "name: prepaid", "credits", "1 key loses credits"},
		{"logins, key: user", "logins, key: org", "logins", "1 key loses blocks"},
		{"window: month", "window: year", "", ""}, // on the first of January, both windows start together
		{"window: month", "window: month, time_zone: Europe/London", "", ""},
		{"window: month", "window: month, on_partition: open", "", ""},
		{"name: hourly", "name: other", "", ""},
		{"name: unused", "name: other", "", ""},
		{"name: burst", "name: other", "", ""},
		{"name: logins", "name: other", "", ""},
	} {
		t.Run(c.old+" to "+c.next, func(t *testing.T) {
			paidStory(t, 1, func(_ *memnet.Network, nodes []*harness.Operator) {
				o := nodes[0]
				if c.fault == "" {
					mustReloadFile(o, 2, paidWith("", c.old, c.next))
					wantPaidData(o)
					return
				}
				edited := paidWith("unused", c.old, c.next)
				wantReloadError(o, 2, edited, c.fault)
				file := fixture.WithFile(t, o.Config, harness.AccountsFile(2, edited))
				if err := o.Force(file.Limits, 2); !strings.Contains(fmt.Sprint(err), "`discard: ["+c.limit+"]`") {
					t.Errorf("Force returned %v", err)
				}
				for _, version := range []int{1, 2} {
					stopForFile(o, version, edited)
					o.Start()
					wantFault(o, c.fault)
					wantPaidData(o)
				}
				mustReloadFile(o, 2, paidWith(c.limit, c.old, c.next))
				wantVersion(o, 2)
				wantFault(o, "")
			})
		})
	}
}

func TestANodeWithoutAFileKeepsItsStoredLimits(t *testing.T) {
	paidStory(t, 1, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		o.Stop()
		o.Config.Limits, o.Config.LimitsVersion = config.Default().Limits, 0
		o.Start()
		wantFault(o, "the built-in config")
		wantPaidData(o)
	})
}

func TestAStartAppliesOnlyAnEditThatDestroysNothing(t *testing.T) {
	for name, start := range map[string]func(*memnet.Network, []*harness.Operator, string){
		"one node": func(_ *memnet.Network, nodes []*harness.Operator, yaml string) {
			stopForFile(nodes[2], 2, yaml)
			nodes[2].Start()
		},
		"an empty disk": func(_ *memnet.Network, nodes []*harness.Operator, yaml string) {
			stopForFile(nodes[2], 2, yaml)
			nodes[2].Config.DataDir = nodetest.Disk(nodes[2].T)
			nodes[2].Start()
		},
		"an empty disk, twice while cut off": func(net *memnet.Network, nodes []*harness.Operator, yaml string) {
			last := nodes[2]
			stopForFile(last, 2, yaml)
			last.Config.DataDir = nodetest.Disk(last.T)
			harness.Partition(net, true, last.Machine, nodes[0].Machine, nodes[1].Machine)
			last.Launch()
			time.Sleep(time.Minute)
			last.Stop()
			last.Launch()
			time.Sleep(time.Minute)
			harness.Partition(net, false, last.Machine, nodes[0].Machine, nodes[1].Machine)
			time.Sleep(time.Minute)
		},
		"all nodes": func(_ *memnet.Network, nodes []*harness.Operator, yaml string) {
			for _, o := range nodes {
				stopForFile(o, 2, yaml)
			}
			nodes[2].Config.DataDir = nodetest.Disk(nodes[2].T)
			harness.StartAll(nodes[2].Machine, nodes[1].Machine, nodes[0].Machine)
		},
	} {
		for _, c := range []struct {
			yaml, fault string
			version     uint64
		}{
			{paidWith("", "name: monthly", "name: other"), "1 key loses usage", 1},
			{paidWith("", "name: unused", "name: other"), "", 2},
			{paidWith("logins", "logins, key: user", "logins, key: org"), "", 2},
		} {
			t.Run(name, func(t *testing.T) {
				paidStory(t, 3, func(net *memnet.Network, nodes []*harness.Operator) {
					start(net, nodes, c.yaml)
					time.Sleep(15 * time.Second)
					for _, o := range nodes {
						wantVersion(o, c.version)
					}
					wantFault(nodes[2], c.fault)
					wantPaidData(nodes...)
				})
			})
		}
	}
}

func TestANameThatStaysInDiscardExcusesNoLaterEdit(t *testing.T) {
	const isStale = "counts only if the previous file lacks it"
	paidStory(t, 3, func(_ *memnet.Network, nodes []*harness.Operator) {
		first, last := nodes[0], nodes[2]
		mustReloadFile(first, 2, inZone("monthly", "Asia/Tokyo"))
		time.Sleep(3 * time.Second)
		first.OK("POST /v1/take/monthly/acme?cost=900")
		time.Sleep(time.Second)

		later := inZone("monthly", "Asia/Dubai")
		wantReloadError(first, 3, later, isStale)
		wantReloadError(last, 3, later, "`discard: [monthly@3]`") // it has never had the earlier file
		for _, o := range nodes {
			stopForFile(o, 3, later)
		}
		first.Config.DataDir = nodetest.Disk(t)
		harness.StartAll(first.Machine, nodes[1].Machine, last.Machine)
		time.Sleep(15 * time.Second)
		for _, o := range nodes {
			wantFault(o, isStale)
		}
		wantPaidData(nodes...)

		mustReloadFile(first, 3, inZone("monthly@3", "Asia/Dubai"))
		first.OK("POST /v1/take/monthly/acme")
		wantReloadError(first, 4, paidWith("monthly@3"), "1 key loses usage") // a revert is an edit too
		mustReloadFile(first, 4, paidWith("monthly"))
		time.Sleep(5 * time.Second)
		wantPaidData(nodes...)
	})
}

func TestAnEmptyDiskDoesNotMakeANameInDiscardNew(t *testing.T) {
	paidStory(t, 1, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		o.Stop()
		o.Config.Stores = &config.Stores{Primary: fixture.NewSharedStore(t)}
		o.Start()
		mustReloadFile(o, 2, inZone("monthly", "Asia/Tokyo"))
		o.OK("POST /v1/take/monthly/acme?cost=900")
		time.Sleep(time.Minute)

		later := inZone("monthly", "Asia/Dubai")
		stopForFile(o, 3, later)
		o.Config.DataDir = nodetest.Disk(t)
		o.Start()
		wantFault(o, "monthly@3")
		wantReloadError(o, 3, later, "`discard: [monthly@3]`")
		o.ExpectLevel(o.Config.Node, "monthly", "acme", 100, 0)
		mustReloadFile(o, 3, inZone("monthly@3", "Asia/Dubai"))
	})
}

func TestAMinorityEditsOnlyLimitsThatHoldNoPayments(t *testing.T) {
	paidStory(t, 3, func(net *memnet.Network, nodes []*harness.Operator) {
		first := nodes[0]
		harness.Partition(net, true, first.Machine, nodes[1].Machine, nodes[2].Machine)
		time.Sleep(10 * time.Second)
		wantReloadError(first, 2, paidWith("", "name: unused", "name: other"), "cannot tell")
		mustReloadFile(first, 2, paidWith("", "name: burst", "name: other"))
	})
}

func TestAReloadRejectsAClusterNameThatTheStartWould(t *testing.T) {
	paidStory(t, 1, func(_ *memnet.Network, nodes []*harness.Operator) {
		wantReloadError(nodes[0], 2, "cluster: renamed\n"+paidWith(""), `is configured for cluster "renamed"`)
		wantVersion(nodes[0], 1)
	})
}
