package deploy_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/config"
)

// longTimeouts holds pairs of old and new text that lengthen a proxy's timeouts, so that it does
// not fail open on a slow machine.
var longTimeouts = []string{"250ms", "30s", "500ms", "30s", "800ms", "30s"}

// countsWrongPasswords checks that wrong passwords count against the per-ip limit, whether or not
// the proxy also checks a per-user limit after authentication.
func (w *proxiedAPI) countsWrongPasswords() {
	w.Helper()
	right, wrong := []string{"Authorization", login("alice", "secret"), "X-User-ID", "forged"}, []string{"Authorization", login("alice", "guess")}
	for _, v := range []struct{ markers, client, reported string }{{"#user ", "127.0.0.20", "per-ip"}, {"#peruser ", "127.0.0.21", "per-user"}} {
		w.with(slices.Concat([]string{"#user ", "", v.markers, ""}, w.inPlace, longTimeouts)...)
		if r := w.expect(200, v.reported, v.client, "GET /", right...); r.header.Get("X-Seen-User") != "alice" || len(r.header.Values("RateLimit")) != 1 {
			w.Errorf("with %s: %+v, want the user alice and one RateLimit header", v.markers, r)
		}
		for range 2 {
			if r := w.call(from(v.client), "GET", "/", "", wrong...); r.status != 401 {
				w.Errorf("with %s, a wrong password: %+v, want 401", v.markers, r)
			}
		}
		// A denial must not reveal whether the password was right.
		w.deniesAlike(v.client, "GET /", wrong, right)
	}
	// Only one request has counted for alice, whose limit is 3.
	for i, status := range []int{200, 200, 429} {
		w.expect(status, "per-user", fmt.Sprint("127.0.0.", 22+i), "GET /", right...)
	}
}

// deniesAlike checks that per-ip denies the request with either list of headers, and that the
// responses differ only in times.
func (w *proxiedAPI) deniesAlike(client, request string, a, b []string) {
	w.Helper()
	describe := func(headers []string) string {
		r := w.expect(429, "per-ip", client, request, headers...)
		r.header.Del("Date")
		return regexp.MustCompile(`\d+`).ReplaceAllString(fmt.Sprint(r), "N")
	}
	if first, second := describe(a), describe(b); first != second {
		w.Errorf("%s: the denials differ:\n%s\n%s", request, first, second)
	}
}

// forwardsHeadersUnlessCheckWarns checks that each header reaches the node, unless the config check
// warns that this proxy does not forward it.
func (w *proxiedAPI) forwardsHeadersUnlessCheckWarns(node *headerRecorder) {
	w.Helper()
	const upgrade, key = "Upgrade: websocket\r\n", "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
	for _, lines := range []string{
		upgrade + key + "Connection: Upgrade", key + upgrade + "Connection: Upgrade",
		"Content-Type: text/plain", "Content-Encoding: gzip", "Accept-Encoding: br", "Authorization: Bearer a", "Proxy-Authorization: Bearer a",
		"Origin: https://a.example", "Referer: https://a.example/", "User-Agent: bot", "Range: bytes=0-1", "If-None-Match: a", "Cache-Control: no-cache",
		"Keep-Alive: timeout=5", "Proxy-Connection: close", "Te: gzip", "Content-Length: 1\r\n\r\nx",
	} {
		name, value, _ := strings.Cut(strings.Split(lines, "\r\n")[0], ": ")
		node.last.Store(nil)
		w.sendRaw("POST / HTTP/1.1\r\nHost: shop.example\r\n" + lines + "\r\n\r\n")
		received := node.last.Load()
		_, warnings, err := config.Parse("", []byte("limits: [{name: a, key: ip, capacity: 1, window: day, when: {header: "+name+"}}]"))
		if err != nil || received == nil {
			w.Fatalf("%s: the node received %v; %v", name, received, err)
		}
		warning := strings.ToLower(fmt.Sprint(warnings))
		if warned := strings.Contains(warning, "by "+w.program) || strings.Contains(warning, "proxies "); !warned && !slices.Contains(received.Values(name), value) {
			w.Errorf("%s: the node received %q, and check warns %v", name, received.Values(name), warnings)
		}
	}
}

// sendRaw sends a request as it is written, and waits for the response.
func (w *proxiedAPI) sendRaw(request string) {
	w.Helper()
	conn, err := net.DialTimeout("tcp", strings.TrimPrefix(w.url, "http://"), patience)
	if err != nil {
		w.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := conn.Write([]byte(request)); err != nil {
		w.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		w.Fatal(err)
	}
	if got := read(w.T, resp); got.status != 200 {
		w.Errorf("%q: %+v", request, got)
	}
}
