package limits

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

const day = 24 * time.Hour

// editor is a cluster with a limit named a, and applies edits of that limit in the way that how
// names. Tests begin on Saturday, 1 January 2000.
type editor struct {
	*harness.Operator // the last node, which learns of edits from the first
	nodes             []*harness.Operator
	how               string
	version           int
}

func limitA(settings string) string {
	if settings == "removed" {
		return "limits: [{name: b, key: org, capacity: 1, window: day}]"
	}
	settings, plans, _ := strings.Cut(settings, ";")
	if !strings.Contains(settings, "key:") {
		settings += ", key: org"
	}
	return "limits: [{name: a, " + settings + "}]\n" + plans
}

// withEdits runs a test once for each way to deliver an edit. All must give the same results.
func withEdits(t *testing.T, settings string, story func(e *editor)) {
	for _, how := range []string{"reload", "reload, then restart", "restart", "reload in a cluster", "restart of a cluster"} {
		if testing.Short() && how != "reload, then restart" {
			continue
		}
		t.Run(how, func(t *testing.T) {
			count := 1
			if strings.HasSuffix(how, "cluster") {
				count = 3
			}
			harness.Story(t, count, limitA(settings), func(_ *memnet.Network, nodes []*harness.Operator) {
				story(&editor{Operator: nodes[count-1], nodes: nodes, how: how, version: 1})
			})
		})
	}
}

func (e *editor) edit(settings string) {
	time.Sleep(time.Second)
	e.version++
	if strings.HasPrefix(e.how, "reload") {
		e.nodes[0].Reload(e.version, limitA(settings))
		time.Sleep(time.Second)
	}
	for _, n := range e.nodes {
		n.Config = fixture.WithFile(e.T, n.Config, harness.AccountsFile(e.version, limitA(settings)))
	}
	if strings.Contains(e.how, "restart") {
		e.idle(0)
	}
}

func (e *editor) machines() (machines []*harness.Machine) {
	for _, n := range e.nodes {
		machines = append(machines, n.Machine)
	}
	return machines
}

// idle stops all nodes for a time, and lets them sweep afterwards.
func (e *editor) idle(d time.Duration) {
	harness.RestartAfter(d, e.machines()...)
	time.Sleep(min(d, 15*time.Second))
}

func (e *editor) wantLeft(key string, tokens float64) {
	e.T.Helper()
	time.Sleep(time.Second)
	for _, n := range e.nodes {
		n.ExpectLevel(fmt.Sprint("version ", e.version), "a", key, tokens, 0.5)
	}
}

func (e *editor) dropped() uint64 { return e.Node.Dropped().Total() }

func TestARevertBringsBackUsageAndTopUpsTogether(t *testing.T) {
	tier.Full(t)
	seeds.SkipSlow(t)
	for _, mistake := range []string{"removed", "capacity: 0, window: month", "capacity: 5, window: minute", "capacity: 5, refill_rate: 1/d", "capacity: 5, in_flight: true"} {
		t.Run(mistake, func(t *testing.T) {
			withEdits(t, "capacity: 0", func(e *editor) {
				e.OK("POST /v1/topup/a/ann?tokens=1000", "POST /v1/take/a/ann?cost=900")
				e.idle(31 * day)
				e.edit(mistake)
				e.Send("POST /v1/charge/a/ann?cost=3")
				e.idle(40 * day) // usage is normally kept for 30 days after an edit, but here for as long as the top-up that paid for it
				e.edit("capacity: 0")
				e.wantLeft("ann", 100)
			})
		})
	}
}

func TestARevertSetsTheInterimAsideAndWarnsOfItsTopUps(t *testing.T) {
	withEdits(t, "capacity: 100, window: lifetime", func(e *editor) {
		e.OK("POST /v1/take/a/ann?cost=90")
		e.edit("capacity: 100, window: month")
		e.wantLeft("ann", 100)
		e.OK("POST /v1/topup/a/ann?tokens=50", "POST /v1/take/a/ann?cost=120")
		e.edit("capacity: 100, window: lifetime")
		e.wantLeft("ann", 10)
		if log := e.Log.String(); strings.Count(log, "top-ups are set aside with the usage (keys with top-ups: 1)") != 1 {
			e.T.Errorf("the log does not warn once:\n%s", log)
		}
		e.edit("capacity: 100, window: month")
		e.wantLeft("ann", 30)
	})
}

func TestUsageIsSetAsideFor30DaysFromTheEdit(t *testing.T) {
	harness.LongStory(t)
	withEdits(t, "capacity: 100, window: lifetime", func(e *editor) {
		e.OK("POST /v1/take/a/ann?cost=90")
		e.idle(40 * day)
		e.edit("removed")
		e.idle(29 * day)
		e.edit("capacity: 100, window: lifetime")
		e.wantLeft("ann", 10)

		e.edit("capacity: 100, window: hour")
		e.idle(20 * day)
		e.idle(11 * day)
		if got := e.dropped(); got != 1 {
			e.T.Errorf("%d buckets count as dropped, want 1", got)
		}
		e.edit("capacity: 100, window: lifetime")
		e.wantLeft("ann", 100)
	})
}

func TestEndedWindowsAreNotSetAside(t *testing.T) {
	harness.LongStory(t)
	for _, next := range []string{"capacity: 200, window: hour", "removed"} {
		withEdits(t, "capacity: 100, window: hour", func(e *editor) {
			e.OK("POST /v1/take/a/ann?cost=90")
			e.edit(next)
			e.idle(2 * time.Hour)
			e.idle(31 * day)
			if e.dropped() != 0 {
				e.T.Errorf("%d buckets count as dropped", e.dropped())
			}
		})
	}
}

func TestAShorterWindowWithTheSameStartKeepsTheUsageForARevert(t *testing.T) {
	withEdits(t, "capacity: 100, window: month", func(e *editor) {
		e.OK("POST /v1/take/a/ann?cost=60")
		e.edit("capacity: 100, window: day")
		e.wantLeft("ann", 40)
		e.idle(3 * day)
		e.wantLeft("ann", 100)
		e.edit("capacity: 100, window: month")
		e.wantLeft("ann", 40)
	})
}

func TestARevertBringsBackThePreviousWindow(t *testing.T) {
	withEdits(t, "capacity: 100, window: month", func(e *editor) {
		e.OK("POST /v1/take/a/ann?cost=60")
		e.idle(35 * day)
		e.OK("POST /v1/take/a/ann?cost=7")
		e.edit("capacity: 100, window: hour")
		e.OK("POST /v1/take/a/ann?cost=1")
		e.edit("capacity: 100, window: month")
		e.WantUsage("org=ann&window=previous", 60, 0)
		e.wantLeft("ann", 93)
	})
}

func TestNoEditPutsATokenBucketInDebt(t *testing.T) {
	harness.LongStory(t)
	const small = "capacity: 100, refill_rate: 1/d"
	for name, c := range map[string]struct {
		before, between, after string
		left                   float64
	}{
		"lifted and put back": {small, "capacity: unlimited", small, 70},
		"smaller":             {"capacity: 60000, refill_rate: 10/d", "", small, 0},
		"smaller on return":   {"capacity: 60000, refill_rate: 10/d", "removed", small, 0},
		"end of a trial":      {small + "; plans: {trial: {a: unlimited}}", "", small + "; plans: {trial: {a: 200}}", 0},
	} {
		t.Run(name, func(t *testing.T) {
			withEdits(t, strings.Replace(c.before, "; ", ";", 1), func(e *editor) {
				e.Send(`PUT /-/plans/org=ann {"plan":"trial"}`)
				e.OK("POST /v1/take/a/ann?cost=30")
				e.Send("POST /v1/take/a/ann?cost=50000")
				if c.between != "" {
					e.edit(c.between)
					e.Send("POST /v1/take/a/ann?cost=50000")
				}
				e.edit(strings.Replace(c.after, "; ", ";", 1))
				e.wantLeft("ann", c.left)
				e.idle(0)
				e.wantLeft("ann", c.left)
			})
		})
	}
}

func TestADebtOutlivesTheRemovalOfItsLimit(t *testing.T) {
	const settings = "capacity: 100, refill_rate: 1/d"
	withEdits(t, settings, func(e *editor) {
		e.OK("POST /v1/charge/a/ann?cost=150")
		e.edit("removed")
		e.idle(2 * day)
		e.edit(settings)
		e.wantLeft("ann", -48)
	})
}

func TestALockoutFollowsTheUsage(t *testing.T) {
	const settings = "capacity: 1, lockout: 5h, window: "
	withEdits(t, settings+"lifetime", func(e *editor) {
		wantLocked := func(want bool) {
			t.Helper()
			time.Sleep(time.Second)
			if b, err := e.Look("a", "ann"); err != nil || (b.LockedFor > 4*time.Hour) != want || b.LockedFor > 5*time.Hour {
				e.T.Errorf("version %d: locked for %v, want %v (%v)", e.version, b.LockedFor, want, err)
			}
		}
		e.OK("POST /v1/take/a/ann")
		e.Want("POST /v1/take/a/ann", "^429")
		e.edit(settings + "month")
		wantLocked(false)
		e.edit(settings + "lifetime")
		wantLocked(true)
		e.edit(settings + "lifetime, on_partition: open")
		wantLocked(true)
		e.OK("POST /v1/reset/a/ann")
		e.edit(settings + "lifetime")
		wantLocked(false)
	})
}

func TestAnErasureReachesUsageThatIsSetAside(t *testing.T) {
	withEdits(t, "capacity: 100, window: lifetime", func(e *editor) {
		e.OK("POST /v1/take/a/ann?cost=90", "POST /v1/take/a/bob?cost=90")
		e.edit("capacity: 100, window: month")
		e.OK("POST /-/erase/org=ann")
		e.idle(time.Hour)
		e.edit("capacity: 100, window: lifetime")
		e.wantLeft("ann", 100)
		e.wantLeft("bob", 10)
	})
}

func TestAKeyEditKeepsUsageWithItsTopUps(t *testing.T) {
	const settings, lower = "capacity: 0", "capacity: 0, key: {header: X-Org, lowercase: true}"
	withEdits(t, settings, func(e *editor) {
		e.OK("POST /v1/topup/a/Ann?tokens=1000", "POST /v1/take/a/Ann?cost=900", "POST /v1/topup/a/bob?tokens=10", "POST /v1/take/a/bob?cost=3")
		e.edit(lower)
		e.wantLeft("ann", 0)
		e.wantLeft("bob", 7)
		e.edit(settings)
		e.wantLeft("Ann", 100)
		e.wantLeft("ann", 0)
	})
}

func TestABackupHasTheUsageThatIsSetAside(t *testing.T) {
	seeds.SkipSlow(t)
	for _, mistake := range []string{"capacity: 5, refill_rate: 5", "capacity: 5, window: second", "capacity: 5, window: month", "removed"} {
		var backup string
		harness.Story(t, 1, limitA("capacity: 0"), func(_ *memnet.Network, nodes []*harness.Operator) {
			nodes[0].OK("POST /v1/topup/a/ann?tokens=1000", "POST /v1/take/a/ann?cost=900")
			nodes[0].Reload(2, limitA(mistake))
			time.Sleep(time.Second)
			backup = nodes[0].Do("GET /-/backup", "")
		})
		harness.Story(t, 1, limitA(mistake), func(_ *memnet.Network, nodes []*harness.Operator) {
			time.Sleep(time.Minute)
			nodes[0].Do("POST /-/restore?merge=true", backup)
			nodes[0].Restart()
			nodes[0].Reload(2, limitA("capacity: 0"))
			nodes[0].ExpectLevel(mistake, "a", "ann", 100, 0)
		})
	}
}

func TestATakeThatIsUnderWayDoesNotResetWhatARevertBringsBack(t *testing.T) {
	harness.Story(t, 1, limitA("capacity: 1000, window: lifetime"), func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		n.OK("POST /v1/take/a/ann?cost=900")
		n.Reload(2, limitA("capacity: 1000, window: month"))
		underWay := limiter.Decision{Limit: n.Find("a"), Cost: 7}
		n.Reload(3, limitA("capacity: 1000, window: lifetime"))
		n.TryTake(&underWay, "ann")
		time.Sleep(15 * time.Second)
		n.ExpectLevel("after the revert", "a", "ann", 100, 0)
		n.Reload(4, limitA("capacity: 1000, window: month"))
		n.ExpectLevel("in the interim", "a", "ann", 993, 0)
	})
}

func TestSpendingInAShorterWindowWithTheSameStartOutlastsIt(t *testing.T) {
	withEdits(t, "capacity: 100, window: month", func(e *editor) {
		e.OK("POST /v1/topup/a/ann?tokens=1000", "POST /v1/take/a/ann?cost=60")
		e.edit("capacity: 100, window: day")
		e.OK("POST /v1/take/a/ann?cost=1000", "POST /v1/take/a/bob?cost=50")
		e.idle(3 * day)
		e.edit("capacity: 100, window: month")
		e.wantLeft("ann", 40)
	})
}

func TestALongerWindowBringsBackNoTopUpWithoutItsUsage(t *testing.T) {
	withEdits(t, "capacity: 100, window: day", func(e *editor) {
		e.OK("POST /v1/topup/a/ann?tokens=1000", "POST /v1/take/a/ann?cost=1050")
		e.idle(4 * day)
		e.edit("capacity: 100, window: month")
		e.wantLeft("ann", 50)
	})
}

func TestARateChangeRefillsThePastAtTheOldRate(t *testing.T) {
	withEdits(t, "capacity: 100, refill_rate: 1", func(e *editor) {
		e.OK("POST /v1/take/a/ann?cost=100")
		time.Sleep(80 * time.Second)
		e.edit("capacity: 100, refill_rate: 1/d")
		e.ExpectLevel("after the edit", "a", "ann", 81, 3)
	})
}

func TestAResetEndsALockoutThatIsSetAside(t *testing.T) {
	const settings = "capacity: 1, window: lifetime"
	withEdits(t, settings+", lockout: 5h", func(e *editor) {
		e.OK("POST /v1/take/a/ann")
		e.Want("POST /v1/take/a/ann", "^429")
		e.edit(settings)
		e.OK("POST /v1/reset/a/ann")
		e.edit(settings + ", lockout: 5h")
		e.OK("POST /v1/take/a/ann")
	})
}

func TestARestoreAddsToUsageThatIsSetAside(t *testing.T) {
	const settings = "capacity: 1000, window: lifetime"
	var backup string
	harness.Story(t, 1, limitA(settings), func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/take/a/ann?cost=500", "POST /v1/reset/a/ann", "POST /v1/take/a/ann?cost=100")
		backup = nodes[0].Do("GET /-/backup", "")
	})
	harness.Story(t, 1, limitA(settings), func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/take/a/ann?cost=500", "POST /v1/reset/a/ann", "POST /v1/take/a/ann?cost=200")
		nodes[0].Reload(2, limitA("removed"))
		nodes[0].Do("POST /-/restore?merge=true", backup)
		nodes[0].Reload(3, limitA(settings))
		nodes[0].ExpectLevel("after the revert", "a", "ann", 700, 0)
	})
}

func TestAnEditToShadowModeCancelsDebts(t *testing.T) {
	const enforced = "capacity: 10, refill_rate: 1/h"
	withEdits(t, enforced, func(e *editor) {
		e.OK("POST /v1/charge/a/ann?cost=18")
		e.edit(enforced + ", shadow: true")
		e.OK("POST /v1/credit/a/ann?tokens=4")
		e.wantLeft("ann", 4)
	})
}

// The first node of a rolling restart syncs before its peers have its edit, so it gets their
// buckets as they were under the higher capacity.
func TestARestartWithALowerCapacityForgivesTheUsageOfTheDowntime(t *testing.T) {
	const high, low = "capacity: 1000, refill_rate: 2/m", "capacity: 200, refill_rate: 2/m" // at 1/d, the cap on debts would hide the fault
	const highPlan, lowPlan = ";plans: {pro: {a: 2000}}", ";plans: {pro: {a: 500}}"
	for name, c := range map[string]struct{ first, interim, last string }{
		"ordinary":            {high + highPlan, "", low + lowPlan},
		"strict":              {high + ", strict: true" + highPlan, "", low + ", strict: true" + lowPlan},
		"after a missed edit": {low + lowPlan, high + highPlan, low + lowPlan},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Story(t, 3, limitA(c.first), func(_ *memnet.Network, nodes []*harness.Operator) {
				peer := nodes[1]
				nodes[0].Stop()
				time.Sleep(5 * time.Second)
				if c.interim != "" {
					peer.Reload(2, limitA(c.interim))
					time.Sleep(time.Second)
				}
				peer.OK(`PUT /-/plans/org=bob {"plan":"pro"}`)
				peer.OK("POST /v1/take/a/ann?cost=1000", "POST /v1/take/a/bob?cost=2000", "POST /v1/take/a/cy?cost=30", "POST /v1/charge/a/dan?cost=1020")
				time.Sleep(time.Second)
				nodes[0].Config = fixture.WithFile(t, nodes[0].Config, harness.AccountsFile(3, limitA(c.last)))
				nodes[0].Start()
				time.Sleep(30 * time.Second)                                                           // two sweeps, and one token of refill
				for key, want := range map[string]float64{"ann": 1, "bob": 1, "cy": 171, "dan": -19} { // dan had this debt before the edit
					for _, n := range nodes {
						n.ExpectLevel(n.Config.Node, "a", key, want, 0.5)
					}
				}
			})
		})
	}
}
