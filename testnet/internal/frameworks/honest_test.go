package frameworks

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// The limits on the applications' routes, some deny rules, and a limit by session that applies to
// all honest requests.
const visitorLimits = `limits:
  - {name: routes, key: ip, capacity: 1000000, window: lifetime, when: {path: [/login, /api/v1/token, /flats/*/lock]}}
  - {name: probes, key: ip, capacity: 0, when: {path: /wp-admin/**}}
  - {name: addresses, key: ip, capacity: 0, when: {query: {q: {matches: '^[0-9]+([.][0-9]+){3}$'}}}}
  - {name: banned, key: ip, capacity: 0, when: {cookie: {tier: banned}}}
  - {name: sessions, key: {cookie: sid, hash: false}, capacity: 1000000, window: lifetime, when: {cookie: sid}}
groups: {site: [routes, probes, addresses, banned, sessions]}
`

// Parts of requests that are odd, but that no server reads as a limited route or a denied value.
var (
	honestRoots = []string{"/menu", "/wiki", "/login/help", "/logins", "/api/v1/tokens", "/flats/7/photos", "/wp-admins", "/files/.", "/a/../docs", "http://h/wiki"}
	honestWords = []string{
		"caf%E9.pdf", "M%FCller", "%93%FA%96%7B", "%D6%D0%C0%AF", "caf%C3%A9", "caf%C3", "voilà", "100%", "50%25", "%u00e9", "a%2520b", "a%2Fb", "a%20", "%C2%A0a",
		"O'Brien", "{id}", "a|b", "a^b", `a\b`, "a%5Cb", "Main+St;Paris", "a;jsessionid=1", "ann@example.com", "https://ann@example.com", "a%0A", "a%0D%0Ab", "a%09b",
		"a%00", "a%E2%80%A8", "a,b", "a=b", "[1]", "", "login", "wp-admin",
	}
	honestNames   = []string{"q", "q", "Q", "q[]", "q%5B0%5D", "%71", "page=2;q", "next"}
	honestCookies = []string{
		"a=b", "sid=old", "sid=new", "sid=", "sid=a; sid=b; sid=c", "tier=free trial", "tier=a,b", `tier={"a":1,"b":"c"}`, `tier="a\054b"`, "tier=café", "tier=caf%E9",
		"Tier=free", "tier=free; tier=pro", "a=1, tier=free",
	}
)

// honest returns a new request target that is odd but harmless: no server reads it as a limited
// route or a denied value.
func (g *speller) honest() (s spelling) {
	for s.target == "" || g.seen[s] {
		s = spelling{"POST", g.pick(honestRoots)}
		for range 1 + g.IntN(3) {
			s.target += "/" + g.pick(honestWords)
		}
		for _, separator := range []string{"?", "&"}[:g.IntN(3)] {
			s.target += separator + g.pick(honestNames) + "=" + g.pick(honestWords)
		}
		if g.IntN(10) == 0 {
			s.target += "#top"
		}
	}
	g.seen[s] = true
	return s
}

// If an application routes a request elsewhere, a route's rule must not count or deny it. The
// routers share 10,000 requests.
func TestHonestRequestsAreNotCounted(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	count := 10_000 / len(routers)
	if seeds.Long() {
		count = 10_000
	}
	g := newSpeller(seeds.List(t, 1)[0])
	n := process.Start(t, process.Options{Config: visitorLimits})
	n.Ready(patience)
	for _, flavor := range routers {
		cookies := map[string]string{} // by target
		for range count {
			cookies[g.honest().target] = g.pick(honestCookies) + "; sid=new"
		}
		t.Run(flavor, func(t *testing.T) {
			t.Parallel()
			site := routedApp{addr: startRoutes(t, flavor, "http://"+n.HTTP), node: n.HTTP}
			site.checkRules(t)
			decided, want := 0, []string{"sessions"}
			for target, cookie := range cookies {
				direct, checked := site.send(t, target, cookie)
				if direct.status == http.StatusOK {
					t.Fatalf("%q is served as %s", target, direct.body)
				}
				if direct.limits() != nil { // a server may reject a target before the middleware runs
					decided++
				}
				wrongCheck := checked.status != http.StatusOK || !slices.Equal(checked.limits(), want)
				wrongDirect := direct.status == http.StatusTooManyRequests || direct.limits() != nil && !slices.Equal(direct.limits(), want)
				if wrongCheck || wrongDirect {
					t.Fatalf("%q with %q: status %d from %v, and in a check %d from %v", target, cookie, direct.status, direct.limits(), checked.status, checked.limits())
				}
			}
			t.Logf("the middleware decided %d of %d requests", decided, count)
			if decided < count/3 {
				t.Error("too few requests reached the middleware for the test to mean much")
			}
		})
	}
}

// routedApp holds the addresses of an application from startRoutes, and of its node.
type routedApp struct{ addr, node string }

// send sends a request with a cookie to the application, and the corresponding proxy check to the node.
func (site routedApp) send(t *testing.T, target, cookie string) (direct, checked response) {
	cookie = "Cookie: " + cookie + "\r\n"
	return exchange(t, site.addr, "POST "+target+" HTTP/1.1\r\n"+cookie),
		exchange(t, site.node, "GET /v1/check/site HTTP/1.1\r\nX-Forwarded-Uri: "+target+"\r\n"+cookie)
}

// checkRules checks that the limits do apply to the requests that they are meant for, both in the
// middleware and in a proxy check.
func (site routedApp) checkRules(t *testing.T) {
	for request, want := range map[string]int{
		"/login sid=a; sid=b": 200, "/login sid=a;sid=b;sid=c;sid=d;sid=e": 400, "/login?q[]=Paris a=b": 200, "/login?q[]=192.0.2.1 a=b": 429,
		"/login?a=1;Q=192.0.2.1 a=b": 429, `/login tier="\142anned"`: 429,
	} {
		target, cookie, _ := strings.Cut(request, " ")
		if direct, checked := site.send(t, target, cookie); direct.status != want || checked.status != want {
			t.Errorf("%s has status %d, and %d in a check, want %d", request, direct.status, checked.status, want)
		}
	}
}
