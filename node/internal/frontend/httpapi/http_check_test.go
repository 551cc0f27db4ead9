package httpapi_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// checkServer returns a server with a limit for every kind of key. Its node does not run, so buckets do not refill.
func checkServer(t testing.TB, adjust ...func(*config.Config)) *harness.Server {
	t.Helper()
	c := fixture.Config(t)
	c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	c.Limits = nil
	for name, key := range map[string]string{
		"user": "header=X-User-ID", "api": "header=Authorization,hash", "token": "header=X-Token,hash", "ip": "ip", "net": "ip=48",
		"path": "path=2", "all": "global", "route": "header=X-User-ID+method+path=1", "keyless": "", "newer": "ip+moon=full",
	} {
		c.Limits = append(c.Limits, crdt.Definition{Name: name, Capacity: 10 * crdt.Token, Rate: fixture.MustRate(t, "1"), MaxBuckets: 1000, Key: key})
	}
	for _, f := range adjust {
		f(&c)
	}
	return harness.IdleServer(t, c)
}

// askCheck sends a check from a proxy at 10.0.0.1. headers alternates between names and values.
func askCheck(s *harness.Server, path string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest("GET", path, nil)
	r.RemoteAddr = "10.0.0.1:1234"
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

// takenFrom returns the number of tokens that have been taken from a key, summed over all slots of its bucket.
func takenFrom(t testing.TB, s *harness.Server, limit, key string) (sum int) {
	t.Helper()
	b, err := s.Node.Look(limit, key)
	if err != nil {
		t.Fatal(err)
	}
	for _, slot := range b.Slots {
		sum += int(slot.Taken / crdt.Token)
	}
	return sum
}

func hashed(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])[:32]
}

func TestACheckTakesFromTheKeyThatTheLimitSays(t *testing.T) {
	s := checkServer(t)
	for _, c := range []struct {
		limit, key string
		headers    []string
	}{
		{"user", "alice", []string{"X-User-ID", "alice"}},
		{"user", "a b/c?", []string{"x-user-id", "a b/c?"}},
		{"user", hashed(strings.Repeat("x", 256)), []string{"X-User-ID", strings.Repeat("x", 256)}},
		{"user", hashed("\xff"), []string{"X-User-ID", "\xff"}},
		{"token", hashed("s3cret"), []string{"X-Token", "s3cret"}},
		{"token", hashed(strings.Repeat("x", 1000)), []string{"X-Token", strings.Repeat("x", 1000)}},
		{"api", hashed("s3cret"), []string{"Authorization", "Bearer s3cret"}},
		{"api", hashed("s3cret"), []string{"Authorization", "bEARER   s3cret"}},
		{"api", hashed("s3cret"), []string{"Authorization", "s3cret"}},
		{"ip", "203.0.113.7", []string{"X-Forwarded-For", "1.1.1.1, 203.0.113.7"}},
		{"net", "2001:db8:1::/48", []string{"X-Forwarded-For", "2001:db8:1:2::1"}},
		{"net", "203.0.113.7", []string{"X-Forwarded-For", "203.0.113.7"}},
		{"ip", "10.0.0.1", []string{"X-Real-IP", "1.1.1.1", "Forwarded", "for=1.1.1.1"}},
		{"path", "/v1/users", []string{"X-Original-URI", "/v1/users/7?x"}},
		{"path", "/v1/users", []string{"X-Forwarded-Uri", "/v1//users"}},
		{"all", "global", nil},
		{"route", "alice|POST|/v1", []string{"X-User-ID", "alice", "X-Forwarded-Method", "POST", "X-Forwarded-Uri", "/v1/x"}},
		{"route", "alice|POST|/v1", []string{"X-User-ID", "alice", "X-Original-Method", "POST", "X-Original-URI", "/v1/y"}},
	} {
		before := takenFrom(t, s, c.limit, c.key)
		if w := askCheck(s, "/v1/check/"+c.limit, c.headers...); w.Code != 200 || w.Body.Len() > 0 {
			t.Errorf("%s %q: %d %s", c.limit, c.headers, w.Code, w.Body)
		}
		if after := takenFrom(t, s, c.limit, c.key); after != before+1 {
			t.Errorf("%s %q: %d taken from %q, want %d", c.limit, c.headers, after, c.key, before+1)
		}
	}
}

// A check has the headers of a take but no body, and consumes from the same bucket.
func TestACheckAnswersAsATakeWithoutItsBody(t *testing.T) {
	n := take100(t)
	for _, method := range []string{"GET", "POST"} {
		a := n.Call(t, method, "/v1/check/per-user", "", "X-User-ID", "alice")
		if a.StatusCode != 200 || a.Text != "" || a.ContentLength != 0 || a.Header.Get("Cache-Control") != "no-store" {
			t.Errorf("%s: %v %q", method, a.Response, a.Text)
		}
	}
	if take := n.Call(t, "POST", "/v1/take/per-user/alice?cost=98", ""); !strings.Contains(take.Text, `"remaining":0`) {
		t.Errorf("a take of what the checks left: %s", take.Text)
	}
	a := n.Call(t, "GET", "/v1/check/per-user", "", "X-User-ID", "alice")
	hasBody := a.Text != "" || a.ContentLength != 0
	hasLimitHeaders := strings.HasPrefix(a.Header.Get("RateLimit"), `"per-user";a=0;w=3`) && a.Header.Get("RateLimit-Policy") == `"per-user";q=100;w=3600`
	if a.StatusCode != 429 || hasBody || a.Header.Get("Retry-After") == "" || !hasLimitHeaders {
		t.Errorf("%v %q", a.Response, a.Text)
	}
	refuses(t, n, refusal{"DELETE /v1/check/per-user", "", 405, "supports GET, POST"})
	n.Scrape(t, `http_requests_total{method="GET",route="/v1/check/{limit}",status="429"} 1`,
		`http_requests_total{method="POST",route="/v1/check/{limit}",status="200"} 1`)
}

func TestARefusedCheckSaysWhatToDoAndTakesNothing(t *testing.T) {
	s := checkServer(t)
	alice := []string{"X-User-ID", "alice"}
	for _, c := range []struct {
		path    string
		headers []string
		status  int
		says    string
	}{
		{"/v1/check/user", nil, 400, "X-User-Id is missing"},
		{"/v1/check/user", []string{"X-User-ID", ""}, 400, "X-User-Id is missing"},
		{"/v1/check/user", []string{"X-User-ID", "alice", "X-User-ID", "bob"}, 400, "send it once"},
		{"/v1/check/api", nil, 400, "Authorization is missing"},
		{"/v1/check/path", nil, 400, "configure the proxy to set it"},
		{"/v1/check/path", []string{"X-Original-URI", "/a", "X-Forwarded-Uri", "/b"}, 400, "differ"},
		{"/v1/check/path", []string{"X-Original-URI", "/a", "X-Original-URI", "/b"}, 400, "send it once"},
		{"/v1/check/route", alice, 400, "X-Original-Method is missing"},
		{"/v1/check/keyless", alice, 400, "key: {header: X-User-ID}"},
		{"/v1/check/newer", alice, 501, "upgrade"},
		{"/v1/check/nope", alice, 404, "/v1/limits"},
		{"/v1/check/", alice, 400, "/v1/check/LIMIT"},
		{"/v1/check/user/alice", alice, 400, "/v1/check/LIMIT"},
		{"/v1/check", alice, 404, ""},
		{"/v1/check/user?cost=0", alice, 400, "must be an integer"},
		{"/v1/check/user?cost_header=", alice, 400, "name of a request header"},
		{"/v1/check/user?cost_header=X-Cost", append(alice, "X-Cost", "-1"), 400, "X-Cost must be an integer"},
		{"/v1/check/user?cost_header=X-Cost", append(alice, "X-Cost", "1", "X-Cost", "1"), 400, "send it once"},
	} {
		w := askCheck(s, c.path, c.headers...)
		fixture.CheckProblem(t, c.path, fixture.Answer{Response: w.Result(), Text: w.Body.String()}, c.status, c.says)
		if n := takenFrom(t, s, "user", "alice"); n != 0 {
			t.Fatalf("%s %q took %d", c.path, c.headers, n)
		}
	}
}

func TestTheCostOfACheckIsThatOfWhoConfiguredTheProxy(t *testing.T) {
	s := checkServer(t)
	taken := 0
	for _, c := range []struct {
		query, header string
		cost          int
	}{{"", "", 1}, {"", "5", 1}, {"?cost=2", "", 2}, {"?cost=2", "5", 2}, {"?cost_header=x-cost", "", 1},
		{"?cost_header=X-Cost", "2", 2}, {"?cost=3&cost_header=X-Cost", "1", 1}} {
		headers := []string{"X-User-ID", "alice"}
		if c.header != "" {
			headers = append(headers, "X-Cost", c.header)
		}
		askCheck(s, "/v1/check/user"+c.query, headers...)
		if taken += c.cost; takenFrom(t, s, "user", "alice") != taken {
			t.Errorf("%s with X-Cost %s took %d, want %d", c.query, c.header, takenFrom(t, s, "user", "alice")-taken+c.cost, c.cost)
		}
	}
}

// A secret key appears neither in the debug log, nor in a response, nor in the bucket keys, which are gossiped and stored.
func TestAnAPIKeyIsHashedBeforeItGoesAnywhere(t *testing.T) {
	var log bytes.Buffer
	s := checkServer(t, func(c *config.Config) {
		c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	const secret = "sk-live-51HxyzSECRET"
	var said strings.Builder
	for range 11 { // the last check is denied
		w := askCheck(s, "/v1/check/api", "Authorization", "Bearer "+secret)
		w.Result().Write(&said)
	}
	for _, headers := range [][]string{{"Authorization", secret, "Authorization", secret}, {"X-Token", secret, "X-Token", secret + "2"}} {
		askCheck(s, "/v1/check/api", headers...).Result().Write(&said)
		askCheck(s, "/v1/check/token", headers...).Result().Write(&said)
	}
	if all := log.String() + said.String(); strings.Contains(all, secret) {
		t.Errorf("the secret is in %s", all)
	}
	live := 0
	for _, l := range s.Node.Stats().Limits {
		live += l.Live
	}
	if live != 1 || takenFrom(t, s, "api", hashed(secret)) != 10 || !strings.Contains(said.String(), "429") {
		t.Errorf("%d buckets, %d taken of the hash's, answers %s", live, takenFrom(t, s, "api", hashed(secret)), said.String())
	}
}

func TestLegacyHeadersAreThereWhenAskedFor(t *testing.T) {
	for _, on := range []bool{false, true} {
		s := checkServer(t, func(c *config.Config) { c.LegacyHeaders = on })
		h := askCheck(s, "/v1/check/user?cost=4", "X-User-ID", "alice").Header()
		var wire strings.Builder // the header names are not in Go's canonical form, so Get does not find them
		h.Write(&wire)
		want := "Cache-Control: no-store\r\nRateLimit: \"user\";a=6;w=0;r=6;t=0\r\nRateLimit-Policy: \"user\";q=10;w=10\r\n"
		if on {
			want += "X-RateLimit-Limit: 10\r\nX-RateLimit-Remaining: 6\r\nX-RateLimit-Reset: 4\r\n"
		}
		if wire.String() != want {
			t.Errorf("legacy %v:\n%swant\n%s", on, wire.String(), want)
		}
	}
}

// A check does the work of a take, and also extracts the key. That does not allocate, unless the key has several parts or is longer than 32 bytes.
func TestACheckAllocatesNoMoreThanATake(t *testing.T) {
	s := checkServer(t, func(c *config.Config) {
		for i := range c.Limits {
			c.Limits[i].Capacity = crdt.MaxCapacity // so that no request is denied
		}
	})
	allocations := func(method, path string, headers ...string) float64 {
		r := httptest.NewRequestWithContext(context.Background(), method, path, nil)
		r.RemoteAddr = "10.0.0.1:1234"
		for i := 0; i < len(headers); i += 2 {
			r.Header.Add(headers[i], headers[i+1])
		}
		w := &discard{h: http.Header{}}
		return fixture.Allocations(func() { s.ServeHTTP(w, r) })
	}
	take := allocations("POST", "/v1/take/user/alice")
	for limit, headers := range map[string][]string{
		"user": {"X-User-Id", "alice"},
		"ip":   {"X-Forwarded-For", "1.1.1.1, 2001:db8:ffff:ffff::1, 10.0.0.9"},
		"api":  {"Authorization", "Bearer 0123456789012345678901234567890123456789"},
		"path": {"X-Original-Uri", "/v1/users/7?x=y"},
		"all":  nil,
	} {
		if n := allocations("GET", "/v1/check/"+limit, headers...); n > take {
			t.Errorf("%s: %v allocations, a take has %v", limit, n, take)
		}
	}
}

type discard struct{ h http.Header }

func (d *discard) Header() http.Header         { return d.h }
func (d *discard) WriteHeader(int)             {}
func (d *discard) Write(b []byte) (int, error) { return len(b), nil }

// If clients are refused because their proxy is not trusted, the log says so.
func TestAnUntrustedProxyIsNamed(t *testing.T) {
	c, log := fixture.FileConfig(t, "version: 1\nlimits:\n  - {name: per-ip, key: ip, capacity: 1, refill_rate: 1/h}\n"), new(bytes.Buffer)
	c.Logger = fixture.TextLogger(log)
	s := harness.IdleServer(t, c)
	for i := range 5 {
		r := httptest.NewRequest("GET", "/v1/check/per-ip", nil)
		r.Header.Set("X-Forwarded-For", "203.0.113.1")
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if (w.Code == 200) != (i == 0) {
			t.Errorf("%d: %d", i, w.Code)
		}
	}
	if n := strings.Count(log.String(), "not in trusted_proxies"); n != 1 {
		t.Errorf("%d lines:\n%s", n, log)
	}
	if !strings.Contains(s.Page(), "\nopenclaw_untrusted_proxy_refusals_total 4\n") {
		t.Error("the four refusals are not counted")
	}
}

func TestCheckOmitsHeadersOnlyIfAskedAndAllowed(t *testing.T) {
	s := checkServer(t)
	for query, want := range map[string]bool{"headers=denied": false, "cost=2&headers=denied": false, "headers=denied&cost=11": true, "": true, "headers=x": true, "xheaders=denied": true} {
		w := askCheck(s, "/v1/check/ip?"+query)
		if got := len(w.Header()) > 1; got != want || w.Header().Get("Cache-Control") != "no-store" {
			t.Errorf("%q: %d with %v", query, w.Code, w.Header())
		}
	}
}

// The proxy at 10.0.0.1 is not in trusted_proxies.
func TestACheckWithTheAPITokenCountsTheProxysClient(t *testing.T) {
	const token = "Bearer the-token-of-the-proxies"
	t.Setenv("TEST_API_TOKEN", strings.TrimPrefix(token, "Bearer "))
	const hops, client = "198.51.100.1, 203.0.113.1", "Bearer sk-1"
	for _, c := range []struct {
		name        string
		headers     []string
		address     string
		credentials string
	}{
		{"nginx", []string{"Authorization", token, "X-Client-Authorization", client}, "203.0.113.1", "sk-1"},
		{"Traefik", []string{"X-RateLimit-Authorization", token, "Authorization", client}, "203.0.113.1", "sk-1"},
		{"a client with a copy", []string{"Authorization", "Bearer sk-2", "X-Client-Authorization", client}, "10.0.0.1", "sk-2"},
		{"a wrong token", []string{"X-RateLimit-Authorization", token + "s", "Authorization", client}, "10.0.0.1", "sk-1"},
	} {
		s := checkServer(t, func(c *config.Config) { c.TrustedProxies, c.APITokenEnv = nil, "TEST_API_TOKEN" })
		for limit, key := range map[string]string{"ip": c.address, "api": hashed(c.credentials)} {
			w := askCheck(s, "/v1/check/"+limit, append(c.headers, "X-Forwarded-For", hops)...)
			if w.Code != 200 || takenFrom(t, s, limit, key) != 1 {
				t.Errorf("%s: the check of %s returns %d, and has not counted for %s", c.name, limit, w.Code, key)
			}
		}
		if w := askCheck(s, "/v1/check/api", "Authorization", token); w.Code != 400 {
			t.Errorf("a client without credentials gets %d", w.Code)
		}
	}
}
