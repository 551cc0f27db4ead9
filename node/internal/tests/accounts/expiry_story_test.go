package accounts

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/plan/plancsv"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const expiryLimits = `limits:
  - {name: daily, key: org, capacity: 10, window: day}
  - {name: burst, key: org, capacity: 10, refill_rate: 1/h}
  - {name: exact, key: org, capacity: 10, refill_rate: 1/h, strict: true}
  - {name: brief, key: org, capacity: 10, window: 30s}
  - {name: calls, key: org, capacity: 1, in_flight: true}
  - {name: pair, key: [org, user], capacity: 10, refill_rate: 1/h}
plans: {pro: {daily: 20}}
`

const (
	until = `"until":"2000-01-01T00:00:40Z"`
	trial = `{"capacity":100,` + until + `}`
)

// sleepUntil sleeps until the given number of seconds after the start of virtual time.
func sleepUntil(seconds int) {
	time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 0, seconds, 0, time.UTC)))
}

// startTrial gives acme overrides of all kinds of limits, and uses more than the defaults allow.
func startTrial(o *harness.Operator) {
	o.OK(`PUT /-/plans/org=acme {"plan":"pro","overrides":{"daily":` + trial + `,"burst":` + trial + `,"exact":` + trial + `,"calls":` + trial + `}}`)
	o.OK("POST /v1/take/daily/acme?cost=50", "POST /v1/take/burst/acme?cost=50", "POST /v1/take/exact/acme?cost=50", "POST /v1/reserve/calls/acme", "POST /v1/reserve/calls/acme")
}

func wantTrialEnded(nodes ...*harness.Operator) {
	for _, o := range nodes {
		o.Want("GET /v1/buckets/daily/acme", `"used":50,.*"capacity":20,.*"capacity_from":"plan"`)
		o.Want("GET /v1/buckets/burst/acme", `"used":(10|9\.9\d*),.*"capacity":10,.*"debt":0,`)
		o.Want("GET /v1/buckets/exact/acme", `"used":(10|9\.9\d*),.*"capacity":10,.*"debt":0,`)
		o.Want("GET /v1/buckets/calls/acme", `"capacity":1,`)
		o.Want("GET /-/plans/org=acme", `"plan":"pro","changed":"[^"]*"}`)
		for _, limit := range []string{"daily", "burst"} {
			o.Want("POST /v1/take/"+limit+"/acme", "^429 ")
		}
	}
}

func TestAnOverrideEndsOnAllNodes(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		startTrial(a)
		a.OK(`PUT /-/plans/org=other {"overrides":{"daily":` + trial + `}}`)
		backup := harness.NewOperator(a.Machine).Do("GET /-/backup", "")
		c.Restart()
		sleepUntil(39)
		for _, o := range nodes {
			o.Want("GET /v1/buckets/daily/acme", `"capacity":100,.*"override_until":"2000-01-01T00:00:40Z"`)
		}
		sleepUntil(43)
		wantTrialEnded(nodes...)
		b.Want("POST /v1/take/exact/acme", "^429 ")
		b.Want("POST /v1/reserve/calls/acme", "^429 ")
		harness.NewOperator(c.Machine).Do("POST /-/restore?merge=true", backup)
		b.Restart()
		time.Sleep(10 * time.Second)
		wantTrialEnded(nodes...)
		if n := b.Node.Customers().Len(); n.Customers != 1 {
			t.Errorf("an override that has ended still counts: %+v", n)
		}
		a.OK("POST /v1/charge/burst/acme?cost=5", "PUT /-/plans/org=acme?blocked=")
		time.Sleep(time.Second)
		b.Want("GET /v1/buckets/burst/acme", `"used":14\.9`) // a later debt is not forgiven
	})
}

func TestAnOverrideEndsWhileAllNodesAreDown(t *testing.T) {
	harness.Story(t, 2, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		startTrial(nodes[0])
		time.Sleep(time.Second)
		harness.RestartAfter(2*time.Minute, nodes[0].Machine, nodes[1].Machine)
		wantTrialEnded(harness.NewOperator(nodes[0].Machine), harness.NewOperator(nodes[1].Machine))
	})
}

// Neither side has a majority, so the refill clock stands still.
func TestAnOverrideEndsInAPartition(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 2, expiryLimits, func(net *memnet.Network, nodes []*harness.Operator) {
		startTrial(nodes[0])
		time.Sleep(time.Second)
		harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine)
		sleepUntil(50)
		wantTrialEnded(nodes...)
		harness.Partition(net, false, nodes[0].Machine, nodes[1].Machine)
		time.Sleep(15 * time.Second)
		wantTrialEnded(nodes...)
	})
}

func TestAnOverrideEndsInABackup(t *testing.T) {
	var backup string
	harness.Story(t, 1, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		startTrial(nodes[0])
		backup = nodes[0].Do("GET /-/backup", "")
	})
	harness.Story(t, 1, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		sleepUntil(90)
		nodes[0].Do("POST /-/restore?merge=true", backup)
		wantTrialEnded(nodes...)
	})
}

func TestChangesOfAnOverrideThatExpires(t *testing.T) {
	harness.Story(t, 1, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		set := func(org, body string) { a.OK("PUT /-/plans/org=" + org + `?replace=true {"overrides":` + body + "}") }
		set("replaced", `{"daily":500}`)
		for _, org := range []string{"replaced", "renewed", "kept", "other", "planned", "removed"} {
			set(org, `{"daily":`+trial+"}")
		}
		set("renewed", `{"daily":{"capacity":100,"for":"1h"}}`)
		set("kept", `{"daily":100}`)
		set("other", `{"burst":7}`)
		set("removed", `{"daily":null}`)
		set("fast", `{"burst":{"refill_rate":"1/s",`+until+`},"brief":`+trial+`,"pair":{"capacity":30}}`)
		a.OK(`PUT /-/plans/user=ann {"overrides":{"pair":`+trial+"}}", "PUT /-/plans/org=planned?plan=pro", "POST /v1/take/pair/fast|ann?cost=90")
		a.Want("GET /v1/buckets/daily/planned", `"capacity":100,`)
		a.Want("GET /v1/buckets/daily/removed", `"capacity":10,`)
		sleepUntil(35)
		a.OK("POST /v1/take/burst/fast?cost=10", "POST /v1/take/brief/fast?cost=90")
		sleepUntil(50)
		for org, capacity := range map[string]string{"replaced": "10", "renewed": "100", "kept": "100", "other": "10", "planned": "20"} {
			a.Want("GET /v1/buckets/daily/"+org, `"capacity":`+capacity+",")
		}
		a.Want("GET /v1/buckets/burst/other", `"capacity":7,`)
		a.Want("GET /v1/buckets/burst/fast", `"tokens":[45],`) // five seconds at the override's rate
		a.Want("GET /v1/buckets/pair/fast|ann", `"used":29\.9.*"capacity":30,`)
		sleepUntil(61)
		a.OK("POST /v1/take/brief/fast?cost=10")
	})
}

func TestWaitsConsiderTheEndOfAnOverride(t *testing.T) {
	harness.Story(t, 1, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a, zero := nodes[0], `{"capacity":0,`+until+"}"
		sleepUntil(10)
		a.OK("POST /v1/take/daily/spent?cost=10", `PUT /-/plans/org=spent {"overrides":{"daily":`+zero+"}}",
			`PUT /-/plans/org=paused {"overrides":{"daily":`+zero+`,"burst":`+zero+`,"exact":`+zero+`,"brief":`+zero+`,"calls":`+zero+"}}",
			`PUT /-/plans/org=fast {"overrides":{"burst":{"refill_rate":"1/m",`+until+"}}}", "POST /v1/take/burst/fast?cost=10")
		for _, limit := range []string{"daily", "burst", "exact", "brief", "calls"} {
			a.Want("GET /v1/buckets/"+limit+"/paused", `"retry_after_ms":(29|30)\d{3}}`)
		}
		a.Want("POST /v1/take/daily/paused", `^429 .*"retry_after_ms":(29|30)\d{3}\b`)
		a.Want("POST /v1/take/exact/paused", `^429 .*"retry_after_ms":(29|30)\d{3}\b`)
		a.Want("GET /v1/usage?org=paused", "its override ends at 2000-01-01 00:00:40 UTC")
		a.Want("GET /v1/buckets/daily/spent", `"retry_after_ms":863\d{5}}`) // the default quota is used up too, so the wait lasts until midnight
		a.Want("GET /v1/buckets/burst/fast", `"retry_after_ms":18\d{5}}`)   // the override refills half a token before it ends, and the rest comes at 1/h
	})
}

func TestAnExportKeepsTheExpiryOfAnOverride(t *testing.T) {
	harness.Story(t, 1, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.Want("POST /-/plans org,plan,burst,burst.refill_rate,daily\nacme,pro,50 until 2000-01-01T00:00:40Z,5/s,unlimited FOR 1h", `"customers":1`)
		var list api.Customers
		var file strings.Builder
		if err := json.Unmarshal([]byte(harness.NewOperator(a.Machine).Do("GET /-/plans", "")), &list); err != nil {
			t.Fatal(err)
		}
		if err := plancsv.Write(&file, list.Customers); err != nil {
			t.Fatal(err)
		}
		a.OK("DELETE /-/plans/org=acme", "POST /-/plans "+file.String())
		a.Want("GET /-/plans/org=acme", `"capacity":50,"refill_rate":5,`+until+`.*"unlimited":true,"until":"2000-01-01T01:00:`)
		sleepUntil(41)
		a.OK("DELETE /-/plans/org=acme")
		a.Want("POST /-/plans "+file.String(), "line 2: the override of burst ended at 2000-01-01T00:00:40Z")
		a.Want("GET /-/plans/org=acme", `"plan":"pro".*"overrides":\[{"limit":"daily",[^}]*"until":"2000-01-01T01:00:`)
	})
}

func TestInvalidExpiriesOfOverridesAreRejected(t *testing.T) {
	harness.Story(t, 1, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		for fields, want := range map[string]string{
			`"for":"1h"`:            "needs a capacity",
			`"capacity":1,"for":""`: "invalid for",
			`"capacity":1,"for":7`:  "invalid JSON",
			`"capacity":1,"until":"1999-01-01T00:00:00Z"`: "in the past",
			`"capacity":1,"for":"1h",` + until:            "only one",
		} {
			a.Want(`PUT /-/plans/org=a {"overrides":{"daily":{`+fields+"}}}", "^400 .*overrides.daily: .*"+want)
		}
		for cells, want := range map[string]string{"5 for ever,": "invalid for", "5 until noon,": "invalid expiry", "- for 1h,": "removal", "5 for 1h,1/s for 2h": "different expiries"} {
			a.Want("POST /-/plans org,burst,burst.refill_rate\na,"+cells, "^400 .*line 2: .*"+want)
		}
		a.Want("GET /-/plans", `"customers":\[\]`)
		a.OK(`PUT /-/plans/org=a {"overrides":{"daily":5}}`)
	})
}

func TestAnExpiryAddsNoAllocationsToATake(t *testing.T) {
	harness.Story(t, 1, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		allocs := func() float64 { return testing.AllocsPerRun(200, func() { a.Take("burst", "acme", 1) }) }
		before := allocs()
		a.OK(`PUT /-/plans/org=acme {"overrides":{"burst":` + trial + `,"daily":5}}`)
		during := allocs()
		sleepUntil(41)
		if after := allocs(); during != before || after != before {
			t.Errorf("%v allocations without the override, %v with it, and %v after it", before, during, after)
		}
	})
}

// A debt from after the end of an override must not be forgiven as if it were from before. That
// must also hold when a restart or a partition later stops the refill clock, which makes it harder
// to tell when the override ended.
func TestADebtFromAfterAnOverrideIsKeptWhenTheClockStops(t *testing.T) {
	seeds.SkipSlow(t)
	for _, restart := range []bool{true, false} {
		harness.Story(t, 3, expiryLimits, func(net *memnet.Network, nodes []*harness.Operator) {
			n := nodes[0]
			startTrial(n)
			sleepUntil(44)
			n.OK("POST /v1/charge/burst/acme?cost=5")
			time.Sleep(time.Second)
			if restart {
				n.Restart()
			} else {
				harness.Partition(net, true, n.Machine, nodes[1].Machine, nodes[2].Machine)
			}
			sleepUntil(55)
			n.Want("GET /v1/buckets/burst/acme", `"debt":(5|4\.9\d*),`)
		})
	}
}

func TestTheFirstWriteAfterAnOverrideMakesNoDebt(t *testing.T) {
	for write, used := range map[string]string{"charge/burst/acme?cost=5": `15|14\.9\d*`, "credit/burst/acme?tokens=4": `6|5\.9\d*`, "settle/ID?used=0": `7|6\.9\d*`} {
		harness.Story(t, 1, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
			n := nodes[0]
			startTrial(n)
			r, err := n.Node.Reserve("burst", "acme", 3, time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			sleepUntil(42)
			n.OK("POST /v1/" + strings.Replace(write, "ID", r.ID, 1))
			n.Want("GET /v1/buckets/burst/acme", `"used":(`+used+`),`)
		})
	}
}

func TestALimitThatIsRemovedJustAfterAnOverrideComesBackWithoutDebt(t *testing.T) {
	harness.Story(t, 1, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		startTrial(n)
		sleepUntil(41)
		n.Reload(2, strings.Replace(expiryLimits, "name: burst", "name: brust", 1))
		time.Sleep(20 * time.Second)
		n.Reload(3, expiryLimits)
		n.Want("GET /v1/buckets/burst/acme", `"used":(10|9\.9\d*),.*"debt":0,`)
	})
}

// Usage in the first second after the expiry may or may not be attributed to the override, but all
// nodes must agree.
func TestNodesAgreeOnUsageFromTheMomentOfAnExpiry(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		startTrial(nodes[0])
		sleepUntil(40)
		time.Sleep(300 * time.Millisecond)
		nodes[1].OK("POST /v1/charge/burst/acme?cost=30")
		sleepUntil(43)
		for _, n := range nodes {
			n.Want("GET /v1/buckets/burst/acme", `"used":(10|9\.9\d*),`)
		}
	})
}

// A restart during a window shorter than a minute must not bring back the usage that was forgiven
// when an override expired.
func TestARestartMakesNoDebtOfAnEndedOverride(t *testing.T) {
	harness.Story(t, 1, expiryLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		sleepUntil(31)
		n.OK(`PUT /-/plans/org=acme {"overrides":{"brief":`+trial+`}}`, "POST /v1/take/brief/acme?cost=15")
		harness.RestartAfter(3*time.Second, n.Machine)
		sleepUntil(85)
		n.Want("GET /v1/buckets/brief/acme", `"used":0,`)
		n.Restart()
		time.Sleep(time.Second)
		n.Want("GET /v1/buckets/brief/acme", `"debt":0,`)
	})
}
