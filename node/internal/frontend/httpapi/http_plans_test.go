package httpapi_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// Support and billing staff assign a plan to a customer, read the usage, add a top-up, and block
// the customer.
func TestPlansOverHTTP(t *testing.T) {
	c := fixture.Config(t)
	file, _, err := config.Parse("", []byte(fixture.GatewayLimits+`
plans:
  free: {}
  scale: {requests: {capacity: 600, refill_rate: 10/d}, tokens: 50000000, gpu: 5}
`))
	if err != nil {
		t.Fatal(err)
	}
	c.Limits = file.Limits
	n := harness.StartNode(t, c)
	for i, c := range []struct {
		call, body string
		status     int
		says       string // a regular expression that the response must match
	}{
		{"PUT /-/plans/org=acme", `{"plan":"sclae"}`, 400, `unknown plan .*did you mean scale\?`},
		{"PUT /-/plans/og=acme", `{"plan":"scale"}`, 400, `no limit is keyed by og \(available keys: model, org, user\)`},
		{"PUT /-/plans/acme", `{"plan":"scale"}`, 400, `expected KEY=VALUE, as in org=acme \(available keys: model, org, user\)`},
		{"PUT /-/plans/org=acme", ``, 400, `an empty string removes a plan or block, and null removes an override`},
		{"PUT /-/plans/org=acme", `{"plan":"scale"}`, 200, `^{"customer":"org=acme","plan":"scale","changed":"20`},
		{"POST /v1/take/requests?org=acme&user=ann", ``, 200, `"remaining":599,"capacity":600`},
		{"PUT /-/plans/model=m1", `plan=scale`, 200, `"plan":"scale"`},
		{"POST /v1/reserve/chat?org=acme&user=ann&model=m1&tokens=4000&usd_micros=9000", ``, 200, `"limit":"gpu","key":"m1","cost":1,"remaining":4,"capacity":5`},
		{"POST /v1/topup/money?org=acme&usd_micros=500", ``, 200, `^{"limit":"money","key":"acme","tokens":500,"topped_up":500,"remaining":4991500,"capacity":5000000,"window":"year",`},
		{"POST /v1/topup/requests?org=acme&user=ann", ``, 400, `top-ups apply only to quotas`},
		{"POST /v1/topup/chat?org=acme", ``, 400, `is a group, but this operation requires a single limit`},
		{"GET /v1/usage?org=acme&user=ann", ``, 200, `^{"customers":\[{"customer":"org=acme","plan":"scale",[^}]*},{"customer":"user=ann","plan":""}\],"limits":\[` +
			`{"limit":"money","key":"acme","counts":"usd_micros","used":9000,"reserved":9000,"remaining":4991500,"capacity":5000000,"topped_up":500,"refill_rate":0,"window":"year","resets_at":"[^"]*","starts_at":"[^"]*",` +
			`"capacity_from":"default","next":{"allowed":true}},` +
			`{"limit":"requests","key":"acme\|ann","plan":"scale","used":2,"reserved":0,"remaining":598,"capacity":600,"refill_rate":[^}]*}},{"limit":"tokens",`},
		{"GET /v1/usage?og=acme", ``, 400, `no limit is keyed by og`},
		{"GET /v1/usage", ``, 400, `/v1/usage\?org=acme`},
		{"PUT /-/plans/org=acme", `{"blocked":"card \"declined\""}`, 200, `"plan":"scale","blocked":"card \\"declined\\""`},
		{"POST /v1/take/tokens?org=acme&tokens=5", ``, 403, `org=acme is blocked"`},
		{"POST /v1/reserve/chat?org=acme&user=ann&model=m1&tokens=4&usd_micros=9", ``, 403, `is blocked`},
		{"POST /v1/charge/tokens?org=acme&tokens=5", ``, 200, `"used":4005`},
		{"GET /-/plans", ``, 200, `{"customers":\[{"customer":"org=acme",.*{"customer":"model=m1"`},
		{"DELETE /-/plans/org=acme", ``, 200, `^{"customer":"org=acme","plan":"","changed":`},
		{"GET /-/plans/org=acme", ``, 200, `^{"customer":"org=acme","plan":"","changed":`},
		{"POST /v1/take/tokens?org=acme&tokens=5", ``, 200, `"remaining":995990,"capacity":1000000`},
	} {
		method, path, _ := strings.Cut(c.call, " ")
		if a := n.Call(t, method, path, c.body); a.StatusCode != c.status || !regexp.MustCompile(c.says).MatchString(a.Text) {
			t.Errorf("%d: %s: %d %s\nwant %d %s", i, c.call, a.StatusCode, a.Text, c.status, c.says)
		}
	}
	n.Call(t, "PUT", "/-/plans/org=acme", "blocked=unpaid")
	if a := n.Call(t, "GET", "/v1/check/money", "", "X-Org", "acme"); a.StatusCode != 429 || a.Header.Get("Retry-After") != "" || a.Header.Get("X-RateLimit-Blocked") != "true" {
		t.Errorf("a proxy that asks for a blocked customer gets %d, Retry-After %q", a.StatusCode, a.Header.Get("Retry-After"))
	}
}

// The read token grants access to read-only routes, and allows no changes.
func TestATokenForReading(t *testing.T) {
	c := fixture.WithTokens(t)
	t.Setenv("TEST_READ_TOKEN", "readers-0123456789")
	c.APIReadTokenEnv, c.APIRequireToken = "TEST_READ_TOKEN", true
	s := harness.IdleServer(t, c)
	for call, want := range map[string]int{
		"GET /v1/limits": 200, "GET /v1/buckets/per-user/alice": 200, "GET /v1/usage?ip=203.0.113.7": 200, "GET /v1/cluster": 200, "GET /v1/status": 200, "GET /v1/ratings": 200,
		"GET /v1/top": 401, "GET /-/plans": 401, "POST /v1/take/per-user/alice": 401, "POST /v1/credit/per-user/alice": 401, "POST /v1/topup/per-user/alice": 401,
	} {
		if w := fixture.Serve(s, call, "edge.example", "Authorization", "Bearer readers-0123456789"); w.Code != want {
			t.Errorf("%s: %d %s, want %d", call, w.Code, w.Body, want)
		}
	}
}
