package accounts

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const viewedLimits = `limits:
  - {name: login, key: user, capacity: 5, refill_rate: 2, lockout: 30m}
  - {name: quota, key: org, capacity: 100, window: month}
  - {name: credits, key: {header: team}, capacity: 0, window: lifetime}
  - {name: calls, key: {header: app}, capacity: 1, in_flight: true}
  - {name: slow, key: {header: X-Slow}, capacity: 1, refill_rate: 1/1h, when: {path: /export, method: POST}}
  - {name: trial, key: org, capacity: 1, refill_rate: 1/1h, shadow: true}
  - {name: all, key: global, capacity: 1000, window: day}
plans: {pro: {quota: 5000, calls: 3}}`

func TestUsageSaysWhyRequestsAreDenied(t *testing.T) {
	harness.Story(t, 1, viewedLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		allowed := func(customer string) {
			t.Helper()
			a.Want("GET /v1/usage?"+customer, `"next":\{"allowed":true\}\}\](,"latest_top_ups":\{.*\}\]\})?\}\s*$`)
		}
		a.OK("POST /v1/take/login/ann?cost=5")
		a.Want("POST /v1/take/login/ann?cost=5", "^429")
		time.Sleep(time.Minute)
		a.Want("GET /v1/usage?user=ann", `"remaining":5,.*"reason":"rate_limited","retry_after_ms":17[34]\d{4}.*exceeded login and is locked out for another 2(9m|8m59s)`)
		a.Want("GET /v1/top", `"locked":1,"locked_keys":\[\{"limit":"login","key":"ann","locked_for_ms":17`)
		a.Want("GET /v1/stats", `"name":"login"[^}]*"locked":1`)
		a.OK("POST /v1/reset/login/ann")
		allowed("user=ann")
		a.Want("GET /v1/top", `"locked":0,"locked_keys":\[\]`)

		a.OK("POST /v1/take/trial/acme", "POST /v1/take/trial/acme")
		allowed("org=acme")
		a.OK("POST /v1/reserve/quota/acme?cost=100&ttl=10s")
		a.Want("GET /v1/usage?org=acme", `Open reservations hold the rest of quota`)
		a.OK("POST /v1/charge/quota/acme?cost=130")
		a.Want("GET /v1/usage?org=acme", `"capacity_from":"default","debt":130.*The quota quota is used up \(230 of 100\); it resets at 20`)
		a.OK("PUT /-/plans/org=acme?plan=pro")
		a.Want("GET /v1/usage?org=acme", `"capacity_from":"plan","next":\{"allowed":true`)
		a.OK("PUT /-/plans/org=acme?blocked=fraud")
		a.Want("GET /v1/usage?org=acme", `"blocked":true,"next":\{"allowed":false,"reason":"blocked".*"why":"org=acme is blocked \(fraud\)."`)

		a.Want("GET /v1/usage?team=red", `no balance in credits; it needs a top-up`)
		a.OK("POST /v1/topup/credits/red?tokens=1")
		allowed("team=red")

		a.OK("POST /v1/reserve/calls/one", "PUT /-/plans/app=two?plan=pro", "POST /v1/reserve/calls/two")
		a.Want("GET /v1/usage?app=one", `The concurrency limit calls is full, with 1 of 1 requests running`)
		a.Want("GET /v1/stats", `"name":"calls"[^}]*"live":2,"dry":1,"left":2,`)

		a.OK("POST /v1/take/slow/x")
		a.Want("GET /v1/usage?x-slow=x", `The rate limit slow \(for requests that match its conditions\) is exceeded; the next request is allowed in (1h|59m59s)\.`)
		a.Want("GET /v1/limits", `"keys":\["[Xx]-[Ss]low"\],"when":\["method is POST and path is /export"\]`)

		a.OK("POST /v1/take/all/x?cost=1000")
		a.Want("GET /v1/usage?user=bob", `The quota all \(shared by all customers\) is used up`)
	})
}

const conditionalLimits = `
limits:
  - {name: deny, key: ip, capacity: 0, when: {ip: [203.0.113.0/24, "2001:db8::/80"]}}
  - {name: outside, key: org, capacity: 0, unless: {ip: 10.0.0.0/8}}
  - {name: admin, key: ip, capacity: 0, when: {path: /admin, ip: 192.0.2.0/24}}
  - {name: bots, key: global, capacity: 0, when: {header: X-Bot}}
  - {name: daily, key: ip, capacity: 1, window: day, exempt: [10.0.0.0/8]}
  - {name: watched, key: ip, capacity: 0, shadow: true}`

func TestUsageBlamesOnlyLimitsThatApply(t *testing.T) {
	harness.Story(t, 1, conditionalLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("POST /v1/take/daily/10.0.0.9", "PUT /-/plans/ip=10.0.0.9?blocked=abuse")
		for _, tc := range []struct{ query, applies, why string }{
			{"ip=198.51.100.7", "admin:never bots:sometimes daily: deny:never", ""},
			{"ip=192.0.2.7", "admin:sometimes bots:sometimes daily: deny:never", ""},
			{"ip=2001:db8::/64", "admin:never bots:sometimes daily: deny:sometimes", ""},
			{"ip=::ffff:203.0.113.7", "admin:never bots:sometimes daily: deny:", "The limit deny applies to this address and allows no requests, because its capacity is 0."},
			{"org=acme", "bots:sometimes outside:sometimes", ""},
			{"org=acme&ip=10.0.0.1", "admin:never bots:sometimes daily:never deny:never outside:never", ""},
			{"org=acme&ip=198.51.100.7", "admin:never bots:sometimes daily: deny:never outside:", "The limit outside applies to this address and allows no requests, because its capacity is 0."},
			{"ip=10.0.0.9", "admin:never bots:sometimes daily:never deny:never", "ip=10.0.0.9 is blocked (abuse)."},
		} {
			var got struct {
				Limits, Shared []struct{ Limit, Applies string }
				Why            string
			}
			if err := json.Unmarshal([]byte(a.Do("GET /v1/usage?"+tc.query, "")), &got); err != nil {
				t.Fatal(err)
			}
			var rows []string
			for _, u := range slices.Concat(got.Limits, got.Shared) {
				rows = append(rows, u.Limit+":"+u.Applies)
			}
			slices.Sort(rows)
			if applies := strings.Join(rows, " "); applies != tc.applies || got.Why != tc.why {
				t.Errorf("%s has %s and the reason %q, want %s and %q", tc.query, applies, got.Why, tc.applies, tc.why)
			}
		}
	})
}

// A minority may not spend any tokens of a window that begins during a partition. The withheld
// tokens must not be shown as usage or debt.
func TestViewsTellAPartitionFromUsage(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, "limits: [{name: quota, key: org, capacity: 100, window: minute}]", func(net *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		harness.Partition(net, true, a.Machine, nodes[1].Machine, nodes[2].Machine)
		time.Sleep(time.Minute)
		a.Want("POST /v1/take/quota/acme", "^429")
		a.Want("GET /v1/usage?org=acme", `The cluster is partitioned, and this node may spend no more of quota, although only 0 of 100 are used`)
		a.Want("GET /v1/top", `"debt_keys":0`)
		a.Want("GET /v1/stats", `"name":"quota"[^}]*"used":0,`)
	})
}

func TestAKeyThatBecomesHashedIsNoLongerShown(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: quota, key: {header: Token, hash: false}, capacity: 100, window: day}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("PUT /-/plans/token=sk-secret?blocked=leaked")
		a.Reload(2, "limits: [{name: quota, key: {header: Token, hash: true}, capacity: 100, window: day}]")
		explicit := "token=sha256:" + hashOf("sk-secret")
		for _, call := range []string{"GET /v1/usage?" + explicit, "GET /-/plans", "POST /v1/take/quota/sk-secret", "POST /-/erase/" + explicit} {
			if got := a.Want(call, "token="+hashOf("sk-secret")); strings.Contains(got, "sk-secret") {
				t.Errorf("%s shows the key: %s", call, got)
			}
		}
	})
}

func TestAKnownCustomerKeepsTheSpacesInItsKey(t *testing.T) {
	harness.Story(t, 1, viewedLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("POST /v1/take/quota?org=ws%20", "POST /v1/take/quota?org=ws", "PUT /-/plans/org=ws%20?blocked=abuse", "POST /v1/take/quota?org=ws")
		a.Want("POST /v1/take/quota?org=ws%20", "^403")
		a.OK("POST /-/erase/org=ws%20")
		a.WantUsage("org=ws%20", 0, 0)
		a.WantUsage("org=ws", 2, 0)
		a.Want("PUT /-/plans/org=typed%20?plan=pro", `"customer":"org=typed"`)
	})
}

func TestAnImportWarnsOfTwoSpellingsOfACustomer(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: login, key: ip, capacity: 5, refill_rate: 1}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].Want("POST /-/plans ip,blocked\n192.0.2.4,abuse\n192.0.2.5,abuse\n::ffff:192.0.2.4,no\n", `^200 .*"line 4: this is the customer of line 2 in another spelling`)
	})
}

const twoQuotas = `
limits:
  - {name: domains, key: org, capacity: 1, window: lifetime}
  - {name: emails, key: org, capacity: 50, window: month}
  - {name: seats, key: org, capacity: 5, window: lifetime}`

func TestWhyNamesEveryLimitThatIsUsedUp(t *testing.T) {
	harness.Story(t, 1, twoQuotas, func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("POST /v1/take/domains/acme", "POST /v1/take/emails/acme?cost=50", "POST /v1/take/seats/acme")
		a.Want("GET /v1/usage?org=acme", `"why":"The quota domains is used up [^.]*\. The quota emails is used up [^.]*\."`)
		a.OK("PUT /-/plans/org=acme?blocked=fraud")
		a.Want("GET /v1/usage?org=acme", `"why":"org=acme is blocked \(fraud\)\. Nothing is left of domains\. Nothing is left of emails\."`)
	})
}
