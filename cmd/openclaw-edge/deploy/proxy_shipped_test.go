package deploy_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/tier"
)

// proxy describes how to start a proxy with one of the configurations in this directory, and how to
// give it user accounts.
type proxy struct {
	program, file string
	args          func(dir, front string) []string
	accounts      string   // the content of the file named accounts
	inPlace       []string // for a proxy that has its accounts in its config: the text to replace, and the replacement
}

// The password of alice and mallory is "secret".
var proxied = []proxy{
	{program: "nginx", file: "nginx.conf", accounts: "alice:{PLAIN}secret\nmallory:{PLAIN}secret\n",
		args: func(dir, _ string) []string { return []string{"-c", filepath.Join(dir, "main.conf"), "-p", dir} }},
	{program: "haproxy", file: "haproxy.cfg",
		inPlace: []string{"user alice password *", "user alice insecure-password secret\n    user mallory insecure-password secret"},
		args:    func(dir, _ string) []string { return []string{"-db", "-f", filepath.Join(dir, "haproxy.cfg")} }},
	{program: "caddy", file: "Caddyfile", accounts: "alice " + bcrypted + "\nmallory " + bcrypted + "\n",
		args: func(dir, _ string) []string {
			return []string{"run", "--adapter", "caddyfile", "--config", filepath.Join(dir, "Caddyfile")}
		}},
	{program: "traefik", file: "traefik-dynamic.yaml", accounts: "alice:" + bcrypted + "\nmallory:" + bcrypted + "\n",
		args: func(dir, front string) []string {
			return []string{"--global.checknewversion=false", "--entrypoints.web.address=" + front, "--providers.file.filename=" + filepath.Join(dir, "traefik-dynamic.yaml")}
		}},
}

const bcrypted = "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"

// This test runs each real proxy in front of a small API, with its shipped configuration in which
// only the addresses are changed.
func TestShippedConfigurationsOfProxies(t *testing.T) {
	tier.Integration(t)
	for _, p := range proxied {
		t.Run(p.program, func(t *testing.T) {
			binary := proxyBinary(t, p.program)
			w := newProxied(t, &p, binary)
			w.start()
			w.limitsByAddress()
			w.limitsWhoInventsNames()
			w.passesEverythingOn()
			w.asksOnceWhereItRedirects()
			w.letsBrowsersAskFirst()
			w.letsNobodyChooseTheLimit()
			w.survivesManyHeaders()
			w.saysWhatIsMissing()
			w.blamesNoClientForItsOwnMistakes()
			w.deniesWhatCanNeverPass()
			w.passesTheReasonOn()
			w.passesLegacyHeadersOn()

			w.with(w.checksAfterLogin("per-user")...)
			w.limitsByUser()
			w.with(w.checksAfterLogin("api")...)
			w.limitsByGroup()
			w.failsOpen()
		})
	}
}

// checksAfterLogin returns the edits, as pairs of old and new text, that make the proxy check the
// given limit after authentication. The check before authentication is switched to the limit named
// open, which allows everything.
func (w *proxiedAPI) checksAfterLogin(limit string) []string {
	return append([]string{"#user ", "", "#peruser ", "", "per-ip", "open", "per-user", limit}, w.inPlace...)
}

// limitsByAddress checks that each address gets three requests and then 429, whatever it sends in
// X-Forwarded-For, and that another client has its own three. Every response must have the
// RateLimit headers.
func (w *proxiedAPI) limitsByAddress() {
	w.Helper()
	spoofs := [][]string{nil, {"X-Forwarded-For", "203.0.113.1"}, {"X-Forwarded-For", "127.0.0.3, 127.0.0.1"},
		{"X-Forwarded-For", "127.0.0.3", "X-Forwarded-For", "127.0.0.1"},
		{"X-Real-IP", "203.0.113.4", "Forwarded", "for=203.0.113.4"}, {"X-Forwarded-For", "garbage"}}
	for i, headers := range spoofs {
		w.stands(w.call(from("127.0.0.2"), "GET", "/orders", "", headers...), "per-ip", i)
	}
	w.stands(w.call(from("127.0.0.3"), "GET", "/orders", ""), "per-ip", 0)
}

// stands checks the status and the RateLimit headers of the response to a client's i-th request,
// counted from 0, under a limit of three.
func (w *proxiedAPI) stands(r reply, limit string, i int) {
	w.Helper()
	status, field := 200, fmt.Sprintf(`"%s";a=%d;`, limit, max(0, 2-i))
	if i > 2 {
		status = 429
	}
	if r.status != status || !strings.HasPrefix(r.header.Get("RateLimit"), field) || r.header.Get("RateLimit-Policy") != `"`+limit+`";q=3;w=259200` {
		w.Errorf("request %d: %+v, want %d and %s", i, r, status, field)
	}
	if retry := r.header.Get("Retry-After"); (retry != "") != (status == 429) {
		w.Errorf("request %d: Retry-After %q", i, retry)
	}
}

// limitsWhoInventsNames checks that a client that sends a different X-User-ID with each request
// still has only one bucket.
func (w *proxiedAPI) limitsWhoInventsNames() {
	w.Helper()
	c, allowed := from("127.0.0.4"), 0
	for i := range 400 {
		if w.call(c, "GET", "/orders", "", "X-User-ID", fmt.Sprint("invented-", i)).status == 200 {
			allowed++
		}
	}
	if allowed != 3 {
		w.Errorf("%d of 400 requests with invented names were let through, want 3", allowed)
	}
}

// passesEverythingOn checks that requests reach the API unchanged, and that the API's errors reach
// the client. The node's own endpoints must not be exposed: requests for their paths go to the API.
func (w *proxiedAPI) passesEverythingOn() {
	w.Helper()
	body := strings.Repeat("a body ", 10_000)
	r := w.call(from("127.0.1.1"), "POST", "/orders/7?a=b%2Fc&d", body)
	if r.status != 200 || r.body != "POST /orders/7?a=b%2Fc&d "+body {
		w.Errorf("%d %v %.100s", r.status, r.header, r.body)
	}
	for i, path := range []string{"/broken", "/forbidden", "/v1/cluster", "/v1/take/per-ip/127.0.0.3", "/-/members", "/healthz"} {
		want := []int{500, 403, 200, 200, 200, 200}[i]
		if r := w.call(from(fmt.Sprint("127.0.1.", i+2)), "GET", path, ""); r.status != want || r.body != "GET "+path+" " {
			w.Errorf("%s: %+v", path, r)
		}
	}
	if w.program == "haproxy" {
		if resp, err := http.Get("http://" + w.inner + "/v1/cluster"); err != nil || resp.StatusCode != 403 {
			w.Errorf("who finds the way to the node: %v %v, want 403", resp, err)
		}
	}
}

// asksOnceWhereItRedirects checks that a request is charged once and keeps its RateLimit headers
// when nginx redirects it internally, as try_files and error_page do. nginx repeats its access
// check after such a redirect.
func (w *proxiedAPI) asksOnceWhereItRedirects() {
	w.Helper()
	if w.program != "nginx" {
		return
	}
	w.write("index.html", "the page")
	w.with("set $openclaw_limit per-ip;\n        proxy_pass http://api;", "set $openclaw_limit per-ip; root "+w.dir+"; try_files $uri /index.html;")
	for i := range 5 {
		w.stands(w.call(from("127.0.0.11"), "GET", "/page", ""), "per-ip", i)
	}
	w.with()
}

// letsBrowsersAskFirst checks that CORS preflight requests are neither authenticated nor limited,
// because browsers send them without credentials and cannot retry them. If the actual request is
// denied, the calling page must be able to read the denial and its retry time.
func (w *proxiedAPI) letsBrowsersAskFirst() {
	w.Helper()
	w.write("accounts", w.accounts)
	for _, changes := range [][]string{nil, append([]string{"#user ", ""}, w.inPlace...)} {
		w.with(changes...)
		for range 5 {
			if r := w.call(from("127.0.0.12"), "OPTIONS", "/orders", "", "Access-Control-Request-Method", "PUT", "Origin", "https://app.example"); r.status != 200 || r.body != "OPTIONS /orders " {
				w.Errorf("a preflight, with %q: %+v", changes, r)
			}
		}
	}
	w.with("#cors ", "")
	for i := range 5 {
		r := w.call(from("127.0.0.12"), "OPTIONS", "/orders", "", "Origin", "https://app.example") // not a preflight request
		w.stands(r, "per-ip", i)
		told := i > 2 || w.program == "traefik" // Traefik also sets the header on the API's responses
		if site := r.header.Get("Access-Control-Allow-Origin"); (site == "https://app.example") != told {
			w.Errorf("request %d: a page of %q sees the answer", i, site)
		}
	}
	w.with()
}

// letsNobodyChooseTheLimit checks that a client cannot change the limit or the cost of the check
// through its path, query or headers.
func (w *proxiedAPI) letsNobodyChooseTheLimit() {
	w.Helper()
	c := from("127.0.0.5")
	for i := range 4 {
		path := []string{"/?cost=3", "/?cost_header=X-Cost", "/v1/check/per-user", "/openclaw_check"}[i]
		r := w.call(c, "GET", path, "", "X-User-ID", "dave", "X-Cost", "3")
		if i == 3 && w.program == "nginx" {
			if r.status != 404 {
				w.Errorf("nginx's own location: %+v", r)
			}
		} else if want := []int{200, 200, 200, 429}[i]; r.status != want {
			w.Errorf("%s: %+v, want %d", path, r, want)
		}
	}
}

// survivesManyHeaders guards against a crash of HAProxy 2.6, which exited when it passed about 100
// headers to Lua.
func (w *proxiedAPI) survivesManyHeaders() {
	w.Helper()
	var headers []string
	for i := range 105 {
		headers = append(headers, fmt.Sprint("X-Header-", i), "x")
		if i < 80 {
			continue
		}
		if r := w.call(from("127.0.0.6"), "GET", "/", "", headers...); r.status >= 500 || w.program == "haproxy" && r.status != 431 && r.status != 400 {
			w.Errorf("%d headers: %+v", i+1, r)
		}
	}
	if r := w.call(from("127.0.0.7"), "GET", "/", ""); r.status != 200 {
		w.Errorf("afterwards: %+v", r)
	}
}

// saysWhatIsMissing checks that a mistake in the configuration causes an error response, instead of
// silently allowing all requests.
func (w *proxiedAPI) saysWhatIsMissing() {
	w.Helper()
	for limit, status := range map[string]int{"misspelt": 500, "per-user": 400} { // per-user fails because X-User-ID is missing
		if w.program == "traefik" && status == 500 {
			status = 404 // Traefik passes on the node's response
		}
		w.with("per-ip", limit)
		if r := w.call(from("127.0.0.8"), "GET", "/", ""); r.status != status || status == 400 && !strings.Contains(r.body, "missing") {
			w.Errorf("limit %s: %+v, want %d", limit, r, status)
		}
	}
}

// blamesNoClientForItsOwnMistakes checks that a route without a limit and an invalid check both
// fail, and that neither error claims that the client has omitted a header.
func (w *proxiedAPI) blamesNoClientForItsOwnMistakes() {
	w.Helper()
	if w.program == "nginx" {
		w.with("    location / {", "location /help { proxy_pass http://api; }\nlocation /empty { set $openclaw_limit ''; proxy_pass http://api; }\n"+
			"location /free { auth_request off; proxy_pass http://api; }\nlocation / {")
		for path, want := range map[string]reply{"/help": {status: 200}, "/empty": {status: 500, body: "names no rate limit"}, "/free": {status: 200}, "/": {status: 200}} {
			if r := w.call(from("127.0.0.13"), "GET", path, ""); r.status != want.status || !strings.Contains(r.body, want.body) {
				w.Errorf("%s: %+v, want %+v", path, r, want)
			}
		}
	}
	for _, change := range [][]string{{"/v1/check/per-ip", "/v1/check/", "{http.vars.openclaw_limit}", "", "set $openclaw_limit per-ip;", `set $openclaw_limit "";`}, withCost("none")} {
		w.with(change...)
		if r := w.call(from("127.0.0.13"), "GET", "/", ""); r.status < 400 || strings.Contains(r.body, "header is missing") {
			w.Errorf("with %q: %+v", change, r)
		} else if w.program == "haproxy" && change[1] == "/v1/check/" && r.status != 500 {
			w.Errorf("without a limit: %+v, want 500", r)
		}
	}
}

// withCost returns the edits, as pairs of old and new text, that make each shipped configuration
// send this cost with its checks.
func withCost(cost string) []string {
	return []string{"openclaw_cost 1", "openclaw_cost " + cost, "/v1/check/per-ip\n", "/v1/check/per-ip?cost=" + cost + "\n",
		"/v1/check/per-ip ", "/v1/check/per-ip?cost=" + cost + " ", "/v1/check/$openclaw_limit", "/v1/check/$openclaw_limit?cost=" + cost}
}

// A blocked customer and a cost above the capacity are denials. A proxy that fails open must not
// take them for an outage.
func (w *proxiedAPI) deniesWhatCanNeverPass() {
	w.Helper()
	block(w.T, w.node, w.operatorToken, "ip=127.0.0.14")
	for client, change := range map[string][]string{"127.0.0.14": nil, "127.0.0.15": withCost("4")} {
		w.with(change...)
		if r := w.call(from(client), "GET", "/", ""); r.status != 429 || r.header.Get("Retry-After") != "" {
			w.Errorf("from %s, with %q: %+v, want 429 without Retry-After", client, change, r)
		}
	}
}

// Clients see why a check was denied.
func (w *proxiedAPI) passesTheReasonOn() {
	w.Helper()
	denying := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("X-RateLimit-Reason", "exceeds_capacity")
		rw.WriteHeader(http.StatusTooManyRequests)
	}))
	defer denying.Close()
	w.with(w.node, denying.Listener.Addr().String())
	if r := w.call(from("127.0.0.16"), "GET", "/", ""); r.status != 429 || r.header.Get("X-RateLimit-Reason") != "exceeds_capacity" {
		w.Errorf("%+v, want 429 with X-RateLimit-Reason", r)
	}
}

// passesLegacyHeadersOn checks that clients get the three X-RateLimit headers, on allowed and
// denied requests, if the node has legacy_headers. Otherwise they must get none of them, not even
// an empty one.
func (w *proxiedAPI) passesLegacyHeadersOn() {
	w.Helper()
	legacy, _ := w.startNode(true)
	for _, node := range []string{w.node, legacy} {
		w.with(w.node, node)
		for i, status := range []int{200, 200, 200, 429} {
			r, want := w.call(from("127.0.0.10"), "GET", "/", ""), `\[] \[] \[]`
			if node == legacy {
				want = fmt.Sprintf(`\[3] \[%d] \[\d{10}]`, max(0, 2-i))
			}
			got := fmt.Sprint(r.header["X-Ratelimit-Limit"], r.header["X-Ratelimit-Remaining"], r.header["X-Ratelimit-Reset"])
			if r.status != status || !regexp.MustCompile("^"+want+"$").MatchString(got) {
				w.Errorf("request %d, legacy_headers %t: %d with %s, want %d with %s", i, node == legacy, r.status, got, status, want)
			}
		}
	}
}

// limitsByUser checks that each authenticated user gets three requests. A forged X-User-ID must
// neither be counted nor reach the API.
func (w *proxiedAPI) limitsByUser() {
	w.Helper()
	for i := range 5 {
		r := w.call(from("127.0.0.9"), "GET", "/", "", "Authorization", login("mallory", "secret"), "X-User-ID", "alice")
		w.stands(r, "per-user", i)
		if i < 3 && r.header.Get("X-Seen-User") != "mallory" {
			w.Errorf("the API takes her for %q", r.header.Get("X-Seen-User"))
		}
	}
	w.stands(w.call(from("127.0.0.9"), "GET", "/", "", "Authorization", login("alice", "secret")), "per-user", 0)
	w.turnsAwayWhoIsNotLoggedIn()
}

// limitsByGroup checks that a group can be used in place of a limit. Clients see the policies of
// all its limits, and the state of the tightest.
func (w *proxiedAPI) limitsByGroup() {
	w.Helper()
	for i, status := range []int{200, 200, 429} { // alice has already made one request
		r := w.call(from("127.0.0.9"), "GET", "/", "", "Authorization", login("alice", "secret"))
		policy, field := r.header.Get("RateLimit-Policy"), r.header.Get("RateLimit")
		if warned := r.header.Get("X-RateLimit-Warning"); warned != []string{"", "per-day", ""}[i] { // per-day warns once more than 1% is used
			w.Errorf("request %d of a group: warning %q", i, warned)
		}
		if at := r.header.Get("X-RateLimit-Warned-At"); at != []string{"", "per-day=1%", ""}[i] {
			w.Errorf("request %d of a group: warned at %q", i, at)
		}
		if r.status != status || policy != `"per-day";q=100;w=86400, "per-user";q=3;w=259200` || !strings.HasPrefix(field, fmt.Sprintf(`"per-user";a=%d;`, max(0, 1-i))) {
			w.Errorf("request %d of a group: %+v, want %d", i, r, status)
		}
	}
}

// turnsAwayWhoIsNotLoggedIn checks that requests without valid credentials are rejected.
func (w *proxiedAPI) turnsAwayWhoIsNotLoggedIn() {
	w.Helper()
	for _, headers := range [][]string{{"X-User-ID", "alice"}, {"Authorization", login("alice", "guessed"), "X-User-ID", "alice"}} {
		if r := w.call(from("127.0.0.9"), "GET", "/", "", headers...); r.status != 401 || r.header.Get("WWW-Authenticate") == "" {
			w.Errorf("with %q: %+v, want 401", headers, r)
		}
	}
}

// failsOpen checks that requests are allowed while the node is down, as the files document, and
// that authentication still applies. Traefik cannot fail open, and returns an error.
func (w *proxiedAPI) failsOpen() {
	w.Helper()
	w.stop()
	w.write(w.config, strings.NewReplacer("250ms", "1h", "500ms", "1h", "800ms", "1h").Replace(w.read())) // a proxy that waits for its timeout now hangs
	w.start()
	w.stopNode()
	if w.program == "traefik" {
		if r := w.call(from("127.0.0.2"), "GET", "/", "", "Authorization", login("mallory", "secret")); r.status != 500 {
			w.Errorf("without a node: %+v", r)
		}
		return
	}
	for range 5 {
		r := w.call(from("127.0.0.2"), "POST", "/public/x?y", "body", "Authorization", login("mallory", "secret"), "X-User-ID", "alice")
		if r.status != 200 || r.body != "POST /public/x?y body" || r.header.Get("X-Seen-User") != "mallory" {
			w.Errorf("without a node: %+v", r)
		}
	}
	w.turnsAwayWhoIsNotLoggedIn()
}

// The proxy guide assumes a node without a config. It must also work with the packaged config, so
// each limit must find its key in a request.
func TestThePackagedConfigFitsTheProxyGuide(t *testing.T) {
	c, warnings, err := config.Read(filepath.Join("package", "edge.yaml"))
	if err != nil || len(warnings) > 0 {
		t.Fatal(err, warnings)
	}
	keys := map[string]string{}
	for _, l := range c.Limits {
		keys[l.Name] = l.Key
	}
	if keys["per-ip"] != "ip" || keys["per-user"] != "header=X-User-ID" {
		t.Error(keys)
	}
}
