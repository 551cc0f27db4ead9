package page_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
)

// A fault handles a request in place of the gateway. node forwards it.
type fault func(w http.ResponseWriter, r *http.Request, node http.Handler)

// A gateway serves a node's page under a prefix.
type gateway struct {
	url   string
	fault atomic.Pointer[fault]
}

func newGateway(t *testing.T, node string) *gateway {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node})
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	g := new(gateway)
	g.repair()
	server := httptest.NewServer(http.StripPrefix("/edge", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		(*g.fault.Load())(w, r, forward)
	})))
	t.Cleanup(server.Close)
	g.url = server.URL + "/edge/"
	return g
}

func (g *gateway) fail(f fault) { g.fault.Store(&f) }

func (g *gateway) repair() {
	g.fail(func(w http.ResponseWriter, r *http.Request, node http.Handler) { node.ServeHTTP(w, r) })
}

// failWrites leaves reads alone.
func (g *gateway) failWrites(f fault) {
	g.fail(func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.Method == http.MethodGet {
			node.ServeHTTP(w, r)
			return
		}
		f(w, r, node)
	})
}

func respond(status int, contentType, body string) fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.Header().Set("Content-Type", contentType)
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func hangUp(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) }

// afterNode lets the node handle a request, and loses its response.
func afterNode(then fault) fault {
	return func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		node.ServeHTTP(httptest.NewRecorder(), r)
		then(w, r, node)
	}
}

// openDesk starts nodes with a config, and signs in to the page of the first one, through a gateway.
func openDesk(t *testing.T, nodes int, yaml string) (desk, *gateway, *local.Testnet) {
	t.Helper()
	b := chromium.Open(t)
	file, _, err := config.Parse("edge.yaml", []byte(yaml))
	if err != nil {
		t.Fatal(err)
	}
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: nodes}}, Limits: file.Limits})
	d := desk{b, t, w.Machines()}
	g := newGateway(t, d.nodes[0].HTTP)
	enter(b, g.url)
	return d, g, w
}

func (d desk) reload() {
	d.t.Helper()
	d.run(`self.isOld = true; location.reload()`)
	d.Until("the page has loaded again", `!self.isOld && document.querySelector("#members .member") !== null`)
}

func TestThePageShowsTheErrorOfAGatewayAndRecovers(t *testing.T) {
	d, g, _ := openDesk(t, 1, bansConfig)
	for _, c := range []struct {
		status                     int
		contentType, body, message string
	}{
		{401, "application/json", `{"message":"Session expired"}`, "Session expired"},
		{503, "application/json", `{"error":{"message":"no healthy upstream"}}`, "no healthy upstream"},
		{429, "application/problem+json", `{"type":"about:blank","title":"Too many","status":429,"detail":"Slow down"}`, "Slow down"},
		{200, "text/html", `<html><title>Sign in</title></html>`, "Sign in"},
	} {
		answer := respond(c.status, c.contentType, c.body)
		g.fail(func(w http.ResponseWriter, r *http.Request, node http.Handler) {
			if c.status == 429 && r.URL.Path != "/v1/stats" { // only one of the calls fails
				node.ServeHTTP(w, r)
				return
			}
			answer(w, r, node)
		})
		d.Until("it shows the gateway's error", chromium.Says("#wrong", fmt.Sprintf("gateway in front of the node responded with %d: “%s”", c.status, c.message)))
		d.Until("it blames neither the node nor the token", chromium.Says("#status", "gateway error")+" && !"+visible("#enter"))
		g.repair()
		d.Until("it recovers, still signed in", chromium.Says("#wrong", "No problems found"))
	}

	g.fail(func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if strings.HasPrefix(r.URL.Path, "/v1/") {
			respond(403, "application/json", `{"error":"Forbidden by policy"}`)(w, r, node)
			return
		}
		node.ServeHTTP(w, r)
	})
	d.Do(chromedp.Reload())
	d.Until("a token that cannot be checked is kept", chromium.Says("#wrong", "Forbidden by policy")+" && !"+visible("#enter"))
	g.repair()
	d.Until("and then accepted", visible("#lookup"))
}
