package frameworks

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const (
	clientDir = "../../../node/client"
	token     = "the-api-token-of-the-tests"
	jwtSecret = "the-secret-that-signs-the-tests-jwts"
	patience  = time.Minute

	limits = `
version: 1
legacy_headers: true
keys: {org: {header: X-Org}}
jwt: {secret_env: TEST_JWT_SECRET}
limits:
  - {name: signed-in, key: {claim: sub}, capacity: 2, window: lifetime, when: {claim: sub}}
  - {name: by-address, key: ip, capacity: 2, window: lifetime}
  - {name: roomy, key: ip, capacity: 1000, window: lifetime}
  - {name: per-org, key: org, capacity: 2, refill_rate: 1/d}
  - {name: org-when, key: org, capacity: 2, refill_rate: 1/d, unless: {path: /address-when/other}}
  - {name: two, capacity: 2, window: lifetime}
  - {name: sized, key: ip, capacity: 100, refill_rate: 100, sized_by: caller}
  - {name: exact, key: ip, capacity: 2, window: lifetime, strict: true}
  - {name: guesses, key: ip, capacity: 2, window: lifetime, when: {path: /failed/login}}
  - {name: route, key: ip, capacity: 1, window: lifetime, when: [{path: [/login, /mounted/full]}, {host: admin.example.com}]}
  - {name: private, key: ip, capacity: 3, window: lifetime, unless: {path: [/public, /mounted/exempt]}}
  - {name: outside, key: ip, capacity: 2, window: lifetime, unless: {ip: 100.64.0.0/10}}
  - {name: outside-user, capacity: 2, window: lifetime, unless: {ip: 100.64.0.0/10}}
  - {name: scans, key: ip, capacity: 2, refill_rate: 1/d, lockout: 1h, count_when: {status: [4xx, 500]}}
  - {name: trap, key: ip, capacity: 1, refill_rate: 1/d, count_when: {path: /bans/trap}}
  - {name: wrong, key: org, capacity: 2, refill_rate: 1/d, count_when: {path: /ban-org/login, status: 401}}
  - {name: by-user, capacity: 2, refill_rate: 1/d, count_when: {status: 401}}
  - {name: ipv6-128, key: {ip: true, ipv6_prefix: 128}, capacity: 2, window: lifetime}
  - {name: ipv6-112, key: {ip: true, ipv6_prefix: 112}, capacity: 2, window: lifetime}
  - {name: ipv6-64, key: ip, capacity: 3, window: lifetime}
  - {name: ipv6-48, key: {ip: true, ipv6_prefix: 48}, capacity: 2, window: lifetime}
groups:
  addresses: [ipv6-128, ipv6-64]
  bans: [scans, trap]
  site: [by-address, route]
  both: [by-address, roomy]
  routes: [route, private]
`
)

var flavors = []string{"express", "fastify", "hono", "asgi", "fastapi", "wsgi", "django", "flask", "net/http", "embedded"}

func TestMain(m *testing.M) {
	if err := os.Setenv("TEST_JWT_SECRET", jwtSecret); err != nil { // for embedded nodes too
		panic(err)
	}
	code := m.Run()
	process.Cleanup()
	os.Exit(code)
}

type scenario struct {
	Name         string
	Only, Except []string // the application flavors to include or to skip
	Via          string   // "": direct; "trusted": direct, from the address of the trusted proxy
	Log          string   // the application must log this once
	Steps        []step
}

// A step sends one request for each wanted status. In headers, $K and $N are a key and a number
// that no other run uses. $T is a new JWT whose subject is that key, and $F a forged one.
type step struct {
	Path     string
	Headers  map[string]string
	Want     []int
	Parallel bool // the requests are sent at once, and the statuses sorted
	Settle   bool // after each response, wait for its refund
	Await    bool // first repeat the request until it has the first wanted status, as responses are observed in the background

	// The remaining fields describe the last response.
	Body    string              // a regular expression
	Fields  map[string]string   // regular expressions for header fields
	Members map[string][]string // the sorted names in header fields
}

func TestMiddleware(t *testing.T) {
	tier.Integration(t)
	if runtime.GOOS != "linux" {
		t.Skip("needs all of 127.0.0.0/8, which only Linux has by default")
	}
	text, err := os.ReadFile(clientDir + "/testdata/middleware.json")
	must(t, err)
	var table struct {
		Routes    map[string][]rule
		Scenarios []scenario
	}
	in := json.NewDecoder(bytes.NewReader(text))
	in.DisallowUnknownFields()
	must(t, in.Decode(&table))
	table.Scenarios = append(table.Scenarios, readExample(t).Scenarios...)
	n := startNode(t)
	for _, flavor := range flavors {
		t.Run(flavor, func(t *testing.T) {
			t.Parallel()
			a := startApp(t, flavor, "http://"+n.HTTP, table.Routes)
			for via := range a.addrs {
				for _, path := range []string{"/plain/", "/conditional/"} {
					t.Run("two clients get two buckets, "+via+" "+path, func(t *testing.T) { checkClients(t, a.addrs[via], path) })
				}
			}
			for _, s := range table.Scenarios {
				if !slices.Contains(s.Except, flavor) && (s.Only == nil || slices.Contains(s.Only, flavor)) {
					t.Run(s.Name, func(t *testing.T) { play(t, a, s, flavor != "embedded", n) })
				}
			}
			// One warning is allowed: checkClients forges X-Forwarded-For from a private
			// address, which the middleware reports as an untrusted proxy.
			if log := a.log.String(); strings.Count(log, "\n") != min(1, strings.Count(log, "their proxy is not trusted")) {
				t.Errorf("unexpected warnings in the log:\n%s", log)
			}
		})
	}
}

func startNode(t *testing.T) *process.Node {
	n := process.Start(t, process.Options{Node: "edge-1", Env: []string{"OPENCLAW_API_TOKEN=" + token},
		Config: withExample(t, limits) + "api: {token_env: OPENCLAW_API_TOKEN, require_token: true}\n"})
	n.Ready(patience)
	n.Eventually(patience, "a coordinator", func() bool { return n.Metric("openclaw_strict_available") == 1 })
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+n.HTTP+"/-/plans/org=blocked", strings.NewReader(`{"blocked":"abuse"}`))
	must(t, err)
	req.Header.Set("Authorization", "Bearer "+n.Token())
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	must(t, resp.Body.Close())
	return n
}

// checkClients checks that each client has its own bucket of 2 tokens, whatever it sends in
// X-Forwarded-For.
func checkClients(t *testing.T, addr, path string) {
	for range 2 {
		v, forged := newVisitor(addr), newVisitor(addr)
		var got []int
		for _, claim := range []string{"", "203.0.113.9", "", forged.ip.String(), "198.51.100.1, 127.0.0.1"} {
			got = append(got, v.get(t, path, map[string]string{"X-Forwarded-For": claim}).status)
		}
		if want := []int{200, 200, 429, 429, 429}; !slices.Equal(got, want) {
			t.Fatalf("%s got %v, want %v", v.ip, got, want)
		}
	}
}

// play runs a scenario. remote is true if the application calls the node n instead of embedding one.
func play(t *testing.T, a *app, s scenario, remote bool, n *process.Node) {
	v := newVisitor(a.addrs[cmp.Or(s.Via, "direct")])
	if s.Via == "trusted" {
		v.addr = a.addrs["direct"]
		v.ip = net.IPv4(127, 0, 0, 1)
	}
	for i, step := range s.Steps {
		if step.Headers["X-Org"] == "blocked" && !remote {
			continue // an embedded node has no API to block with
		}
		if step.Await {
			eventually(t, fmt.Sprint("status ", step.Want[0]), func() bool { return v.get(t, step.Path, step.Headers).status == step.Want[0] })
		}
		responses := make([]response, len(step.Want))
		var wg sync.WaitGroup
		for j := range responses {
			wg.Go(func() { responses[j] = v.get(t, step.Path, step.Headers) })
			if !step.Parallel {
				wg.Wait()
			}
			if step.Settle && remote {
				v.awaitRefund(t, n, responses[j])
			}
		}
		wg.Wait()
		if problem := step.check(responses); problem != "" {
			t.Fatalf("step %d, %s: %s", i+1, step.Path, problem)
		}
	}
	if s.Log != "" {
		eventually(t, "a warning", func() bool { return strings.Contains(a.log.String(), s.Log) })
	}
}

// check returns what is wrong with the responses, or "".
func (s *step) check(responses []response) string {
	var got []int
	for _, r := range responses {
		got = append(got, r.status)
	}
	if s.Parallel {
		slices.Sort(got)
	}
	last := responses[len(responses)-1]
	if !slices.Equal(got, s.Want) || !regexp.MustCompile(s.Body).MatchString(last.body) {
		return fmt.Sprintf("got %v and %q, want %v and %q", got, last.body, s.Want, s.Body)
	}
	for name, want := range s.Fields {
		if value := strings.Join(last.header.Values(name), ", "); !regexp.MustCompile(want).MatchString(value) {
			return fmt.Sprintf("%s is %q, want %q", name, value, want)
		}
	}
	for name, want := range s.Members {
		if got := membersOf(last.header, name); !slices.Equal(got, want) {
			return fmt.Sprintf("%s names %q, want %q", name, got, want)
		}
	}
	return ""
}

func membersOf(h http.Header, field string) (names []string) {
	for _, m := range regexp.MustCompile(`"([^"]*)";`).FindAllStringSubmatch(strings.Join(h.Values(field), ", "), -1) {
		names = append(names, m[1])
	}
	return slices.Sorted(slices.Values(names))
}

// visitor is a client with an address of its own.
type visitor struct {
	ip     net.IP
	number string
	addr   string // the address that it sends requests to
}

var visitors atomic.Int32

func newVisitor(addr string) *visitor {
	n := visitors.Add(1)
	return &visitor{ip: net.IPv4(127, 1, byte(n/200), byte(1+n%200)), number: fmt.Sprint(1000 + n), addr: addr}
}

// expand replaces the placeholders in the value of a header.
func (v *visitor) expand(value string) string {
	key := "key" + v.number
	return strings.NewReplacer("$K", key, "$N", v.number, "$T", signJWT(key, jwtSecret), "$F", signJWT(key, "another "+jwtSecret)).Replace(value)
}

// signJWT returns a JWT for a subject. Each call returns a different token, as a token refresh would.
func signJWT(subject, secret string) string {
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"sub":%q,"exp":%d,"jti":%q}`, subject, time.Now().Add(time.Hour).Unix(), rand.Text())
	signed := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(claims)
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}

type response struct {
	status int
	header http.Header
	body   string
}

// get sends a GET request from the visitor's address, and retries it while nginx is starting.
func (v *visitor) get(t *testing.T, path string, headers map[string]string) (r response) {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: v.ip}}
	browser := &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+v.addr+path, nil)
	for name, value := range headers {
		if value != "" {
			req.Header.Set(name, v.expand(value))
		}
	}
	req.Host = req.Header.Get("Host")
	resp, err := browser.Do(req)
	for began := time.Now(); err != nil && time.Since(began) < patience; time.Sleep(20 * time.Millisecond) {
		resp, err = browser.Do(req)
	}
	if err != nil {
		t.Error(err)
		return r
	}
	defer func() { _ = resp.Body.Close() }()
	body, _ := io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.Header, string(body)}
}

// awaitRefund waits until the visitor has used nothing. Some frameworks send the refund after the
// response.
func (v *visitor) awaitRefund(t *testing.T, n *process.Node, after response) {
	eventually(t, fmt.Sprint("a refund after status ", after.status), func() bool {
		var usage api.Usage
		return n.Get("/v1/usage?ip="+v.ip.String(), &usage) && !slices.ContainsFunc(usage.Limits, func(l api.Used) bool { return l.Used > 0 })
	})
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > patience/4 {
			t.Fatal("waited in vain for ", what)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
