package deploy_test

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const sitePolicy = `
keys:
  user: {header: X-User-ID, lowercase: true}   # set by the proxy after authentication
limits:
  - {name: anonymous, key: ip, capacity: 100, window: 15m, unless: {header: X-User-ID}}
  - {name: members, key: user, capacity: 20, window: second, when: {header: X-User-ID}}
  - {name: login, key: ip, capacity: 5, refill_rate: 5/15m, lockout: 30m, when: {method: POST, path: /login}}
  - {name: open, key: ip, capacity: unlimited}
groups:
  site: [anonymous, members, login]
plans:
  internal: {members: unlimited}
`

const conditionsPolicy = `
limits:
  - {name: private, key: ip, capacity: 100, refill_rate: 1/d, unless: {path: /public/**}}
  - {name: tenants, key: ip, capacity: 100, refill_rate: 1/d, when: {host: "*.shop.example"}}
  - {name: free, key: ip, capacity: 100, refill_rate: 1/d, when: {header: {X-Tier: free}}}
  - {name: by-query, key: {query: api_key, hash: false}, capacity: 2, refill_rate: 1/d, when: {path: /public/feed}}
  - {name: by-cookie, key: {cookie: session, hash: true}, capacity: 2, refill_rate: 1/d, when: {path: /public/cart}}
  - {name: open, key: ip, capacity: unlimited}
groups:
  site: [private, tenants, free, by-query, by-cookie]
`

func TestProxiesEnforceConditionalLimits(t *testing.T) {
	eachProxy(t, func(w *proxiedAPI) {
		w.countsWrongPasswords()
		w.enforce(sitePolicy)
		w.separatesMembersFromAnonymousClients()
		w.locksOutLoginsUntilReset()
		w.enforce(conditionsPolicy)
		w.matchesPathHostAndHeader()
		w.readsQueryAndCookieKeys()
	})
}

// enforce starts a node with these limits, and makes the proxy check the group "site" there.
func (w *proxiedAPI) enforce(limits string) {
	w.limits = limits
	address, _ := w.startNode(false)
	w.with(append(w.checksAfterLogin("site"), "#anon ", "", w.node, address)...)
}

var policyName = regexp.MustCompile(`"([^"]+)"`)

// expect sends a request such as "GET /" from an address. It checks the status, and the sorted
// names of the limits that applied.
func (w *proxiedAPI) expect(status int, limits, address, request string, headers ...string) reply {
	w.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := w.call(from(address), method, path, "", headers...)
	var applied []string
	for _, m := range policyName.FindAllStringSubmatch(r.header.Get("RateLimit-Policy"), -1) {
		applied = append(applied, m[1])
	}
	slices.Sort(applied)
	if r.status != status || strings.Join(applied, " ") != limits {
		w.Errorf("%s from %s with %q: %+v, want %d from the limits %q", request, address, headers, r, status, limits)
	}
	if reachedAPI := strings.HasPrefix(r.body, method+" /"); reachedAPI != (status == 200) {
		w.Errorf("%s with %q: status %d with the body %q", request, headers, r.status, r.body)
	}
	return r
}

func (w *proxiedAPI) separatesMembersFromAnonymousClients() {
	w.Helper()
	const client = "127.0.0.2"
	w.expect(200, "anonymous", client, "GET /")
	w.expect(200, "anonymous", client, "GET /", forged...)
	w.expect(200, "anonymous", client, "GET /login")
	allowed := 3
	for allowed <= 200 && w.call(from(client), "GET", "/", "", "X-User-ID", fmt.Sprint("invented-", allowed)).status == 200 {
		allowed++
	}
	if allowed < 100 || allowed > 200 { // a second window may begin meanwhile
		w.Errorf("%d anonymous requests were allowed, want 100", allowed)
	}

	r := w.expect(200, "members", client, "GET /", "Authorization", login("mallory", "secret"), "X-User-ID", "alice")
	if user, policy := r.header.Get("X-Seen-User"), r.header.Get("RateLimit-Policy"); user != "mallory" || policy != `"members";q=20;w=1` {
		w.Errorf("a member is %q to the API, with the policy %s", user, policy)
	}
	w.operate("PUT", "/-/plans/user=mallory", `{"plan":"internal"}`)
	for range 50 {
		w.expect(200, "", client, "GET /", "Authorization", login("mallory", "secret"))
	}
	w.expect(200, "members", client, "GET /", "Authorization", login("alice", "secret"), "X-User-ID", "mallory")
}

func (w *proxiedAPI) locksOutLoginsUntilReset() {
	w.Helper()
	const client, both = "127.0.0.3", "anonymous login"
	spellings := []string{"/login", "//login", "/login/", "/LOGIN", "/%6cogin", "/public/../login", "/login?next=/"}
	for _, path := range spellings[:5] {
		w.expect(200, both, client, "POST "+path)
	}
	for _, path := range spellings {
		r := w.expect(429, both, client, "POST "+path)
		// A wait this long must come from the lockout, because the bucket refills a token within
		// 180 seconds.
		if wait, _ := strconv.Atoi(r.header.Get("Retry-After")); wait <= 900 || wait > 1801 {
			w.Errorf("POST %s: Retry-After %q, want the rest of 30 minutes", path, r.header.Get("Retry-After"))
		}
	}
	w.expect(429, both, client, "POST /login", forged...)
	w.expect(429, both, client, "POST /login", "X-Forwarded-Method", "GET", "X-Original-Method", "GET", "X-Forwarded-For", "203.0.113.1")
	w.expect(429, "login members", client, "POST /login", "Authorization", login("alice", "secret"))
	w.expect(200, "anonymous", client, "GET /login")
	w.expect(200, "anonymous", client, "POST /orders")
	w.expect(200, both, "127.0.0.4", "POST /login")

	w.operate("POST", "/v1/reset/login/"+client, "")
	for range 5 {
		w.expect(200, both, client, "POST /login")
	}
	w.expect(429, both, client, "POST /login")
}

func (w *proxiedAPI) matchesPathHostAndHeader() {
	w.Helper()
	const client = "127.0.0.5"
	w.expect(200, "", client, "GET /public/logo.png")
	for _, path := range []string{"/login", "/public/../login", "/public/%2e%2e/login", "/login?/public/"} {
		w.expect(200, "private", client, "GET "+path)
	}
	w.expect(200, "private", client, "GET /login", "X-Original-URI", "/public/x", "X-Forwarded-Uri", "/public/x")

	for _, host := range []string{"a.shop.example", "A.Shop.Example:8443", "a.shop.example."} {
		w.expect(200, "private tenants", client, "GET /", "Host", host, "X-Forwarded-Host", "other.example")
	}
	w.expect(200, "private", client, "GET /", "Host", "other.example", "X-Forwarded-Host", "a.shop.example")

	w.expect(200, "free private", client, "GET /", "X-Tier", "free")
	w.expect(200, "private", client, "GET /", "X-Tier", "paid")
}

func (w *proxiedAPI) readsQueryAndCookieKeys() {
	w.Helper()
	const client = "127.0.0.6"
	for i, status := range []int{200, 200, 429} {
		w.expect(status, "by-query", client, "GET /public/feed?"+[]string{"api_key=k1", "page=2&api_key=k1", "api_key=%6b1"}[i])
		w.expect(status, "by-cookie", client, "GET /public/cart", "Cookie", fmt.Sprintf("visit=%d; session=s1", i))
	}
	w.expect(200, "by-query", client, "GET /public/feed?api_key=k2")
	w.expect(200, "by-cookie", client, "GET /public/cart", "Cookie", "session=s2")

	// A missing or repeated key is rejected, and the request does not reach the API.
	w.expect(400, "", client, "GET /public/feed")
	w.expect(400, "", client, "GET /public/feed?api_key=k3&api_key=k1")
	w.expect(400, "", client, "GET /public/cart")

	// A repeated cookie counts under each value, and s1 is used up.
	w.expect(429, "by-cookie", client, "GET /public/cart", "Cookie", "session=s3; session=s1")
	w.expect(429, "by-cookie", client, "GET /public/cart", "Cookie", "session=s3", "Cookie", "session=s1")
}

// operate sends a request with the operator token to the node that was started last.
func (w *proxiedAPI) operate(method, path, body string) {
	w.Helper()
	r, err := http.NewRequest(method, "http://"+w.lastNode+path, strings.NewReader(body))
	if err != nil {
		w.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+w.operatorToken)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		w.Fatal(err)
	}
	if got := read(w.T, resp); got.status != 200 {
		w.Fatalf("%s %s: %+v", method, path, got)
	}
}
