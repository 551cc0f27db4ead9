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

// bothPaths sends a request over a new connection of the fast path, and to the handler of net/http.
// It returns the statuses.
func bothPaths(t *testing.T, n harness.Running, call, body string, headers ...string) (statuses [2]int) {
	method, path, _ := strings.Cut(call, " ")
	for i, more := range [][]string{nil, {"Pragma", "no-cache"}} { // the fast path hands that header over
		fixture.Client.CloseIdleConnections()
		statuses[i] = n.Call(t, method, path, body, slices.Concat(headers, more)...).StatusCode
	}
	return statuses
}

func TestAForwardedRequestIsNotLocal(t *testing.T) {
	n := harness.StartNode(t, slow(t))
	for _, header := range []string{"X-Forwarded-For", "Forwarded", "X-Real-IP", "X-Forwarded-Proto", "Via"} {
		vote := map[bool]int{true: 200, false: 403}[header == "X-Forwarded-For"]
		for call, want := range map[string]int{
			"POST /v1/topup/per-user/ann?tokens=5":          403,
			"POST /v1/credit/per-user/ann":                  403,
			"POST /v1/reserve/per-user/ann":                 403,
			"GET /v1/usage?X-User-ID=ann":                   403,
			"GET /v1/ratings/tea":                           403,
			"POST /v1/observe/per-ip/192.0.2.1?status=404":  403,
			"POST /v1/observe/per-ip?status=404&ip=1.2.3.4": 403,
			"POST /v1/observe/per-ip":                       403,
			"POST /v1/observe/per-ip?status=404":            200,
			"POST /v1/take/per-user/ann":                    200,
			"POST /v1/ratings/tea":                          vote,
		} {
			body := map[bool]string{true: `{"vote":1}`}[call == "POST /v1/ratings/tea"]
			if got := bothPaths(t, n, call, body, header, "203.0.113.7"); got != [2]int{want, want} {
				t.Errorf("%s with %s: %v, want %d", call, header, got, want)
			}
		}
	}
}

func TestAPageOfAnotherOriginSpendsNothing(t *testing.T) {
	n := harness.StartNode(t, slow(t))
	calls := map[string]string{
		"POST /v1/take/per-user/ann": "",
		"POST /v1/take":              `{"takes":[{"limit":"per-user","key":"ann"}]}`,
		"POST /json":                 `{"domain":"edge","descriptors":[{"entries":[{"key":"user","value":"ann"}]}]}`,
		"GET /v1/check/per-ip":       "",
		"POST /v1/check/per-ip":      "",
		"POST /v1/ratings/tea":       `{"vote":1,"rater":"ann"}`,
	}
	for _, c := range []struct {
		headers []string
		want    int
	}{
		{[]string{"Sec-Fetch-Site", "cross-site"}, 403},
		{[]string{"Sec-Fetch-Site", "same-site", "Origin", "http://127.0.0.1:1"}, 403},
		{[]string{"Origin", "https://other.example"}, 403},
		{[]string{"Origin", "null"}, 403},
		{[]string{"Sec-Fetch-Site", "same-origin", "Origin", "http://" + n.HTTPAddr}, 200},
		{[]string{"Origin", "http://" + n.HTTPAddr}, 200},
		{[]string{"Sec-Fetch-Mode", "cors"}, 200}, // Node.js
		{[]string{"Origin", "https://other.example", "Authorization", fixture.OperatorBearer(t, &n.Config)}, 200},
	} {
		for call, body := range calls {
			if got := bothPaths(t, n, call, body, c.headers...); got != [2]int{c.want, c.want} {
				t.Errorf("%s with %q: %v, want %d", call, c.headers, got, c.want)
			}
		}
	}
	for _, proxy := range [][]string{{"X-Forwarded-For", "203.0.113.7"}, {"X-Original-URI", "/"}, {"Connection", "close"}} {
		headers := append([]string{"Sec-Fetch-Site", "cross-site", "Origin", "https://other.example"}, proxy...)
		if got := bothPaths(t, n, "GET /v1/check/per-ip", "", headers...); got != [2]int{200, 200} {
			t.Errorf("a proxy's check with %q: %v", proxy, got)
		}
	}
	s := harness.IdleServer(t, fixture.Config(t))
	if w := fixture.Serve(s, "POST /v1/take/per-user/ann", "other.example:8080", "Origin", "http://other.example:8080"); w.Code != 403 {
		t.Errorf("a page whose name leads to loopback: %d", w.Code)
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
