package bans

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// list returns the bans that match a query, and checks their number.
func list(o *harness.Operator, query string, total int) []api.Ban {
	o.T.Helper()
	var all api.Bans
	body := o.Do("GET /v1/bans"+query, "")
	if err := json.Unmarshal([]byte(body), &all); err != nil || all.Total != total {
		o.T.Fatalf("%s lists %.500s for %q, want %d bans: %v", o.Config.Node, body, query, total, err)
	}
	return all.Bans
}

func TestEveryNodeListsTheTimeOfRetryAfter(t *testing.T) {
	seeds.SkipSlow(t)
	const ban = "count_when: {path: /trap}, "
	for _, kind := range []string{
		ban + "refill_rate: 1/h", ban + "window: 30m", ban + "window: 2h, sliding: true", ban + "refill_rate: 1/h, lockout: 10m",
		ban + "refill_rate: 1/10s, lockout: [1h, 2h]", "refill_rate: 1/h, lockout: 10m", "refill_rate: 1/m, lockout: 1h, strict: true",
	} {
		t.Run(kind, func(t *testing.T) {
			harness.Story(t, 3, "limits: [{name: site, key: ip, capacity: 1, "+kind+"}]", func(_ *memnet.Network, nodes []*harness.Operator) {
				compare := func() {
					for _, o := range nodes {
						time.Sleep(time.Second)
						listed := list(o, "", 1)[0].Until.Sub(o.Now())
						if wait := expect(o, scanner, "GET /", 429); (wait - listed).Abs() > 2*time.Second {
							t.Errorf("%s lists %v, but Retry-After is %v", o.Config.Node, listed, wait)
						}
					}
				}
				time.Sleep(10 * time.Second)
				expect(nodes[0], scanner, "GET /trap", 200)
				if !strings.HasPrefix(kind, ban) {
					list(nodes[0], "", 0)
					expect(nodes[0], scanner, "GET /", 429)
				}
				compare()
				harness.RestartAfter(time.Minute, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
				compare()
				if got := nodes[1].Do("POST /v1/reset/site/"+scanner, ""); strings.Contains(got, "nothing_found") {
					t.Errorf("the reset of a ban: %s", got)
				}
				time.Sleep(time.Second)
				list(nodes[2], "", 0)
				nodes[2].Want("POST /v1/reset/site/"+scanner, `"nothing_found":true`)
			})
		})
	}
}

func TestTheListFollowsPlansAndIsBounded(t *testing.T) {
	alone(t, `
plans: {pro: {forever: 5}}
limits:
  - {name: forever, key: org, capacity: 1, window: lifetime, count_when: {status: 404}}
  - {name: many, key: ip, capacity: 1, refill_rate: 1/m, count_when: {status: 404}}
  - {name: tried, key: ip, capacity: 1, refill_rate: 1/h, shadow: true, count_when: {status: 404}}
  - {name: sized, capacity: 9, refill_rate: 9, sized_by: caller, lockout: 1h}
`, func(o *harness.Operator) {
		const sized = "POST /v1/take/sized/ann?capacity=1&refill_rate=1"
		o.OK("POST /v1/charge/forever/acme?cost=1", "POST /v1/charge/tried/"+scanner+"?cost=1", sized)
		o.Want(sized, "^429 ")
		for i := range 2500 {
			o.Adjust("many", fmt.Sprintf("198.18.%d.%d", i/256, i%256), 1)
		}
		o.Want("GET /v1/bans?n=2", `\[{"limit":"forever","key":"acme","state":"banned"},{"limit":"sized","key":"ann","state":"locked","until":"[^"]+"}\],"total":2503}`)
		list(o, "?key=198.18.1.0/24", 256)
		list(o, "?limit=tried", 1)
		o.Want("GET /v1/bans?limit=typo", "^404 ")
		o.OK("PUT /-/plans/org=acme?plan=pro")
		time.Sleep(61 * time.Second)
		if last := list(o, "", 2)[1]; last != (api.Ban{Limit: "tried", Key: scanner, State: "shadow"}) {
			t.Errorf("the last row is %+v", last)
		}
	})
}

func TestResetAcceptsListedKeys(t *testing.T) {
	for _, key := range []string{"ip", "[ip, org]", "{header: X-Org, hash: true}", "[ip, {header: X-Long}]", "{path: 1}"} {
		alone(t, "limits: [{name: site, capacity: 1, refill_rate: 1/h, count_when: {method: GET}, key: "+key+"}]", func(o *harness.Operator) {
			expect(o, "2001:db8::7", "GET /a%3Fb%2541", 200, "X-Org", "a|b%", "X-Long", strings.Repeat("x", 250))
			o.OK("POST /v1/reset/site/" + url.PathEscape(list(o, "", 1)[0].Key))
			list(o, "", 0)
		})
	}
}

func TestOneLineNamesWhatStartedABan(t *testing.T) {
	alone(t, `
groups: {site: [per-ip, trap, missing, stubborn]}
limits:
  - {name: per-ip, key: ip, capacity: 1, window: day, when: {path: /api}}
  - {name: trap, key: ip, capacity: 2, window: day, count_when: {path: /*.php}}
  - {name: missing, key: ip, capacity: 1, window: day, count_when: {status: 404}}
  - {name: stubborn, key: ip, capacity: 1, window: day, shadow: true, count_when: {denied_by: per-ip}}
`, func(o *harness.Operator) {
		o.Config.LogDenials = true
		o.Restart()
		wantLines := func(text string, want int) {
			o.T.Helper()
			if got := strings.Count(o.Log.String(), text); got != want {
				o.T.Errorf("%d lines have %q, want %d", got, text, want)
			}
		}
		expect(o, scanner, "GET /first.php", 200)
		expect(o, scanner, "GET /second.php?hunter2", 200)
		expect(o, scanner, "GET /third.php", 429)
		expect(o, visitor, "GET /api", 200)
		expect(o, visitor, "PUT /api", 429)
		observe(o, visitor, "GET /gone?hunter2", 404, 1)
		o.OK("POST /v1/charge/trap/192.0.2.8?cost=9", "POST /v1/charge/trap/192.0.2.9?cost=2&idempotency_key=a")
		embedded := o.Middleware(middleware.Config{Limit: "missing", ConfiguredKeys: true, OnFailure: middleware.FailClosed})(http.NotFoundHandler())
		embedded.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(o.T.Context(), http.MethodGet, "/lost?hunter2", nil))
		time.Sleep(2 * time.Second)
		wantLines("msg=banned ", 6)
		wantLines(`limit=trap key=203.0.113.7 shadow=false by=request method=GET host="" path=/second.php ip=203.0.113.7`, 1)
		wantLines("limit=stubborn key=203.0.113.8 shadow=true by=denied_by method=PUT", 1)
		wantLines(`by=status status=404 method=GET host="" path=/gone `, 1)
		wantLines("by=status status=404 method=GET host=example.com path=/lost ", 1)
		wantLines("by=charge\n", 2)
		wantLines("hunter2", 0)
		o.Want(`POST /v1/observe/missing {"responses":[]}`, `"logged_attributes":\["method","path"\]`)

		time.Sleep(time.Microsecond) // leave the instant of a tick
		for i := range 1200 {
			o.Adjust("missing", fmt.Sprintf("198.18.%d.%d", i/256, i%256), 1)
		}
		time.Sleep(time.Second)
		wantLines("msg=banned ", 106)
		time.Sleep(15 * time.Second)
		wantLines("msg=banned ", 1006)
		wantLines(" count=200\n", 1)
	})
}
