package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const balances = `
limits:
  - {name: burst, key: org, capacity: 20, refill_rate: 1/h}
  - {name: daily, key: org, capacity: 1000, window: day}
  - {name: credits, key: org, capacity: 0, window: lifetime}
  - {name: locking, key: user, capacity: 0, window: lifetime, lockout: 1h}
groups: {api: [burst, credits], only: [locking]}`

func TestTopUpReportsTheDebtItPays(t *testing.T) {
	harness.Story(t, 1, balances, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("POST /v1/charge/daily/ann?cost=1700")
		for _, c := range [][2]string{{"a", "500"}, {"a", "0"}, {"b", "200"}, {"c", "0"}} {
			a.Want("POST /v1/topup/daily/ann?tokens=500", `"debt_paid":`+c[1]+`\b`, c[0])
		}
	})
}

func TestTopUpsAreListed(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 1, balances, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		for i := range 1002 {
			a.Want("POST /v1/topup/credits/ann?tokens=5", `^200`, fmt.Sprintf("p%04d", i))
		}
		a.OK("DELETE /v1/topup/credits/ann?id=p1001", "POST /v1/topup/daily/bob?tokens=7")
		a.Stop()
		time.Sleep(24 * time.Hour)
		a.Start()
		time.Sleep(5 * time.Second)
		a.Want("GET /v1/topup/credits/ann", `\[{"id":"p0000".*"p0999"[^}]*}\],"next":"p0999"`)
		// This retry of the first page's last top-up must not change where the next page starts.
		a.Want("POST /v1/topup/credits/ann?tokens=5", `"again":true`, "p0999")
		a.Want("GET /v1/topup/credits?org=ann&after=p0999", `\[{"id":"p1000","tokens":5,"at":"20[^"]*Z","revoked":false},{"id":"p1001"[^}]*"revoked":true}\]}`)
		a.Want("GET /v1/usage?org=ann", `"latest_top_ups":{"credits":\[({[^}]*},?){10}\]}`)
		a.Want("GET /v1/topup/credits/bob", `"top_ups":\[\]`)
		a.Want("GET /v1/topup/api/ann", `^400 .*is a group`)
		a.Want("GET /v1/topup/credits/ann?tokens=5", `^400 .*use POST`)
		a.OK("POST /-/erase/org=ann")
		a.Want("GET /v1/topup/credits/ann", `"top_ups":\[\]`)
		time.Sleep(time.Minute)
		a.OK("POST /v1/topup/credits/ann?tokens=9")
		a.Want("GET /v1/topup/credits/ann", `\[{[^}]*"tokens":9[^}]*}\]`)
		a.Want("GET /v1/topup/daily/bob", `"tokens":7,.*"expired":true`)
	})
}

func TestResetOfAGroupKeepsPrepaidBalances(t *testing.T) {
	for _, query := range []string{"", "?idempotency_key=ticket"} {
		harness.Story(t, 1, balances, func(_ *memnet.Network, nodes []*harness.Operator) {
			a := nodes[0]
			a.OK("POST /v1/topup/credits/ann?tokens=100", "POST /v1/topup/credits/bob?tokens=100", `PUT /-/plans/org=bob {"overrides":{"credits":10}}`)
			a.OK("POST /v1/take/api/ann?cost=18", "POST /v1/take/api/bob?cost=18")
			a.Want("POST /v1/reset/api/ann"+query, `"burst","key":"ann","tokens":20,.*"skipped":\["credits"\]`)
			a.Want("GET /v1/buckets/credits/ann", `"tokens":82,`)
			a.Want("POST /v1/reset/credits/ann"+query, "^400 .*prepaid balance")
			a.Want("POST /v1/reset/api/bob"+query, `"skipped":\["credits"\]`)
			a.Want("GET /v1/buckets/credits/bob", `"tokens":92,`)
			a.OK("POST /v1/topup/daily/bob?tokens=10", `PUT /-/plans/org=bob {"overrides":{"daily":10}}`, "POST /v1/take/daily/bob?cost=18")
			a.Want("POST /v1/reset/daily/bob"+query, `"tokens":20,.*"restored_top_ups":8\b`)

			a.OK("POST /v1/topup/locking/ann?tokens=10", "POST /v1/take/only/ann?cost=10")
			a.Want("POST /v1/take/only/ann", `^429 .*"locked":true`)
			a.OK("POST /v1/topup/locking/ann?tokens=3")
			a.Want("POST /v1/reset/only/ann"+query, `"limits":\[\].*"skipped":\["locking"\]`)
			a.Want("POST /v1/take/only/ann", `^200 .*"remaining":2,`)
		})
	}
}

func TestViewsShowAChainAsOneBalance(t *testing.T) {
	harness.Story(t, 1, balances, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("POST /v1/take/daily/ann?cost=400", "POST /v1/charge/daily/bob?cost=1200", "POST /v1/topup/credits/bob?tokens=50", "POST /v1/take/credits/bob?cost=20")
		a.Reload(2, strings.Replace(balances, "window: day", "window: day, then: credits", 1))
		for _, path := range []string{"/v1/limits", "/v1/buckets/daily/ann", "/v1/usage?org=ann", "/-/usage?limit=daily"} {
			a.Want("GET "+path, `"then":"credits"`)
		}
		a.Want("GET /v1/usage?org=ann", `\],"chains":\[{"quotas":\["daily","credits"\],"left":600}\]`) // the response has no field "why"
		a.Want("GET /v1/usage?org=bob", `"then":"credits".*\],"chains".*"left":30}`)
		a.Want("GET /v1/buckets/daily/bob", `"tokens":0,.*"next":{"allowed":true`)
		a.OK("POST /v1/take/credits/bob?cost=30")
		a.Want("GET /v1/usage?org=bob", `"why":"The balance of daily, then credits is used up; daily resets at 20`)
	})
}

func TestErrorsDoNotRepeatASecret(t *testing.T) {
	const limits = `
limits:
  - {name: quota, key: {header: Key, hash: true}, capacity: 9, window: day}
  - {name: address, key: ip, capacity: 9, window: day}
plans: {pro: {quota: 50}, team: {quota: 90}}`
	asKey := []string{"key,plan\n$,pro\n$,team", "customer,plan\nkye=$,pro", "customer,plan\n$,pro", "plan,key\npro,,$", "GET /-/plans/$", "POST /-/erase/=$"}
	misplaced := []string{"key,plan\npro,$", "key,quota\n5,$", "key,quota.refill_rate\n5,$", "key,blocked,blocked_until\na,b,$", "key,blocked,blocked_for\na,b,$",
		"POST /v1/take/$/quota", "POST /v1/take/address?ip=$", "POST /v1/settle/$?used=1", "GET /v1/usage?$=key", "GET /-/plans/$==", "GET /-/usage?limit=$",
		"DELETE /v1/topup/quota/a?id=$", "POST /v1/take/quota/a?$", "POST /v1/take/quota?$", "POST /v1/reserve/quota?$&cost=1", "GET /v1/buckets/quota?$",
		"POST /v1/topup/$/quota?tokens=1", "POST /v1/topup/quota?$", "POST /v1/take/quota?$==", "POST /v1/take/quota/a?cost=$", "POST /v1/reserve/quota/a?cost=1&ttl=$",
		"key,quota\na,5 until $", "key,quota\na,5 for $", "ip,plan\n$,pro"}
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		for secret, requests := range map[string][]string{"hunter": asKey, "sk-example": misplaced, "0a1b2c3d4e5f6a7b8c9d": misplaced, "Live_QwErTyUiOpAsDfGh": misplaced} {
			for _, request := range requests {
				call, body := strings.ReplaceAll(request, "$", secret), ""
				if strings.Contains(call, "\n") {
					call, body = "POST /-/plans", call
				}
				if status, got := nodes[0].Try(call, body); status/100 != 4 || strings.Contains(strings.ToLower(got), strings.ToLower(secret)) {
					t.Errorf("%q: %d %s", request, status, got)
				}
			}
		}
		nodes[0].Want("POST /v1/take/requests-per-minute/a", "requests-per-minute")
	})
}
