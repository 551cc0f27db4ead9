package frontends

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const chainLimits = `
keys: {org: {header: X-Org}}
limits:
  - {name: trial, key: org, capacity: 10, window: lifetime, then: monthly}
  - {name: monthly, key: org, capacity: 90, window: month, warn_at: 50%%, strict: %v}
  - {name: wide, key: org, capacity: 1000, window: lifetime}
groups: {both: [wide, trial]}
plans: {open: {monthly: unlimited}}
envoy: {domains: {edge: [{match: [{key: trial}], limit: trial}, {match: [{key: used}], limit: trial, charge: true}]}}
`

// withChains runs a test with an ordinary chain, and with one that leads to a strict quota.
func withChains(t *testing.T, test func(t *testing.T, f *frontEnds, strict bool)) {
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) { test(t, startFrontEnds(t, fmt.Sprintf(chainLimits, strict)), strict) })
	}
}

func TestEveryFrontEndFollowsAChain(t *testing.T) {
	seeds.SkipSlow(t)
	withChains(t, func(t *testing.T, f *frontEnds, _ bool) {
		for name, take := range map[string]func(sameTake) outcome{
			"check": f.check, "redis": f.redisDecide, "envoy": f.askEnvoy, "Take": f.nodeTake, "Decide": f.nodeDecide,
			"take":     func(k sameTake) outcome { return f.post("take", k) },
			"reserve":  func(k sameTake) outcome { return f.post("reserve", k) },
			"batch":    func(k sameTake) outcome { return f.batch(k, false) },
			"atomic":   func(k sameTake) outcome { return f.batch(k, true) },
			"embedded": func(k sameTake) outcome { return f.middleware(k, true) },
			"client":   func(k sameTake) outcome { return f.middleware(k, false) },
		} {
			var got []outcome
			for _, cost := range []int64{4, 4, 4, 60, 29, 101} {
				got = append(got, take(sameTake{limit: "trial", key: name, cost: cost}))
			}
			warned := "monthly"
			if name == "Take" { // a Decision names only the requested quota
				warned = "trial"
			}
			want := "[allowed allowed allowed allowed " + warned + "=50% rate_limited exceeds_capacity] 10 62"
			if all := fmt.Sprint(got, f.used("trial/"+name), f.used("monthly/"+name)); all != want {
				t.Errorf("%s: %s, want %s", name, all, want)
			}
		}
	})
}

func TestHTTPDescribesTheWholeChain(t *testing.T) {
	seeds.SkipSlow(t)
	withChains(t, func(t *testing.T, f *frontEnds, strict bool) {
		f.mustCall("POST", "/v1/topup/monthly/ann?tokens=5")
		f.mustCall("PUT", "/-/plans/org=big?plan=open")
		r, err := f.Reserve("trial", "bob", 5, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range [][2]string{
			{"take/trial/ann?cost=30&idempotency_key=k", `^"trial";q=105;w=\d+ .*"remaining":75,"capacity":100,"refill_rate":0,"topped_up":5,"window":"month".*"spent":{"trial":10,"monthly":20}}`},
			{"take/trial/ann?cost=30&idempotency_key=k", `"remaining":75,"capacity":100,.*"again":true,"spent":{"trial":10,"monthly":20}}`},
			{"refund/trial/ann?cost=30&idempotency_key=k", `q=105.*"remaining":105,"capacity":100,.*"spent":{"monthly":20,"trial":10}`},
			{"take/trial/ann?cost=106", `\b105\b`},
			{"take/both/ann?cost=11", `"spent":{"trial":10,"monthly":1},"limits":.*"spent":{"trial":10,"monthly":1}},{"limit":"wide"`},
			{"charge/trial/ann?cost=100", `q=105.*"used":111,"remaining":0,"debt":6,"capacity":100,.*"spent":{"monthly":100}`},
			{"credit/trial/ann?tokens=500", `q=10\b.*"tokens":10,"remaining":10,"capacity":10,`},
			{"settle/" + r.ID + "?used=25", `"spent":{"trial":10,"monthly":15}`},
			{"take/trial/big?cost=5000", `^ {.*"unlimited":true.*"spent":{"trial":10,"monthly":4990}`},
		} {
			got := f.Call(t, "POST", "/v1/"+step[0], "")
			f.expect(got.Header.Get(api.HeaderPolicy)+" "+got.Text, step[1])
		}
		if got := f.Call(t, "POST", "/v1/take/both/new", "", api.HeaderTimeout, "250"); (got.StatusCode == http.StatusPreconditionRequired) != strict {
			t.Errorf("a client with a short timeout gets %d", got.StatusCode)
		}
	})
}

func TestOtherFrontEndsDescribeTheWholeChain(t *testing.T) {
	seeds.SkipSlow(t)
	withChains(t, func(t *testing.T, f *frontEnds, _ bool) {
		f.expect(f.commands("TAKE trial r 5", "DECIDE trial r 10", "CHARGE trial r 5"), `^\*5 :0 :100 :95 .*spent.*monthly :5 .*trial :5 \*5 :0 :100 :80 `)
		f.envoy.Expect("OK: OK 70/100", f.envoy.Ask("edge", fixture.Hits(30, fixture.Descriptor("used", "e"))))
		f.envoy.Expect("OK: OK 65/100", f.envoy.Ask("edge", fixture.Hits(5, fixture.Descriptor("trial", "e"))))
		f.envoy.Expect("OK: OK 4/10", f.envoy.Ask("edge", fixture.GivenBack(4, fixture.Descriptor("trial", "e"))))

		res, err := f.Decide(node.Request{Limit: "trial", Key: "go", Cost: 30})
		f.expect(fmt.Sprint(res.Capacity, res.Remaining, res.Spent, err), `^100 70 map\[monthly:20 trial:10\] <nil>`)
		b, err := f.Charge("trial", "go", 5)
		f.expect(fmt.Sprint(b.Used.Whole(), b.Level.Whole(), err), `^35 65 <nil>`)

		wrap := f.Middleware(middleware.Config{Limit: "trial", Cost: 30, OnFailure: middleware.FailClosed,
			Key: func(*http.Request) string { return "m" }, Count: func(int) bool { return false }})
		w := httptest.NewRecorder()
		wrap(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		f.expect(fmt.Sprint(w.Code, f.used("trial/m"), f.used("monthly/m")), `^404 0 0$`)
	})
}

func TestChainingExistingQuotasKeepsTheirBalances(t *testing.T) {
	const limits = `limits:
- {name: monthly, key: org, capacity: 1000, window: month%s}
- {name: credits, key: org, capacity: 0, window: lifetime, strict: true}
plans: {pro: {monthly: 50000}}`
	harness.Story(t, 3, fmt.Sprintf(limits, ""), func(net *memnet.Network, nodes []*harness.Operator) {
		o := nodes[1]
		o.OK("PUT /-/plans/org=acme?plan=pro", "POST /v1/take/monthly/acme?cost=1001")
		o.Want("POST /v1/topup/credits/acme?tokens=500", "^200", "paid")
		o.OK("POST /v1/take/credits/acme?cost=120")
		o.Reload(2, fmt.Sprintf(limits, ", then: credits"))
		time.Sleep(5 * time.Second)
		nodes[2].Want("POST /v1/take/monthly/acme?cost=49000", `"remaining":379,.*"spent":{"monthly":48999,"credits":1}`)

		harness.Partition(net, true, o.Machine, nodes[0].Machine, nodes[2].Machine)
		began := time.Now()
		o.OK("POST /v1/take/monthly/new", "POST /v1/take/monthly/new")
		if time.Since(began) > 0 {
			t.Error("a take that the first quota covers has waited for another node")
		}
		harness.Partition(net, false, o.Machine, nodes[0].Machine, nodes[2].Machine)
	})
}
