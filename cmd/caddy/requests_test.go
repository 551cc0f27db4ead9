package main

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"
	"golang.org/x/net/websocket"
)

const requestLimits = `version: 1
limits:
  - {name: two, key: ip, capacity: 2, refill_rate: 1/h}
  - {name: keyless, capacity: 1, refill_rate: 1/h}
  - {name: login, key: ip, capacity: 1, refill_rate: 1/h, when: {method: GET, path: /login}}
  - {name: guesses, key: ip, capacity: 2, refill_rate: 1/h, count_when: {status: 401}}
  - {name: uploads, key: ip, capacity: 9, refill_rate: 1/h}
groups: {proxied: [uploads, guesses]}
`

func TestOnlyCaddysTrustedProxiesNameTheClient(t *testing.T) {
	t.Parallel()
	const site = "openclaw_limit /ip two\nopenclaw_limit /keyless keyless"
	c := newInstance(t, requestLimits).run(caddyfile(edge(""), site))
	c.expect("/ip", from("203.0.113.1"), 200, 200, 429)
	c.expect("/ip", from("198.51.100.9, 203.0.113.1"), 429)
	c.expect("/ip", from("203.0.113.2"), 200)
	c.expect("/keyless", from("2001:db8::1"), 200)
	c.expect("/keyless", from("2001:db8::2"), 429)

	c.reload(caddyfile(strings.TrimPrefix(edge(""), trustLoopback), site)) // the node's own trusted_proxies still has loopback
	c.expect("/ip", from("203.0.113.3"), 200, 200)
	c.expect("/ip", from("203.0.113.4"), 429)
}

func TestConditionsSeeTheRequestBeforeARewrite(t *testing.T) {
	t.Parallel()
	c := newInstance(t, requestLimits).run(caddyfile(edge(""), "openclaw_limit login\nmethod POST\nrewrite * /index.php\nrespond \"{method} {uri}\""))
	contains(t, c.expect("/other", nil, 200, 200).body, "POST /index.php")
	c.expect("/login", nil, 200, 429)
}

func TestARequestCountsOnce(t *testing.T) {
	t.Parallel()
	c := newInstance(t, requestLimits)
	c.write("page.html", `{{httpInclude "/part.html"}}{{httpInclude "/part.html"}}{{httpInclude "/part.html"}}`)
	c.write("part.html", "part")
	c.run(caddyfile(edge(""), "openclaw_limit two\nhandle {\nopenclaw_limit two\nroot * $DIR\ntemplates\nfile_server\n}\nhandle_errors {\nopenclaw_limit two\nrespond 404\n}"))
	c.expect("/page.html", from("203.0.113.1"), 200, 200, 429)
	c.expect("/missing", from("203.0.113.2"), 404, 404, 429)
	c.expect("/part.html", append(from("203.0.113.3"), "Caddy-Templates-Include", "1"), 200, 200, 429)
}

func TestBasicAuth(t *testing.T) {
	t.Parallel()
	hash, err := bcrypt.GenerateFromPassword([]byte("right"), bcrypt.MinCost)
	must(t, err)
	site := fmt.Sprintf("openclaw_user_limit keyless {\nkey {http.auth.user.id}\n}\nbasic_auth {\nann %s\nbob %[1]s\n}\nopenclaw_limit guesses", hash)
	c := newInstance(t, requestLimits).run(caddyfile(edge(""), site))
	as := func(credentials, address string) []string {
		return append(from(address), "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(credentials)))
	}
	c.expect("/", as("ann:right", "203.0.113.1"), 200, 429)
	c.expect("/", as("bob:wrong", "203.0.113.2"), 401, 401, 429)
	c.expect("/", as("bob:right", "203.0.113.2"), 429)
	c.expect("/", as("bob:right", "203.0.113.1"), 200)
}

func TestCaddyCanChangeDenialsAndHeaders(t *testing.T) {
	t.Parallel()
	c := newInstance(t, requestLimits).run(caddyfile(edge(""), `
		header -RateLimit-Policy
		header /hidden -X-RateLimit-Reason
		openclaw_limit /hidden keyless
		openclaw_limit /page two {
			errors
		}
		respond ok
		handle_errors 429 {
			respond "{http.response.header.X-RateLimit-Reason} {http.response.header.RateLimit}"
		}`))
	contains(t, c.expect("/page", nil, 200, 200, 429).body, `rate_limited "two";a=0`)
	h := c.expect("/hidden", nil, 200, 429).header
	if h.Get("RateLimit") == "" || h.Get("RateLimit-Policy")+h.Get("X-RateLimit-Reason") != "" {
		t.Error(h)
	}
}

func TestUploadsStreamsAndWebSockets(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.Handle("/socket", websocket.Handler(func(conn *websocket.Conn) { _, _ = io.Copy(conn, conn) }))
	mux.HandleFunc("/upload", func(w http.ResponseWriter, r *http.Request) {
		size, _ := io.Copy(io.Discard, r.Body)
		_, _ = fmt.Fprint(w, size)
	})
	mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintln(w, "first")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	upstream := httptest.NewServer(mux)
	t.Cleanup(upstream.Close)
	c := newInstance(t, requestLimits).run(caddyfile(edge(""), "openclaw_limit proxied\nreverse_proxy "+upstream.URL))

	conn, err := websocket.Dial("ws://"+c.site+"/socket", "", "http://"+c.site)
	must(t, err)
	defer func(conn net.Conn) { _ = conn.Close() }(conn)
	must(t, websocket.Message.Send(conn, "echo"))
	var echo string
	must(t, websocket.Message.Receive(conn, &echo))
	contains(t, echo, "echo")

	events, err := client.Get("http://" + c.site + "/events")
	must(t, err)
	defer func() { _ = events.Body.Close() }()
	line, err := bufio.NewReader(events.Body).ReadString('\n')
	must(t, err)
	contains(t, line, "first")

	for i, expect := range []string{"", "100-continue"} {
		r := send(t, http.MethodPost, "http://"+c.site+"/upload", strings.Repeat("x", 5_000_000), "Expect", expect)
		if r.body != "5000000" || r.left() != 6-i {
			t.Errorf("Expect %q: %d %s, with %d tokens left", expect, r.status, r.body, r.left())
		}
	}
}

func TestCountWhenSeesNoRewriteButAStrippedPrefix(t *testing.T) {
	t.Parallel()
	c := newInstance(t, `version: 1
limits:
  - {name: trap, key: ip, capacity: 1, refill_rate: 1/h, count_when: {path: "/*.php"}}
  - {name: answered, key: ip, capacity: 1, refill_rate: 1/h, count_when: {path: "/*.php", status: 200}}
  - {name: php, key: ip, capacity: 1, refill_rate: 1/h, when: {path: "/*.php"}}
`)
	c.write("index.php", "")
	c.run(caddyfile(edge(""), `
		root * $DIR
		handle_path /app/* {
			openclaw_limit trap
		}
		handle_path /blog/* {
			try_files {path} /index.php
			openclaw_limit answered
		}
		handle /when {
			try_files {path} /index.php
			openclaw_limit php
		}
		handle {
			uri strip_prefix /en
			try_files {path} /index.php
			openclaw_limit trap
		}`))
	for i, path := range []string{"/", "/article", "/en/article", "/app/article", "/blog/article", "/blog/old/page.php"} {
		c.expect(path, from(fmt.Sprint("203.0.113.", i)), 200, 200, 200)
	}
	for i, path := range []string{"/shell.php", "/index.php", "/en/shell.php", "/app/shell.php", "/blog/shell.php", "/BLOG//shell%2Ephp", "/when"} {
		c.expect(path, from(fmt.Sprint("198.51.100.", i)), 200, 429)
	}
}

func TestAnUnknownPlaceholderIsLoggedOnce(t *testing.T) {
	t.Parallel()
	c := newInstance(t, requestLimits).run(caddyfile(edge(""), `
		map {path} {tenant} {
			default shop
		}
		openclaw_limit /known keyless {
			key {tenant}{header.X-Absent}
		}
		openclaw_limit /typo keyless {
			key {http.request.remote_host}
		}`))
	c.expect("/known", nil, 200, 429)
	c.expect("/typo", nil, 400, 400)
	c.stop()
	contains(t, c.log.String(), "{http.request.remote_host}")
	if lines := strings.Count(c.log.String(), "an unknown placeholder"); lines != 1 {
		t.Errorf("%d lines, want 1", lines)
	}
}
