package limits

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const loginLimits = `
limits:
  - {name: login, key: user, capacity: 5, refill_rate: 5/15m, lockout: 30m}
  - {name: minutely, key: user, capacity: 5, window: minute, lockout: 30m}
  - {name: daily, key: user, capacity: 100, window: day}
groups: {site: [login, daily]}
`

func TestLockoutHoldsOnAllNodesAndAcrossRestarts(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, limit := range []string{"login", "minutely"} {
		harness.Story(t, 3, loginLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
			take := "POST /v1/take/" + limit + "/ann"
			nodes[0].OK(take + "?cost=5")
			time.Sleep(time.Second)
			locked := time.Now()
			for _, o := range nodes { // simultaneous lockouts must not add up
				o.Want(take, `^429 .*"remaining":0,.*"retry_after_ms":1800000,.*"reason":"rate_limited","locked":true`)
			}
			time.Sleep(10 * time.Minute)
			nodes[1].Want(take, `^429 .*"retry_after_ms":1(199|200)\d\d\d,`)
			nodes[1].OK("POST /v1/take/" + limit + "/bob")
			for _, o := range nodes {
				o.Stop()
			}
			for _, o := range nodes {
				o.Launch()
			}
			time.Sleep(time.Until(locked.Add(30*time.Minute - 3*time.Second)))
			nodes[2].Want(take, `^429 .*"locked":true`)
			time.Sleep(6 * time.Second)
			nodes[2].OK(take + "?cost=5")
		})
	}
}

func TestOnlyExhaustionStartsALockout(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 1, loginLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.Want("POST /v1/take/login/ann?cost=6", "^400 ")
		a.OK("POST /v1/take/daily/ann?cost=100")
		a.Want("POST /v1/take/site/ann", `^429 .*"limit":"daily"`)
		a.OK("POST /v1/take/login/ann?cost=5", "POST /v1/take/login/bob?cost=5")
		a.Want("POST /v1/take/site/bob", `"locked":true`)
		time.Sleep(20 * time.Minute)
		a.Want("POST /v1/take/site/bob", `"locked":true`)
		a.Want("POST /v1/reserve/login/bob", `^429 .*"locked":true`)
		a.Want("GET /v1/buckets/site/bob", `"limit":"daily","key":"bob","tokens":100,.*"locked_for_ms":\d{6}`)
		a.OK("POST /v1/take/login/ann", "POST /-/erase/user=bob")
		time.Sleep(time.Minute)
		a.OK("POST /v1/take/login/bob")
	})
}

func TestResetClearsUsageAndLockoutOnce(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Story(t, 3, loginLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/topup/daily/ann?tokens=7")
		for range 100 { // a window has fewer than 100 bucket generations, so a reset must not use one up
			nodes[0].OK("POST /v1/take/site/ann?cost=5")
			nodes[0].Want("POST /v1/take/site/ann", `"locked":true`)
			time.Sleep(time.Second)
			for _, o := range nodes {
				o.Want("POST /v1/reset/site/ann", `^200 .*"limit":"daily","key":"ann","tokens":107,"used":0,`)
			}
			time.Sleep(time.Second)
		}
		nodes[1].Restart()
		if login, daily := drain(nodes[1], "login", "ann"), drain(nodes[1], "daily", "ann"); login != 5 || daily != 107 {
			t.Errorf("%d and %d allowed after the resets, want 5 and 107", login, daily)
		}
		nodes[1].Want("POST /v1/take/login/ann", `"retry_after_ms":1800000,`)
		nodes[1].Want("POST /v1/reset/login/ann?cost=1", "^400 ")
		if err := nodes[1].ResetNamed("site", map[string]string{"user": "ann"}); err != nil || drain(nodes[1], "login", "ann") != 5 {
			t.Errorf("ResetNamed has not reset: %v", err)
		}
	})
}

func TestZeroAndUnlimitedCapacities(t *testing.T) {
	const limits = `
limits:
  - {name: credits, key: org, capacity: 0}
  - {name: calls, key: org, capacity: 2, refill_rate: 2/h, lockout: 1h}
  - {name: pool, key: org, capacity: unlimited, in_flight: true}
plans: {internal: {calls: unlimited, credits: unlimited}, suspended: {calls: 0}}
`
	harness.Story(t, 3, limits, func(net *memnet.Network, nodes []*harness.Operator) {
		a, c := nodes[0], nodes[2]
		a.Want("POST /v1/take/credits/acme", `^429 "credits";q=0 .*"retry_after_ms":2147483647,.*"reason":"rate_limited"`)
		if held := a.Find("credits").Held.Load(); held != 0 {
			t.Errorf("%d buckets for requests that can never pass", held)
		}
		a.OK("POST /v1/topup/credits/acme?tokens=10", "PUT /-/plans/org=us?plan=internal", "PUT /-/plans/org=late?plan=suspended", "POST /v1/take/credits/acme?cost=4")
		a.Want("POST /v1/take/credits/acme?cost=11", "^429 ")
		a.Want("POST /v1/take/calls/late", `^429 .*"retry_after_ms":2147483647`)
		a.Want("POST /v1/take/calls/us?cost=500", `^200  .*"unlimited":true`)
		time.Sleep(time.Second)
		c.Restart()
		c.Want("GET /v1/buckets/calls/us", `"used":(500|499\.9)`)
		harness.Partition(net, true, c.Machine, a.Machine, nodes[1].Machine)
		time.Sleep(10 * time.Second)
		for range 3 {
			c.OK("POST /v1/take/credits/us?cost=1000000000000", "POST /v1/reserve/pool/acme")
		}
		if got := drain(a, "credits", "acme"); got != 6 {
			t.Errorf("%d allowed of a balance of 6", got)
		}
	})
}
