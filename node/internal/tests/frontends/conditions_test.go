package frontends

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	edgeclient "github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/middleware"
)

const siteLimits = `
keys:
  user: {header: X-User-ID, lowercase: true}
  api_key: {query: api_key, hash: true}
  session: {cookie: sid, hash: true, lowercase: true}
limits:
  - {name: anonymous, key: ip, capacity: 1000, window: lifetime, unless: [{header: X-User-ID}, {path: /public/**}]}
  - {name: members, key: user, capacity: 1000, window: lifetime, when: {header: X-User-ID}}
  - {name: login, key: ip, capacity: 1000, window: lifetime, when: {method: POST, path: /login}}
  - {name: api, key: api_key, capacity: 1000, window: lifetime, when: {host: "*.api.example"}}
  - {name: cart, key: session, capacity: 1000, window: lifetime, when: {path: /cart/*, header: {X-Tier: [free, trial]}}}
groups:
  site: [anonymous, members, login, api, cart]
`

// middlewares returns the embedded and the remote middleware for a config, as functions that serve
// a request.
func (f *frontEnds) middlewares(cfg middleware.Config, transport http.RoundTripper) map[string]func(*http.Request) int {
	cfg.OnFailure, cfg.Logger = middleware.FailOpen, slog.New(slog.DiscardHandler)
	c, err := edgeclient.New(edgeclient.Config{Addr: "http://" + f.HTTPAddr, OnFailure: edgeclient.FailOpen, Timeout: fixture.CallTimeout, Logger: cfg.Logger,
		Transport: transport})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(c.Close)
	serve := func(wrap func(http.Handler) http.Handler) func(*http.Request) int {
		return func(r *http.Request) int {
			w := httptest.NewRecorder()
			wrap(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })).ServeHTTP(w, r)
			if w.Code == http.StatusOK && strings.Contains(r.RequestURI, "limited") && map[string][]string(w.Header())[api.HeaderRateLimit] == nil {
				f.t.Errorf("%s was not limited", r.RequestURI)
			}
			return w.Code
		}
	}
	return map[string]func(*http.Request) int{"embedded": serve(f.Middleware(cfg)), "client": serve(c.MiddlewareFor(cfg))}
}

// counted returns the limits that count an allowed take while send runs, in alphabetical order.
func (f *frontEnds) counted(send func()) string {
	before := map[string]uint64{}
	for _, l := range f.Stats().Limits {
		before[l.Name] = l.Allowed
	}
	send()
	var names []string
	for _, l := range f.Stats().Limits {
		if l.Allowed > before[l.Name] {
			names = append(names, l.Name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// everyWay returns the front ends that have the whole request, as functions that serve it with the
// group site.
func (f *frontEnds) everyWay(t *testing.T) map[string]func(*http.Request) int {
	ways := f.middlewares(middleware.Config{Limit: "site", ConfiguredKeys: true}, nil)
	ways["check"] = func(r *http.Request) int {
		in, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+f.HTTPAddr+"/v1/check/site", nil)
		if err != nil {
			t.Fatal(err)
		}
		in.Header = r.Header
		in.Header.Set("X-Forwarded-Method", r.Method)
		in.Header.Set("X-Forwarded-Host", r.Host)
		in.Header.Set("X-Forwarded-Uri", r.RequestURI)
		resp, err := fixture.Client.Do(in)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		return resp.StatusCode
	}
	ways["Node.Decide"] = func(r *http.Request) int {
		res, err := f.Decide(node.Request{Limit: "site", HTTP: r})
		if refusal := (*api.Refusal)(nil); errors.As(err, &refusal) {
			return refusal.Status
		}
		return map[bool]int{true: 200, false: 429}[res.Allowed]
	}
	return ways
}

func TestExpressionsQueriesAndCookiesOnEveryFrontEnd(t *testing.T) {
	f := startFrontEnds(t, `
limits:
  - {name: bots, key: ip, capacity: 1000, window: lifetime, when: {header: {User-Agent: {matches: "(?i)bot|crawl"}}}}
  - {name: search, key: ip, capacity: 1000, window: lifetime, when: {path: {matches: "^/(search|find)$"}, query: q}}
  - {name: session, key: {cookie: sid, hash: true}, capacity: 1000, window: lifetime, when: {cookie: sid}}
  - {name: visitor, key: ip, capacity: 1000, window: lifetime, unless: {cookie: sid}}
groups: {site: [bots, search, session, visitor]}
`)
	for way, send := range f.everyWay(t) {
		for request, want := range map[string]string{
			"GET a.example /search|User-Agent: ExampleBot/1": "200 bots visitor",
			"GET a.example /SEARCH/?q=a+b|Cookie: sid=s%3A1": "200 search session",
			"GET a.example /find?q[]=a|Cookie: sid=":         "200 search visitor",
			"GET a.example /find?q":                          "200 search visitor",
			"GET a.example /other?q=a|Cookie: a=b":           "200 visitor",
			"GET a.example /|Cookie: sid=1; sid=2":           "200 session",
		} {
			status := 0
			if got := f.counted(func() { status = send(fixture.SiteRequest(request)) }); fmt.Sprint(status, " ", got) != want {
				t.Errorf("%s, %s: %d %s, want %s", request, way, status, got, want)
			}
		}
	}
}

func TestConditionsSelectTheSameLimitsOnEveryFrontEnd(t *testing.T) {
	f := startFrontEnds(t, siteLimits)
	ways := f.everyWay(t)
	for _, c := range []struct {
		request, limits string
		status          int
	}{
		{request: "GET a.example /", limits: "anonymous"},
		{request: "GET a.example /|X-User-ID: Ann", limits: "members"},
		{request: "GET a.example /|X-User-ID: ", limits: "anonymous"},
		{request: "GET a.example /|X-User-ID: ann|X-User-ID: bob", status: 400},
		{request: "GET a.example /login", limits: "anonymous"},
		{request: "POST a.example /login?next=/", limits: "anonymous login"},
		{request: "POST a.example //LOGIN/", limits: "anonymous login"},
		{request: "POST a.example /%6cogin|X-User-ID: ANN", limits: "login members"},
		{request: "POST a.example /public/../login", limits: "anonymous login"},
		{request: "GET a.example /public/logo.png"},
		{request: "GET a.example /PUBLIC/logo.png", limits: "anonymous"},
		{request: "GET EU.api.example:443 /public?api_key=k%31", limits: "api"},
		{request: "GET eu.api.example /public", status: 400},
		{request: "GET eu.api.example /public?api_key=k1&api%5Fkey=k2", status: 400},
		{request: "GET a.example /cart/1|X-Tier: pro", limits: "anonymous"},
		{request: "GET a.example /cart/1|X-Tier: pro|X-Tier: free|Cookie: a=b; sid=S1", limits: "anonymous cart"},
		{request: "GET a.example /cart/1|X-Tier: free|Cookie: sid=s2|Cookie: sid=s3", limits: "anonymous cart"},
		{request: "GET a.example /cart/1|X-Tier: free", status: 400},
	} {
		for way, send := range ways {
			status := 0
			if got := f.counted(func() { status = send(fixture.SiteRequest(c.request)) }); got != c.limits || status != cmp.Or(c.status, 200) {
				t.Errorf("%s, %s: status %d with the limits %q, want %d with %q", c.request, way, status, got, cmp.Or(c.status, 200), c.limits)
			}
		}
	}
	for bucket, requests := range map[string]int{"members/ann": 2, "members/ANN": 2, "login/203.0.113.7": 4, "api/k1": 1, "cart/s1": 1, "cart?session=S1": 1} {
		if used := f.used(bucket); used != float64(requests*len(ways)) {
			t.Errorf("%s has used %v, want %d from each front end", bucket, used, requests)
		}
	}
}

func TestLimitsApplyIfTheCallerSuppliesNoAttributes(t *testing.T) {
	f := startFrontEnds(t, siteLimits)
	const all = "anonymous api cart login members"
	keys := map[string]string{"ip": "10.0.0.1", "user": "ann", "api_key": "k", "session": "s"}
	for way, send := range map[string]func(){
		"take":        func() { f.mustCall("POST", "/v1/take/site?ip=10.0.0.1&user=ann&api_key=k&session=s") },
		"Redis":       func() { f.redis.Do(t.Context(), "TAKE", "site", "ip=10.0.0.1", "user=ann", "api_key=k", "session=s") },
		"Node.Decide": func() { f.Decide(node.Request{Limit: "site", Keys: keys}) },
	} {
		if got := f.counted(send); got != all {
			t.Errorf("%s: %q", way, got)
		}
	}
	for want, headers := range map[string][]string{
		"login": {"X-Original-Method", "POST", "X-Original-URI", "/", "X-Forwarded-Uri", "/login"},
		"":      {"X-Original-Method", "POST", "X-Original-URI", "/", "X-Forwarded-Uri", "/"},
	} {
		var a fixture.Answer
		if got := f.counted(func() { a = f.Call(t, "GET", "/v1/check/login", "", headers...) }); got != want || a.StatusCode != 200 || (a.Header.Get(api.HeaderPolicy) == "") != (want == "") {
			t.Errorf("%q: %d %v with the limits %q", headers, a.StatusCode, a.Header, got)
		}
	}
	if got := f.counted(func() { f.Call(t, "GET", "/v1/check/login", "") }); got != "login" {
		t.Errorf("a check without attributes: %q", got)
	}
}

func TestMiddlewareNeedsOnlyTheKeysOfLimitsThatApply(t *testing.T) {
	f := startFrontEnds(t, siteLimits)
	keys := func(r *http.Request) map[string]string {
		return map[string]string{"ip": r.Header.Get("X-Forwarded-For"), "user": r.Header.Get("X-Account")}
	}
	for way, send := range f.middlewares(middleware.Config{Limit: "site", Keys: keys}, nil) {
		for request, want := range map[string]string{
			"GET a.example /": "200 anonymous",
			"GET a.example /|X-User-ID: 1|X-Account: Bo": "200 members",
			"GET a.example /|X-User-ID: 1":               "400 ",
			"GET a.api.example /?api_key=k":              "400 ", // the Keys function does not return api_key
		} {
			status := 0
			if got := f.counted(func() { status = send(fixture.SiteRequest(request)) }); fmt.Sprint(status, " ", got) != want {
				t.Errorf("%s, %s: %d %s, want %s", request, way, status, got, want)
			}
		}
	}
	if used := f.used("members/bo"); used != 2 {
		t.Errorf("bo has used %v", used)
	}
}

// The middleware of release 270fc67 sends the address as a default if the application chose no key.
func TestNodeChoosesTheKeyOfATakeWithADefault(t *testing.T) {
	f := startFrontEnds(t, `
limits:
  - {name: user, key: {header: X-User-ID}, capacity: 9, window: lifetime}
  - {name: address, key: ip, capacity: 9, window: lifetime}
  - {name: keyless, capacity: 9, window: lifetime}
  - {name: lower, key: {header: X-User-ID, lowercase: true}, capacity: 9, window: lifetime}
groups: {both: [user, address, keyless]}
`)
	for _, limit := range []string{"user", "address", "lower", "both"} {
		for range 2 {
			f.Call(t, "POST", "/v1/take/"+limit+"/127.0.0.1", "", api.HeaderRequest,
				"keys=auto&peer=127.0.0.1&header.x-user-id=Ann&header.x-forwarded-for=203.0.113.7")
		}
	}
	for _, bucket := range []string{"user/127.0.0.1", "address/127.0.0.1", "lower/ann", "user/Ann", "address/203.0.113.7", "keyless/127.0.0.1"} {
		if used := f.used(bucket); used != 2 {
			t.Errorf("%s has used %v, want 2", bucket, used)
		}
	}
}

func TestCostStandsForNoAmountWhenTheRestOfAGroupIsSkipped(t *testing.T) {
	f := startFrontEnds(t, `
limits:
  - {name: posts, key: ip, capacity: 9, window: lifetime, when: {method: POST}}
  - {name: budget, key: ip, capacity: 9, window: lifetime, counts: tokens}
groups: {both: [posts, budget]}
`)
	for _, send := range f.middlewares(middleware.Config{Limit: "both", ConfiguredKeys: true, Cost: 3}, nil) {
		send(fixture.SiteRequest("GET a.example /limited"))
	}
	if used := f.used("budget/203.0.113.7"); used != 0 {
		t.Errorf("the budget has used %v", used)
	}
}

// descriptionLog is an HTTP transport that records the api.HeaderRequest header, in which a
// client's middleware describes an incoming request.
type descriptionLog []string

func (l *descriptionLog) RoundTrip(r *http.Request) (*http.Response, error) {
	*l = append(*l, r.Header.Get(api.HeaderRequest))
	return fixture.Client.Transport.RoundTrip(r)
}

func TestClientDescribesOnlyWhatTheLimitsNeed(t *testing.T) {
	f := startFrontEnds(t, siteLimits)
	var sent descriptionLog
	send := f.middlewares(middleware.Config{Limit: "site", ConfiguredKeys: true}, &sent)["client"]
	const request = "GET a.example /limited?password=secret|Authorization: secret|Cookie: other=secret; sid=1"
	if got := f.counted(func() { send(fixture.SiteRequest(request)); send(fixture.SiteRequest(request)) }); got != "anonymous" || f.used("anonymous/203.0.113.7") != 2 {
		t.Errorf("two requests counted for %q", got)
	}
	const full = "cookie.sid=1&header.x-forwarded-for=203.0.113.7&header.x-tier=&header.x-user-id=&host=a.example&keys=auto&method=GET&path=%2Flimited&peer=127.0.0.1&query.api_key="
	if want := []string{"keys=auto&peer=127.0.0.1", full, full}; !slices.Equal(sent, want) {
		t.Errorf("sent %q\nwant %q", sent, want)
	}
	if status := send(fixture.SiteRequest("GET a.example /|X-Tier: " + strings.Repeat("x", forwarded.MaxDescribed))); status != 431 {
		t.Errorf("an oversized request gets %d", status)
	}
}

func TestNeedsOfKeysLeaveOutConditions(t *testing.T) {
	f := startFrontEnds(t, siteLimits)
	for limit, want := range map[string]string{"login": "header.x-forwarded-for, peer", "members": "header.x-user-id"} {
		a := f.Call(t, "POST", "/v1/take/"+limit, "", api.HeaderRequest, "keys=auto")
		if got := a.Header.Get(forwarded.HeaderKeyNeeds); got != want {
			t.Errorf("%s: the keys need %q, want %q", limit, got, want)
		}
	}
}

func TestTakeWithADescription(t *testing.T) {
	f := startFrontEnds(t, siteLimits)
	for _, c := range []struct {
		target, description string
		status              int
		needs               string
	}{
		{"login/10.0.0.1", "peer=10.0.0.2", 428, "method, path"},
		{"login/10.0.0.1", "keys=auto&method=GET&path=/", 428, "header.x-forwarded-for, method, path, peer"},
		{"login/10.0.0.1", "method=GET&path=/login&future=1", 204, ""},
		{"login/10.0.0.1", "method=GET&method=PUT&path=", 204, ""},
		{"login/10.0.0.1", "method=GET&method=POST&path=", 200, ""},
		{"login", "keys=auto&peer=10.0.0.1&header.x-forwarded-for=10.9.9.9&method=POST&path=/login", 200, ""},
		{"members", "header.x-user-id=ann", 422, ""},
		{"members/ann", "path=%zz", 400, ""},
		{"members/ann", "path=" + url.QueryEscape(strings.Repeat("/", forwarded.MaxDescribed/3)), 431, ""},
		{"nothing/ann", "keys=auto", 404, ""},
	} {
		a := f.Call(t, "POST", "/v1/take/"+c.target, "", api.HeaderRequest, c.description)
		if a.StatusCode != c.status || a.Header.Get(api.HeaderNeeds) != c.needs || c.status == 204 && a.Header.Get("Content-Length") != "" {
			t.Errorf("%s with %.80s: %d %v %s", c.target, c.description, a.StatusCode, a.Header, a.Text)
		}
	}
	if used := f.used("login/10.0.0.1"); used != 2 {
		t.Errorf("used %v, want 2", used)
	}
}

func TestDescriptorEntriesSupplyAttributes(t *testing.T) {
	f := startFrontEnds(t, `
limits:
  - {name: login, key: ip, capacity: 9, window: lifetime, when: {method: POST, path: /login}}
  - {name: free, key: ip, capacity: 9, window: lifetime, unless: {header: {X-Tier: pro}}}
groups: {site: [login, free]}
envoy:
  domains:
    edge:
      - {match: [{key: ip}, {key: method}, {key: path}, {key: x-tier}], limit: site}
      - {match: [{key: ip}], limit: site}
`)
	for entries, want := range map[string]string{
		"ip 10.0.0.1": "free login",
		"ip 10.0.0.1 method POST path //login?a x-tier pro": "login",
		"ip 10.0.0.1 method GET path /login x-tier free":    "free",
		"ip 10.0.0.1 method GET path /login x-tier pro":     "",
	} {
		got := f.counted(func() {
			r, err := f.envoy.Try(&ratelimitv3.RateLimitRequest{Domain: "edge", Descriptors: []*fixture.DescriptorPB{fixture.Descriptor(strings.Fields(entries)...)}})
			if err != nil || r.OverallCode != ratelimitv3.RateLimitResponse_OK || (r.Statuses[0].CurrentLimit == nil) != (want == "") {
				t.Errorf("%s: %v, %v", entries, r, err)
			}
		})
		if got != want {
			t.Errorf("%s: %q, want %q", entries, got, want)
		}
	}
}
