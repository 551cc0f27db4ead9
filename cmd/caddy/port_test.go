package main

import (
	"net"
	"net/http"
	"strings"
	"testing"
)

// These tests share the API's default port, so they are not parallel.
const (
	defaultAPI  = "127.0.0.1:8080"
	withoutHTTP = "openclaw_edge $DIR/edge.yaml"
	toDefault   = "reverse_proxy localhost:8080"
	leftToSite  = "a site uses its default port"
	exposed     = "a route proxies to the node's API"
)

func defaultPortIsFree() bool {
	l, err := net.Listen("tcp", defaultAPI)
	return err == nil && l.Close() == nil
}

func onDefaultPort(t *testing.T) *instance {
	if !defaultPortIsFree() {
		t.Skip("another program listens on ", defaultAPI)
	}
	return newInstance(t, quota)
}

func expectAPI(t *testing.T) {
	t.Helper()
	contains(t, send(t, http.MethodGet, "http://"+defaultAPI+"/v1/limits", "").body, `"site"`)
}

func TestEachReloadDecidesOnTheDefaultPort(t *testing.T) {
	const limit = "openclaw_limit site\n"
	c := onDefaultPort(t).run(caddyfile(withoutHTTP, limit+toDefault))
	left := c.expect("/v1/limits", nil, 502).left()
	for _, tc := range []struct{ site, more, want string }{
		{site: limit + toDefault, want: leftToSite},
		{site: limit + "reverse_proxy :8079-8081", want: leftToSite},
		{site: limit + "reverse_proxy {host}:8080", want: leftToSite},
		{site: limit + "reverse_proxy {\ndynamic a localhost 8080\n}", want: leftToSite},
		{site: limit + "handle_path /app/* {\nreverse_proxy http://[::1]:8080\n}", want: leftToSite},
		{site: "route /login {\n" + limit + "}\n" + toDefault, want: leftToSite},
		{site: limit + "handle_errors {\n" + toDefault + "\n}", want: leftToSite},
		{site: limit + "invoke app", more: "&(app) {\n" + toDefault + "\n}", want: leftToSite},
		{site: "handle /app {\n" + limit + "}\nhandle {\n" + toDefault + "\n}", want: exposed},
		{site: toDefault, more: "http://shop.example:$PORT {\n" + limited + "\n}", want: exposed},
		{site: limit + "reverse_proxy 192.0.2.1:8080 localhost:18080"},
	} {
		before := len(c.log.String())
		c.mustReload(caddyfile(withoutHTTP, tc.site) + tc.more)
		if free := defaultPortIsFree(); free != (tc.want == leftToSite) {
			t.Fatalf("%s\nthe port is free: %v", tc.site, free)
		}
		c.mustReload(caddyfile(withoutHTTP, limited))
		expectAPI(t)
		eventually(t, "both reloads are logged", func() bool { return strings.Count(c.log.String()[before:], "load complete") >= 2 })
		for _, warning := range []string{leftToSite, exposed} {
			if isLogged := strings.Contains(c.log.String()[before:], warning); isLogged != (warning == tc.want) {
				t.Errorf("%s\n%q is logged: %v", tc.site, warning, isLogged)
			}
		}
	}
	if got := c.get("/").left(); got != left-1 {
		t.Errorf("%d tokens are left, want %d", got, left-1)
	}
}

// Caddy starts its apps in random order, so this takes several reloads. The requests bypass the
// limit's matcher.
func TestNoVisitorReachesTheAPIDuringAReload(t *testing.T) {
	plain := caddyfile(withoutHTTP, limited)
	c := onDefaultPort(t).run(plain)
	for range 8 {
		first := make(chan response, 1)
		go func() {
			for t.Context().Err() == nil {
				if r, err := try(http.MethodGet, "http://"+c.site+"/v1/limits", ""); err == nil && r.body != "ok" {
					first <- r
					return
				}
			}
		}()
		c.mustReload(caddyfile(withoutHTTP, "openclaw_limit /login site\n"+toDefault))
		if r := <-first; r.status != http.StatusBadGateway {
			t.Fatal("a visitor got ", r.body)
		}
		c.mustReload(plain)
	}
}

func TestCaddyCanListenOnTheDefaultPort(t *testing.T) {
	plain := caddyfile(withoutHTTP, limited)
	listening := plain + "http://:8080 {\nrespond shop\n}\n"
	c := onDefaultPort(t).run(listening)
	for range 4 {
		c.mustReload(listening)
		contains(t, send(t, http.MethodGet, "http://"+defaultAPI, "").body, "shop")
		c.mustReload(plain)
		expectAPI(t)
	}
	contains(t, c.reload(strings.Replace(listening, "respond shop", "openclaw_limit stie", 1)).body, "stie")
	expectAPI(t)
}

func TestATakenDefaultPortIsLeftAlone(t *testing.T) {
	c := onDefaultPort(t)
	application, err := net.Listen("tcp", defaultAPI)
	must(t, err)
	defer func() { _ = application.Close() }()
	c.run(caddyfile(withoutHTTP, limited)).expect("/", nil, 200)
	c.awaitLog("its default port is taken")
	must(t, application.Close())
	c.mustReload(caddyfile(withoutHTTP, limited))
	expectAPI(t)
}

func TestTheOptionHTTPOverridesTheRoutes(t *testing.T) {
	c := onDefaultPort(t)
	c.run(caddyfile(withoutHTTP+" {\nhttp off\n}", toDefault)).expect("/healthz", nil, 502)
	c.stop()
	c.run(caddyfile(withoutHTTP+" {\nhttp "+defaultAPI+"\n}", "openclaw_limit site\n"+toDefault)).expect("/healthz", nil, 200)
}
