package envoy_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// withRules returns c with the limits and Envoy rules of a config file.
func withRules(t *testing.T, c config.Config, text string) config.Config {
	t.Helper()
	file, warnings, err := config.Parse("edge.yaml", []byte(text))
	if err != nil || len(warnings) > 0 {
		t.Fatal(warnings, err)
	}
	c.Limits, c.Envoy = file.Limits, file.Envoy
	return c
}

const treeRules = `
limits:
  - {name: two, capacity: 2, window: lifetime}
  - {name: five, capacity: 5, refill_rate: 5/d}
  - {name: nine, capacity: 9, refill_rate: 9/d}
  - {name: trial, capacity: 1, window: lifetime, shadow: true}
  - {name: counted, capacity: unlimited}
  - {name: closed, capacity: 0, window: minute}
  - {name: overrides, capacity: 100, refill_rate: 100, sized_by: caller}
envoy:
  overrides: overrides
  domains:
    empty: []
    edge:
      - {match: [{key: path, value: "/star/*"}], limit: nine}
      - {match: [{key: path, pattern: "/api/*/items*"}], limit: two}
      - {match: [{key: path, pattern: "/files/*", shared: true}], limit: five}
      - {match: [{key: path, pattern: "/files/*", shared: true}, {key: user}], limit: two}
      - {match: [{key: user, value: admin}], prefix: true, exempt: true}
      - {match: [{key: user, value: robot}], unlimited: true, replaces: nine}
      - {match: [{key: user}], limit: five, replaces: [two]}
      - {match: [{key: user}, {key: path}], limit: five}
      - {match: [{key: plan}], limit: nine, replaces: five}
      - {match: [{key: trial}], limit: trial, report_shadow: true}
      - {match: [{key: counted}], limit: counted}
      - {match: [{key: closed}], limit: closed}
      - {match: [{key: usage}], limit: nine, charge: true}
`

func TestPatternsCountEachValueUnlessShared(t *testing.T) {
	a := fixture.NewEnvoyClient(t, harness.StartNode(t, withRules(t, fixture.Config(t), treeRules)).GRPCAddr)
	a.Expect("OK: OK 1/2", a.Ask("edge", fixture.Descriptor("path", "/api/a/b/items")))
	a.Expect("OK: OK 0/2", a.Ask("edge", fixture.Descriptor("path", "/api/a/b/items")))
	a.Expect("OK: OK 1/2", a.Ask("edge", fixture.Descriptor("path", "/api//items/7")))
	a.Expect("OK: OK", a.Ask("edge", fixture.Descriptor("path", "/api/items")))

	a.Expect("OK: OK 4/5", a.Ask("edge", fixture.Descriptor("path", "/files/a")))
	a.Expect("OK: OK 3/5", a.Ask("edge", fixture.Descriptor("path", "/files/b")))
	a.Expect("OK: OK 1/2", a.Ask("edge", fixture.Descriptor("path", "/files/a", "user", "alice")))
	a.Expect("OK: OK 0/2", a.Ask("edge", fixture.Descriptor("path", "/files/b", "user", "alice")))
	a.Expect("OK: OK 1/2", a.Ask("edge", fixture.Descriptor("path", "/files/b", "user", "bob")))

	a.Expect("OK: OK", a.Ask("edge", fixture.Descriptor("path", "/star/a")))
	a.Expect("OK: OK 8/9", a.Ask("edge", fixture.Descriptor("path", "/star/*")))
}

func TestAnExemptRequestHasMatchedARule(t *testing.T) {
	n := harness.StartNode(t, withRules(t, fixture.Config(t), treeRules))
	a := fixture.NewEnvoyClient(t, n.GRPCAddr)
	a.Ask("edge", fixture.Descriptor("unknown", "x"), fixture.Descriptor("user", "admin"))
	body := fixture.Call(t, "GET", "http://"+n.MetricsAddr+"/metrics", "").Text
	for _, want := range []string{`{reason="exempt"} 1`, `{reason="no_rule"} 0`} {
		if !strings.Contains(body, "\nopenclaw_envoy_unlimited_requests_total"+want+"\n") {
			t.Errorf("openclaw_envoy_unlimited_requests_total lacks %s", want)
		}
	}
}

func TestExemptAndUnlimitedRulesCountNothing(t *testing.T) {
	a := fixture.NewEnvoyClient(t, harness.StartNode(t, withRules(t, fixture.Config(t), treeRules)).GRPCAddr)
	a.Expect("OK: OK OK OK 4/5", a.Ask("edge", fixture.Hits(99, fixture.Descriptor("user", "admin")), fixture.Descriptor("user", "admin", "path", "/"), fixture.Descriptor("user", "bob", "path", "/")))
	r := a.Ask("edge", fixture.Hits(99, fixture.Descriptor("user", "robot")))
	a.Expect("OK: OK", r)
	if r.Statuses[0].LimitRemaining != 1<<32-1 || len(r.ResponseHeadersToAdd) > 0 {
		t.Errorf("unlimited: %v", r)
	}
}

func TestZeroAndUnlimitedCapacitiesInAStatus(t *testing.T) {
	a := fixture.NewEnvoyClient(t, harness.StartNode(t, withRules(t, fixture.Config(t), treeRules)).GRPCAddr)
	a.Expect("OVER_LIMIT: OVER_LIMIT 0/0", a.Ask("edge", fixture.Descriptor("closed", "x")))
	r := a.Ask("edge", fixture.Descriptor("counted", "x"))
	a.Expect("OK: OK", r)
	if r.Statuses[0].LimitRemaining != 1<<32-1 {
		t.Errorf("unlimited: %v", r)
	}
}

func TestSkippedLimitsAllowEveryKindOfHit(t *testing.T) {
	a := fixture.NewEnvoyClient(t, harness.StartNode(t, withRules(t, fixture.Config(t), `
limits: [{name: posts, capacity: 2, window: lifetime, when: {method: POST}}]
envoy: {domains: {edge: [{match: [{key: user}], prefix: true, limit: posts, charge: true, report_shadow: true}]}}`)).GRPCAddr)
	call := func(method string) *fixture.DescriptorPB {
		return fixture.Descriptor("user", "alice", "method", method)
	}
	a.Expect("OK: OK OK OK", a.Ask("edge", call("GET"), fixture.Hits(5, call("GET")), fixture.GivenBack(1, call("GET"))))
	a.Expect("OK: OK OK 1/2", a.Ask("edge", fixture.Hits(5, call("GET")), call("POST")))
}

func TestReplacedLimitsAreSkipped(t *testing.T) {
	a := fixture.NewEnvoyClient(t, harness.StartNode(t, withRules(t, fixture.Config(t), treeRules)).GRPCAddr)
	items, alice, plan := fixture.Descriptor("path", "/api/1/items"), fixture.Descriptor("user", "alice"), fixture.Descriptor("plan", "pro")
	a.Expect("OK: OK OK 4/5", a.Ask("edge", items, alice))
	a.Expect("OK: OK 3/5 OK", a.Ask("edge", alice, items))
	// The rule for the plan replaces the rule for alice. Although replaced, the rule for alice
	// still replaces the rule for items.
	a.Expect("OK: OK OK OK 8/9", a.Ask("edge", items, alice, plan))
	a.Expect("OK: OK OK", a.Ask("edge", plan, fixture.Descriptor("user", "robot")))
	a.Expect("OK: OK 1/2", a.Ask("edge", items))
}

func TestReportShadowShowsTheLimit(t *testing.T) {
	a := fixture.NewEnvoyClient(t, harness.StartNode(t, withRules(t, fixture.Config(t), treeRules)).GRPCAddr)
	for range 2 {
		a.Expect("OK: OK 0/1", a.Ask("edge", fixture.Descriptor("trial", "x")))
	}
}

func TestOverridesSkipTheRulesOfAKnownDomain(t *testing.T) {
	a := fixture.NewEnvoyClient(t, harness.StartNode(t, withRules(t, fixture.Config(t), treeRules)).GRPCAddr)
	daily := func(entries ...string) *fixture.DescriptorPB {
		d := fixture.Descriptor(entries...)
		d.Limit = &fixture.OverridePB{RequestsPerUnit: 1, Unit: typev3.RateLimitUnit_DAY}
		return d
	}
	a.Expect("OK: OK 0/1", a.Ask("edge", daily("user", "admin")))
	a.Expect("OVER_LIMIT: OVER_LIMIT 0/1", a.Ask("edge", daily("user", "admin")))
	a.Expect("OK: OK 0/1", a.Ask("edge", daily("other", "admin")))
	a.Expect("OK: OK 0/1", a.Ask("empty", daily("user", "admin")))
	a.Expect("OK: OK", a.Ask("unknown", daily("user", "admin")))
}

func jsonCall(key, more string) string {
	return `{"domain":"edge","descriptors":[{"entries":[{"key":"` + key + `","value":"x"}]` + more + `}]}`
}

func TestJSONAndHealthEndpointsOfEnvoysService(t *testing.T) {
	n := harness.StartNode(t, withRules(t, fixture.Config(t), treeRules))
	for _, c := range []struct {
		body   string
		status int
		want   string
	}{
		{jsonCall("user", `,"hits_addend":4`), 200, `"limitRemaining":1`},
		{jsonCall("user", ""), 200, `"overallCode":"OK"`},
		{jsonCall("user", ""), 429, `"overallCode":"OVER_LIMIT"`},
		{jsonCall("user", `,"hits":1`), 400, "invalidJSON"},
		{"", 400, "invalidJSON"},
		{`{"domain":"edge"}`, 400, "nodescriptors"},
	} {
		if r := n.Call(t, "POST", "/json", c.body); r.StatusCode != c.status || !strings.Contains(strings.ReplaceAll(r.Text, " ", ""), c.want) {
			t.Errorf("%s: %d %s", c.body, r.StatusCode, r.Text)
		}
	}
	if r := n.Call(t, "GET", "/healthcheck", ""); r.StatusCode != 200 || r.Text != "OK" {
		t.Errorf("/healthcheck: %d %q", r.StatusCode, r.Text)
	}
	watch, err := grpc_health_v1.NewHealthClient(fixture.DialGRPC(t, n.GRPCAddr)).Watch(t.Context(), &grpc_health_v1.HealthCheckRequest{Service: "ratelimit"})
	for r := (*grpc_health_v1.HealthCheckResponse)(nil); r.GetStatus() != grpc_health_v1.HealthCheckResponse_SERVING; r, err = watch.Recv() {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestHealthcheckFailsUntilTheNodeIsReady(t *testing.T) {
	s := harness.IdleServer(t, fixture.Config(t))
	s.State = func() (api.State, string) { return "starting", "not yet" }
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest("GET", "/healthcheck", nil))
	if w.Code != 500 {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestJSONNeedsTheTokenForCreditsAndCharges(t *testing.T) {
	for _, require := range []bool{false, true} {
		c := withRules(t, fixture.WithTokens(t), treeRules)
		c.APIRequireToken = require
		s := harness.IdleServer(t, c)
		for body, open := range map[string]bool{
			jsonCall("user", ""): !require, jsonCall("user", `,"isNegativeHits":true`): false, jsonCall("usage", `,"hitsAddend":1`): false,
		} {
			for _, token := range []string{"", fixture.ClientsToken} {
				r, w, want := httptest.NewRequest("POST", "/json", strings.NewReader(body)), httptest.NewRecorder(), 401
				r.Header.Set("Authorization", "Bearer "+token)
				if open || token != "" {
					want = 200
				}
				s.ServeHTTP(w, r)
				if w.Code != want {
					t.Errorf("require_token %v, token %q, %s: %d %s", require, token, body, w.Code, w.Body)
				}
			}
		}
	}
}
