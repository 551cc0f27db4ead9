package frameworks

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// Each application has these three routes behind our middleware. A handler responds with the name
// of its limit.
const routeLimits = `limits:
  - {name: login, key: ip, capacity: 1000000, window: lifetime, when: {method: POST, path: /login}}
  - {name: token, key: ip, capacity: 1000000, window: lifetime, when: {method: POST, path: /api/v1/token}}
  - {name: lock, key: ip, capacity: 1000000, window: lifetime, when: {method: POST, path: /flats/*/lock}}
  - {name: private, key: ip, capacity: 1000000, window: lifetime, unless: {path: /public/**}}
groups: {site: [login, token, lock, private]}
`

var routers = []string{"express4", "express5", "fastify", "fastify-lenient", "hono", "fastapi", "django", "net/http"}

var ordinaryTargets = []string{
	"/", "/orders", "/orders/", "/users/ann@example.com", "/@ann", "/files/a%20b", "/files/a%2Fb", "/files/50%25deals", "/caf%C3%A9", "/%E6%97%A5%E6%9C%AC",
	"/a:b", "/wiki/O'Brien", "/cars;color=red/7", "/tags/%23go", "/logins", "/login/help", "/flats/7", "/orders?next=/login", "http://h/orders",
}

// If an application serves a request, the limit on that route must have counted it, both in the
// middleware and in a proxy check.
func TestServedSpellingsAreCounted(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	count := 100
	if seeds.Long() {
		count = 10_000
	}
	seed := seeds.List(t, 1)[0]
	n := process.Start(t, process.Options{Config: routeLimits})
	n.Ready(patience)
	for _, flavor := range routers {
		t.Run(flavor, func(t *testing.T) {
			t.Parallel()
			addr := startRoutes(t, flavor, "http://"+n.HTTP)
			checkOrdinaryTargets(t, addr, n.HTTP)
			g, served := newSpeller(seed), map[string]int{}
			for range count {
				s := g.next()
				r := s.send(t, addr)
				if r.status != http.StatusOK {
					continue
				}
				served[r.body]++
				g.remember(r.body, s)
				if !r.counts(r.body) {
					t.Errorf("%s is served as %s, but the middleware counts only %v", s, r.body, r.limits())
				}
				// The node rejects a check with a control character in a header. A proxy then
				// rejects the request.
				if c := s.check(t, n.HTTP); !c.counts(r.body) && c.status != http.StatusBadRequest {
					t.Errorf("%s is served as %s, but a check has status %d and counts only %v", s, r.body, c.status, c.limits())
				}
			}
			total := served["login"] + served["token"] + served["lock"]
			t.Logf("%s with OPENCLAW_SEED=%d: %d of %d spellings were served: %v", flavor, seed, total, count, served)
			if total < count/15 {
				t.Error("too few spellings were served for the test to mean much")
			}
			for _, path := range protectedPaths {
				if r := (spelling{"POST", path}).send(t, addr); r.status != http.StatusOK {
					t.Errorf("%s has status %d", path, r.status)
				}
			}
		})
	}
}

// checkOrdinaryTargets checks that ordinary targets are counted only by the limit named "private",
// both in the middleware and in a proxy check.
func checkOrdinaryTargets(t *testing.T, addr, node string) {
	for _, target := range ordinaryTargets {
		s := spelling{"POST", target}
		// A router may reject a target before the middleware runs, so the direct response may lack
		// the limit "private".
		direct, checked := s.send(t, addr).limits(), s.check(t, node).limits()
		if want := []string{"private"}; !slices.Equal(checked, want) || direct != nil && !slices.Equal(direct, want) {
			t.Errorf("%s is counted by %v in the middleware, and by %v in a check", s, direct, checked)
		}
	}
}

func (r response) limits() []string { return membersOf(r.header, "RateLimit-Policy") }

func (r response) counts(route string) bool {
	return slices.Contains(r.limits(), route) && slices.Contains(r.limits(), "private")
}

func (s spelling) send(t *testing.T, addr string) response {
	return exchange(t, addr, s.method+" "+s.target+" HTTP/1.1\r\n")
}

// check asks a node about the request as a proxy does. No proxy passes on a raw line break, so
// those are encoded.
func (s spelling) check(t *testing.T, node string) response {
	target := strings.NewReplacer("\r", "%0D", "\n", "%0A").Replace(s.target)
	return exchange(t, node, fmt.Sprintf("GET /v1/check/site HTTP/1.1\r\nX-Forwarded-Method: %s\r\nX-Forwarded-Uri: %s\r\n", s.method, target))
}

// exchange sends the start of a request without any validation. The status is 0 if the server
// closes the connection without a response.
func exchange(t *testing.T, addr, head string) response {
	conn, err := net.Dial("tcp", addr)
	must(t, err)
	defer func() { _ = conn.Close() }()
	must(t, conn.SetDeadline(time.Now().Add(patience)))
	_, err = io.WriteString(conn, head+"Host: h\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
	must(t, err)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("no response to %q", head)
	} else if err != nil {
		return response{}
	}
	defer func() { _ = resp.Body.Close() }()
	body, _ := io.ReadAll(resp.Body) // a server may reset the connection after an error
	return response{resp.StatusCode, resp.Header, string(body)}
}

// startRoutes starts an application with the routes of routeLimits, and returns its address.
func startRoutes(t *testing.T, flavor, nodeURL string) string {
	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	t.Cleanup(func() { _ = tcp.Close() })
	var a app
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the application's log: %.2000s", a.log.String())
		}
	})
	switch flavor {
	case "net/http":
		remote, err := client.New(client.Config{Nodes: []string{nodeURL}, OnFailure: client.FailClosed, Timeout: patience})
		must(t, err)
		serve := func(route string) http.HandlerFunc {
			return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, route) }
		}
		mux, nested := http.NewServeMux(), http.NewServeMux()
		mux.Handle("POST /login", serve("login"))
		nested.Handle("POST /token", serve("token"))
		mux.Handle("/api/v1/", http.StripPrefix("/api/v1", nested))
		mux.Handle("POST /flats/{id}/lock", serve("lock"))
		server := &http.Server{Handler: remote.MiddlewareFor(middleware.Config{Limit: "site", ConfiguredKeys: true})(mux)}
		go func() { _ = server.Serve(tcp) }()
		t.Cleanup(func() { _ = server.Close() })
	case "fastapi", "django":
		needPython(t)
		a.run(t, exec.Command("/usr/bin/python3", "-B", "python/tests/spellings.py", flavor, nodeURL), tcp)
	default:
		needPackage(t, "express4")
		a.run(t, exec.Command("node", "js/test/spellings.mjs", flavor, nodeURL), tcp)
	}
	return tcp.Addr().String()
}
