package deploy_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const slowDown = "Please slow down"

// pageRecipes returns the manual's recipes for HTML and for JSON, each as the edit that installs it.
func (w *proxiedAPI) pageRecipes() (edits [][]string) {
	line := map[string]string{"nginx": "    auth_request /openclaw_check;", "caddy": "\trespond 429", "haproxy": "    default_backend api"}[w.program]
	for _, recipe := range w.recipes("429 page") {
		if w.program != "caddy" { // Caddy's recipe replaces the line
			recipe += line
		}
		edits = append(edits, []string{line, strings.ReplaceAll(recipe, "/var/www/errors", w.dir)})
	}
	if len(edits) != 2 {
		w.Fatalf("the manual has %d recipes, want 2", len(edits))
	}
	w.write("429.html", "<h1>"+slowDown+"</h1>")
	return edits
}

func TestProxiesShowTheSitesOwn429Page(t *testing.T) {
	eachProxy(t, func(w *proxiedAPI) {
		if w.program == "traefik" {
			w.showsPageInTraefik()
			return
		}
		busy := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
			http.Error(rw, "the API is busy", http.StatusTooManyRequests)
		}))
		defer busy.Close()
		for i, recipe := range w.pageRecipes() {
			edits := slices.Concat(recipe, longTimeouts, []string{"#cors ", ""})
			w.with(edits...)
			w.showsPage(fmt.Sprint("127.0.4.", i+1), []string{"text/html", "application/json"}[i])

			w.with(append(edits, w.api.Listener.Addr().String(), busy.Listener.Addr().String())...)
			if r := w.call(from("127.0.0.3"), "GET", "/", ""); r.status != 429 || r.body != "the API is busy\n" {
				w.Errorf("the API's own 429: %+v", r)
			}

			w.with(slices.Concat(edits, []string{"#user ", ""}, w.inPlace)...)
			guess, right := []string{"Authorization", login("alice", "guess")}, []string{"Authorization", login("alice", "secret")}
			w.deniesAlike(fmt.Sprint("127.0.4.", i+1), "GET /", guess, right)
		}

		w.with(longTimeouts...)
		r := w.call(from("127.0.4.1"), "GET", "/", "")
		if r.status != 429 || (r.body == "") == (w.program == "nginx") { // only nginx has a built-in page
			w.Errorf("without a page: %+v", r)
		}

		switch w.program {
		case "nginx":
			w.showsPageWithTheBasicFile()
		case "haproxy":
			w.write("429.http", "HTTP/1.1 429 Too Many Requests\r\nContent-Type: text/html\r\n\r\n"+slowDown)
			w.with(append([]string{"#cors ", "", "option forwardfor", "option forwardfor\nerrorfile 429 429.http"}, longTimeouts...)...)
			w.showsPage("127.0.4.3", "text/html")
		}
	})
}

func TestCaddyKeepsDenialsFromTheSitesErrorHandlers(t *testing.T) {
	w := newProxied(t, &proxied[2], tier.Tool(t, "caddy"))
	standby := "reverse_proxy " + w.api.Listener.Addr().String()
	for i, variant := range []string{w.shipped, strictVariant(w.shipped)} {
		for j, handler := range []string{"redir * /sorry", "handle {\n" + standby + "\n}", `respond "Back soon" 503`, standby} {
			w.shipped = strings.TrimSuffix(variant, "}\n") + "handle_errors {\n" + handler + "\n}\n}\n"
			w.with(longTimeouts...)
			for k := range 4 {
				w.stands(w.call(from(fmt.Sprintf("127.5.%d.%d", i, j+1)), "GET", "/", ""), "per-ip", k)
			}
		}
	}

	// The standby replaces an API that is down, but serves no request whose check failed.
	w.with(append([]string{standby + " {", "reverse_proxy " + process.FreeAddr(t) + " {"}, longTimeouts...)...)
	w.expect(200, "per-ip", "127.0.0.2", "GET /")
	w.with(append([]string{"per-ip", "misspelt"}, longTimeouts...)...)
	w.expect(500, "", "127.0.0.2", "GET /")
	w.with(longTimeouts...)
	w.stopNode()
	w.expect(503, "", "127.0.0.2", "GET /")
}

func TestNginxDoesNotRepeatAnErrorPageThatFails(t *testing.T) {
	binary := tier.Tool(t, "nginx")
	var requests atomic.Int32
	api := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		http.NotFound(rw, r)
	}))
	defer api.Close()
	for _, file := range []string{"nginx.conf", "nginx-basic.conf"} {
		nginx := proxied[0]
		nginx.file = file
		w := newProxied(t, &nginx, binary)
		recipe := w.pageRecipes()[0]
		check, checkWithPage := recipe[0], recipe[1]
		for _, lines := range []string{
			check + "error_page 404 /errors/404;",
			check + "error_page 404 = @app; location @app { proxy_pass http://api; }",
			check + "error_page 404 /missing.html; location = /missing.html { auth_request off; }",
			checkWithPage + "error_page 404 /errors/404; location /errors/ { recursive_error_pages off; proxy_intercept_errors off; proxy_pass http://api; }",
		} {
			w.with(check, lines+"proxy_intercept_errors on;", "per-ip", "open", w.api.Listener.Addr().String(), api.Listener.Addr().String())
			r := w.call(from("127.0.0.2"), "GET", "/gone", "")
			if n := requests.Swap(0); r.status != 404 || n > 2 {
				t.Errorf("%s with %s: %d after %d requests to the API, want 404 after at most 2", file, lines, r.status, n)
			}
		}
	}
}

// showsPage uses up a client's limit, and checks the denials that follow.
func (w *proxiedAPI) showsPage(client, contentType string) {
	w.Helper()
	for i, method := range []string{"GET", "POST", "GET", "GET", "POST", "DELETE"} {
		r := w.call(from(client), method, "/logo.gif", "body", "Origin", "https://app.example")
		w.stands(r, "per-ip", i)
		isPage := strings.Contains(r.body, slowDown) && r.header.Get("Content-Type") == contentType
		isReadable := slices.Equal(r.header.Values("Access-Control-Allow-Origin"), []string{"https://app.example"})
		if i > 2 && (!isPage || !isReadable) {
			w.Errorf("%s: %+v, want the page as %s, with CORS headers", method, r, contentType)
		}
	}
}

func (w *proxiedAPI) showsPageWithTheBasicFile() {
	basic := *w.proxy
	basic.file = "nginx-basic.conf"
	w = newProxied(w.T, &basic, w.binary)
	additions := strings.NewReplacer(" { ", " { add_header Retry-After $openclaw_retry always; ")
	for i, recipe := range w.pageRecipes() {
		w.with(append([]string{recipe[0], additions.Replace(recipe[1])}, longTimeouts...)...)
		for j, want := range []int{200, 200, 200, 429} {
			r := w.call(from(fmt.Sprint("127.0.4.", i+1)), "POST", "/", "body")
			isPage := strings.Contains(r.body, slowDown) && r.header.Get("Retry-After") != ""
			if r.status != want || isPage != (want == 429) {
				w.Errorf("recipe %d, request %d: %+v, want %d", i, j, r, want)
			}
		}
	}
}

// Traefik keeps only the status and the CORS headers of a denial.
func (w *proxiedAPI) showsPageInTraefik() {
	recipe := w.recipes("429 page")[0]
	w.with("#cors ", "", "\n    openclaw-prepare:\n", "\n"+recipe+"    openclaw-prepare:\n", "\n          - openclaw-check\n", "\n          - slow-down\n          - openclaw-check\n")
	for range 3 {
		w.expect(200, "per-ip", "127.0.4.1", "GET /")
	}
	for _, method := range []string{"GET", "POST"} {
		r := w.call(from("127.0.4.1"), method, "/", "body", "Origin", "https://app.example", "RateLimit-Echo", "secret")
		if r.status != 429 || r.body != "GET /429.html " || r.header.Get("Access-Control-Allow-Origin") != "https://app.example" {
			w.Errorf("%s: %+v, want the page with CORS headers", method, r)
		}
		if r.header.Get("RateLimit-Echo") != "" { // the API echoes such headers
			w.Errorf("%s: the page's service received the request's headers", method)
		}
	}
}
