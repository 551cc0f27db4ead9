package deploy_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// eachProxy runs test for each shipped configuration. The proxy is not started yet, and accepts any
// host name.
func eachProxy(t *testing.T, test func(w *proxiedAPI)) {
	tier.Integration(t)
	for _, p := range proxied {
		t.Run(p.program, func(t *testing.T) {
			binary := proxyBinary(t, p.program)
			w := newProxied(t, &p, binary)
			w.write("accounts", w.accounts)
			if p.program == "caddy" {
				_, port, _ := net.SplitHostPort(strings.TrimPrefix(w.url, "http://"))
				w.replace(w.url+" {", "http://:"+port+" {\nbind 127.0.0.1")
				w.shipped = w.read()
			}
			test(w)
		})
	}
}

// optionalLogin returns the edits to the proxy's config, as pairs of old and new text, that
// authenticate the clients that send credentials.
func (w *proxiedAPI) optionalLogin() []string {
	return append([]string{"#user ", "", "#anon ", "", "#peruser ", ""}, w.inPlace...)
}

// hostHeader returns a header in which the API receives the visitor's host. Traefik can remove
// X-Forwarded-Host, but cannot set it from Host.
func (w *proxiedAPI) hostHeader() string {
	if w.program == "traefik" {
		return "Host"
	}
	return "X-Forwarded-Host"
}

// forged are the identity and forwarding headers that a client must not be able to set.
var forged = []string{
	"X-User-ID", "forged", "X-User-ID", "forged-again",
	"X-Forwarded-Method", "forged", "X-Forwarded-Uri", "/forged", "X-Forwarded-Host", "forged.example",
	"X-Original-Method", "forged", "X-Original-URI", "/forged", "X-Original-Host", "forged.example",
}

// headerRecorder is a server that returns 200 and keeps the headers of the last request.
type headerRecorder struct {
	*httptest.Server
	last atomic.Pointer[http.Header]
}

func newHeaderRecorder(t *testing.T) *headerRecorder {
	rec := &headerRecorder{}
	rec.Server = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		header := r.Header.Clone()
		header.Set("Host", r.Host)
		rec.last.Store(&header)
	}))
	t.Cleanup(rec.Close)
	return rec
}

// expect checks that the last request had no forged value, and had these headers. A name such as
// "A B" stands for the values of both headers.
func (rec *headerRecorder) expect(t *testing.T, what string, want map[string]string) {
	t.Helper()
	header := rec.last.Swap(nil)
	if header == nil {
		t.Errorf("%s: no request", what)
		return
	}
	for name, values := range *header {
		if strings.Contains(strings.Join(values, ""), "forged") {
			t.Errorf("%s: received %s: %q", what, name, values)
		}
	}
	for names, value := range want {
		var got []string
		for name := range strings.FieldsSeq(names) {
			got = append(got, header.Values(name)...)
		}
		if strings.Join(got, "|") != value {
			t.Errorf("%s: %s is %q, want %q", what, names, got, value)
		}
	}
}

func TestProxiesDescribeTheRequestAndDropForgedHeaders(t *testing.T) {
	eachProxy(t, func(w *proxiedAPI) {
		node, api := newHeaderRecorder(w.T), newHeaderRecorder(w.T)
		addresses := []string{w.node, node.Listener.Addr().String(), w.api.Listener.Addr().String(), api.Listener.Addr().String()}
		send := func(method string, headers ...string) {
			w.Helper()
			headers = append(headers, "Host", "shop.example", "Cookie", "a=1; session=s", "X-Tier", "free, paid", "X-Tier", "", "X-Tier", "gold", "User-Agent", "")
			if r := w.call(from("127.0.0.2"), method, "/orders/7?key=a%2Fb&key=c", "body", append(headers, forged...)...); r.status != 200 {
				w.Errorf("%s with %q: %+v", method, headers, r)
			}
		}
		expect := func(user string, headers ...string) {
			w.Helper()
			send("PUT", headers...)
			node.expect(w.T, "node", map[string]string{
				"X-Original-Method X-Forwarded-Method": "PUT", "X-Original-URI X-Forwarded-Uri": "/orders/7?key=a%2Fb&key=c",
				"X-Forwarded-Host": "shop.example", "X-Forwarded-For": "127.0.0.2", "X-User-ID": user,
				"Cookie": "a=1; session=s", "X-Tier": "free, paid||gold", "User-Agent": "", "Accept": "",
			})
			api.expect(w.T, "API", map[string]string{w.hostHeader(): "shop.example", "X-Forwarded-For": "127.0.0.2", "X-User-ID": user})

			// A preflight request is not authenticated, so its credentials identify nobody.
			send("OPTIONS", "Access-Control-Request-Method", "PUT", "Authorization", login("alice", "wrong"))
			api.expect(w.T, "API, preflight", map[string]string{"X-User-ID": ""})
		}

		w.with(append(addresses, longTimeouts...)...)
		expect("")
		expect("", "Authorization", login("alice", "unchecked"))
		expect("", "Connection", "X-Forwarded-For, X-Forwarded-Host, X-Forwarded-Method, X-Forwarded-Uri, X-Original-Method, X-Original-URI")
		w.forwardsHeadersUnlessCheckWarns(node)

		w.with(slices.Concat(w.optionalLogin(), addresses, longTimeouts)...)
		expect("")
		expect("alice", "Authorization", login("alice", "secret"))
		if r := w.call(from("127.0.0.2"), "GET", "/", "", "Authorization", login("alice", "wrong")); r.status != 401 {
			w.Errorf("a wrong password: %+v, want 401", r)
		}

		w.ignoresNamesInConnection(node, api)
		if r := w.call(from("127.0.0.2"), "OPTIONS", "/", "", "Access-Control-Request-Method", "", "Authorization", login("alice", "wrong")); r.status != 401 {
			w.Errorf("OPTIONS with an empty Access-Control-Request-Method: %+v, want 401", r)
		}

		// The manual's edits for a gateway that authenticates users in front of the proxy.
		w.with(append(addresses, `default "";   # behind a gateway`, "default $http_x_user_id; #",
			"request_header -X-User-ID", "", "http-request del-header X-User-ID", "", `X-User-Id: ""`, "")...)
		w.call(from("127.0.0.2"), "GET", "/", "", "X-User-ID", "alice")
		node.expect(w.T, "node, behind a gateway", map[string]string{"X-User-ID": "alice"})
		api.expect(w.T, "API, behind a gateway", map[string]string{"X-User-ID": "alice"})

		if w.program != "traefik" { // Traefik always fails closed
			w.with(addresses...)
			node.Close()
			send("PUT")
			api.expect(w.T, "API, without a node", map[string]string{"X-User-ID": ""})
		}

		w.with()
		w.staysClosedForLargeRequests()
	})
}

// ignoresNamesInConnection checks that a client cannot remove the headers that the proxy sets by
// listing them in the Connection header. If it lists a header of its own there, that header must
// reach both the node and the API, or neither.
func (w *proxiedAPI) ignoresNamesInConnection(node, api *headerRecorder) {
	w.Helper()
	const names = "x-user-id, X-Forwarded-For, X-Forwarded-Host, X-Forwarded-Method, X-Forwarded-Uri, X-Original-Method, X-Original-URI, X-Tier"
	for _, headers := range [][]string{
		{"Connection", names},
		{"Connection", "keep-alive", "Connection", names},
		{"Connection", "Upgrade, " + names, "Upgrade", "websocket"},
		{"Connection", "Upgrade", "Connection", names, "Upgrade", "websocket"},
	} {
		r := w.call(from("127.0.0.2"), "GET", "/a", "", append(headers, "Host", "shop.example", "X-Tier", "free",
			"Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==", "Authorization", login("alice", "secret"))...)
		received := api.last.Load()
		if r.status != 200 || received == nil {
			w.Fatalf("with %q: %+v", headers, r)
		}
		if connection := fmt.Sprint(received.Values("Connection")); strings.Contains(connection, "X-") {
			w.Errorf("with %q: the API received Connection: %s, which its own proxy would obey", headers, connection)
		}
		if upgrades := slices.Contains(headers, "websocket"); upgrades != strings.EqualFold(received.Get("Connection"), "upgrade") {
			w.Errorf("with %q: the API received Connection: %q", headers, received.Values("Connection"))
		}
		want := map[string]string{"X-User-ID": "alice", "X-Forwarded-For": "127.0.0.2", w.hostHeader(): "shop.example", "X-Tier": received.Get("X-Tier")}
		api.expect(w.T, fmt.Sprint("API, with ", headers), want)
		delete(want, "Host")
		want["X-Forwarded-Host"] = "shop.example"
		want["X-Original-Method X-Forwarded-Method"], want["X-Original-URI X-Forwarded-Uri"] = "GET", "/a"
		node.expect(w.T, fmt.Sprint("node, with ", headers), want)
	}
}

// A request that is too large to check must not be mistaken for an outage, which fails open.
func (w *proxiedAPI) staysClosedForLargeRequests() {
	w.Helper()
	c := from("127.0.0.3")
	for range 3 {
		w.call(c, "GET", "/", "")
	}
	sizes := []int{1000, 4000, 8000, 32_000, 100_000, 900_000}
	for size := 14_000; w.program == "haproxy" && size < 16_400; size += 20 { // probe around the size of HAProxy's buffers
		sizes = append(sizes, size)
	}
	for _, size := range sizes {
		padding := strings.Repeat("x", size)
		for _, r := range []struct{ path, cookie string }{{"/" + padding, "a"}, {"/", padding}, {"/" + padding[:size/2], padding[size/2:]}} {
			request, err := http.NewRequest("GET", w.url+r.path, nil)
			if err != nil {
				w.Fatal(err)
			}
			request.Header.Set("Cookie", r.cookie)
			resp, err := c.Do(request)
			if err != nil && size > 4000 {
				continue // the proxy may close the connection before it has read the request
			} else if err != nil {
				w.Fatal(err)
			}
			resp.Body.Close()
			if resp.StatusCode < 400 || size <= 4000 && resp.StatusCode != 429 {
				w.Errorf("a path of %d bytes and a cookie of %d: status %d from an empty bucket", len(r.path), len(r.cookie), resp.StatusCode)
			}
		}
	}
}

// proxyBinary returns the path of a proxy. Traefik is optional even in CI, because Debian has no
// package for it.
func proxyBinary(t *testing.T, name string) string {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil && name == "traefik" {
		t.Skip("optional: it needs traefik, which bash testnet/test.sh installs if micromamba is available")
	}
	return tier.Tool(t, name)
}
