package httpapi_test

import (
	"encoding/json"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

func refused(status int) bool { return status == 401 || status == 403 }

// If other machines can reach the node, or the Host header suggests DNS rebinding, a caller without
// a token can only take, check, and use the other public routes, such as the health checks.
func TestStrangersTakeAndCheckOnly(t *testing.T) {
	free := []string{"POST /json", "GET /healthcheck", "HEAD /healthcheck", "GET /openapi.json", "HEAD /openapi.json", "POST /v1/take/{limit}/{key}", "POST /v1/take", "GET /v1/check/{limit}", "HEAD /v1/check/{limit}", "POST /v1/check/{limit}",
		"GET /healthz", "HEAD /healthz", "GET /readyz", "HEAD /readyz", "GET /", "HEAD /", "GET /page/{file}", "HEAD /page/{file}"}
	for _, c := range []struct{ name, listens, host string }{
		{"another machine", "10.0.0.1:8080", "10.0.0.1:8080"},
		{"another machine, that says it is this one", "0.0.0.0:8080", "127.0.0.1:8080"},
		{"a name that leads to loopback", "127.0.0.1:8080", "evil.example:8080"},
	} {
		config := fixture.Config(t)
		config.HTTP, config.APIAllowAnonymous = c.listens, true
		s := harness.IdleServer(t, config)
		calls := everyCall(s)
		if len(calls) < 30 {
			t.Fatalf("only %d calls", len(calls))
		}
		for _, call := range calls {
			if w := fixture.Serve(s, call, c.host); refused(w.Code) == slices.Contains(free, call) {
				t.Errorf("%s: %s: %d %s", c.name, call, w.Code, w.Body)
			}
		}
	}
}

// everyCall returns the method and path of every route. It reads them from the request counters,
// which are all exported from the start.
func everyCall(s *harness.Server) (calls []string) {
	counter := regexp.MustCompile(`_http_requests_total{method="(\w+)",route="([^"]+)",status="200"}`)
	for _, m := range counter.FindAllStringSubmatch(s.Page(), -1) {
		calls = append(calls, m[1]+" "+m[2])
	}
	return calls
}

// Operator routes need a token even on loopback, because a local proxy may forward anybody's request.
func TestThisMachineAloneIsNoOperator(t *testing.T) {
	s := harness.IdleServer(t, fixture.Config(t))
	for _, call := range []string{"POST /-/refill?paused=false", "POST /-/reload", "GET /v1/top", "GET /v1/denials", "GET /v1/bans"} {
		if w := fixture.Serve(s, call, "127.0.0.1:8080"); w.Code != 401 || w.Header().Get("WWW-Authenticate") != "Bearer" || !strings.Contains(w.Body.String(), "operator.token") {
			t.Errorf("%s: %d %s", call, w.Code, w.Body)
		}
	}
}

// On loopback, the API works without any token setup. Cross-site requests are still rejected: a
// browser lets a web page send them, even though the page cannot read the response.
func TestOnLoopbackTheAPINeedsNoToken(t *testing.T) {
	s := harness.IdleServer(t, fixture.Config(t))
	for _, host := range []string{"127.0.0.1:8080", "[::1]:8080", "localhost", "LocalHost:8080", "[::ffff:127.0.0.1]:8080"} {
		if w := fixture.Serve(s, "POST /v1/credit/per-user/alice", host); w.Code != 200 {
			t.Errorf("%s: %d %s", host, w.Code, w.Body)
		}
	}
	if w := fixture.Serve(s, "POST /v1/credit/per-user/alice", "127.0.0.1:8080", "Sec-Fetch-Site", "cross-site"); w.Code != 403 {
		t.Errorf("a web page: %d", w.Code)
	}
}

func codeOf(w *httptest.ResponseRecorder) api.Code {
	var p api.Problem
	_ = json.Unmarshal(w.Body.Bytes(), &p) // other bodies have no code
	return p.Code
}

func TestTheCodeNamesAMissingToken(t *testing.T) {
	config := fixture.Config(t)
	config.HTTP, config.APIAllowAnonymous = "10.0.0.1:8080", true
	s := harness.IdleServer(t, config)
	for _, call := range everyCall(s) {
		if w := fixture.Serve(s, call, config.HTTP); refused(w.Code) != (codeOf(w) == "invalid_token") {
			t.Errorf("%s: %d %s", call, w.Code, w.Body)
		}
	}
}
