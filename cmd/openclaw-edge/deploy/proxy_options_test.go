package deploy_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// The manual's recipe gives a route a cost, in both checks. No request can lower it.
func TestARouteHasACost(t *testing.T) {
	eachProxy(t, func(w *proxiedAPI) {
		w.limits = `limits:
  - {name: per-ip, key: ip, capacity: 100, refill_rate: 1/d}
  - {name: per-user, key: {header: X-User-ID}, capacity: 1000, refill_rate: 1/d}`
		node, _ := w.startNode(false)
		recipes := w.recipes("Give a route a cost")
		switch w.program {
		case "nginx":
			w.shipped = w.edited("    location / {", recipes[0]+"    location / {")
		case "caddy":
			w.shipped = w.edited("\t\timport openclaw\n", recipes[0]+"\t\timport openclaw\n")
		case "haproxy":
			w.shipped = w.edited("int(1)\n", "int(1)\n"+recipes[0])
		case "traefik":
			w.shipped = w.edited("\n  routers:\n", "\n  routers:\n"+strings.ReplaceAll(recipes[0], "shop.example", "127.0.0.1"),
				"\n  middlewares:\n", "\n  middlewares:\n"+strings.ReplaceAll(recipes[1], "127.0.0.1:8080", node))
		}
		variants := map[string][]string{"per-ip": nil}
		if w.program != "traefik" { // its recipe has one check
			variants["per-user"] = w.optionalLogin()
		}
		for limit, edits := range variants {
			w.with(slices.Concat(edits, longTimeouts, []string{w.node, node})...)
			client := from(map[string]string{"per-ip": "127.0.0.2", "per-user": "127.0.0.3"}[limit])
			left := map[string]int{"per-ip": 100, "per-user": 1000}[limit]
			for path, cost := range map[string]int{
				"/": 1, "/?cost=0": 1, "/export": 5, "/export/all?cost=1": 5, "/export?cost_header=X-Cost": 5, "/%65xport": 5, "//export": 5, "/a/../export": 5,
				"/export/100%25": 5,
			} {
				left -= cost
				r := w.call(client, "GET", path, "", "Authorization", login("alice", "secret"), "X-Cost", "1")
				if want := fmt.Sprintf("%q;a=%d;", limit, left); !strings.HasPrefix(r.header.Get("RateLimit"), want) {
					w.Fatalf("%s: %+v, want %s", path, r, want)
				}
			}
		}
	})
}

// With #cors, a page can read each rate limit header, and still those that the API exposes.
func TestCORSExposesTheRateLimitHeaders(t *testing.T) {
	eachProxy(t, func(w *proxiedAPI) {
		api := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
			rw.Header().Set("Access-Control-Allow-Origin", "https://app.example")
			rw.Header().Set("Access-Control-Expose-Headers", "X-Total")
		}))
		defer api.Close()
		node, _ := w.startNode(true)
		// Traefik replaces the header, so its file says to list the API's.
		edits := []string{"#cors ", "", w.node, node, w.api.Listener.Addr().String(), api.Listener.Addr().String(), "ExposeHeaders: [", "ExposeHeaders: [X-Total, "}
		for i, login := range [][]string{nil, w.checksAfterLogin("per-ip")} {
			w.with(slices.Concat(edits, login, longTimeouts)...)
			for _, status := range []int{200, 200, 200, 429} {
				r := w.call(from(fmt.Sprint("127.0.0.", i+2)), "GET", "/", "", "Origin", "https://app.example", "Authorization", "Basic YWxpY2U6c2VjcmV0")
				if r.status != status || len(r.header.Values("Access-Control-Allow-Origin")) != 1 {
					w.Fatalf("%+v, want %d with one origin", r, status)
				}
				w.exposesHeaders(r)
			}
		}
	})
}

func (w *proxiedAPI) exposesHeaders(r reply) {
	list := strings.ToLower(strings.Join(r.header.Values("Access-Control-Expose-Headers"), ","))
	exposed := strings.Split(strings.ReplaceAll(list, " ", ""), ",")
	want := []string{"ratelimit"}
	if r.status == 200 {
		want = append(want, "x-total")
	}
	for name := range r.header {
		if name = strings.ToLower(name); strings.Contains(name, "ratelimit") || name == "retry-after" {
			want = append(want, name)
		}
	}
	for _, name := range want {
		if !slices.Contains(exposed, name) {
			w.Errorf("the response %d exposes %q, without %s", r.status, exposed, name)
		}
	}
}
