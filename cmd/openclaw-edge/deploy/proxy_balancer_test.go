package deploy_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"testing"
)

func TestProxiesBehindALoadBalancer(t *testing.T) {
	eachProxy(t, func(w *proxiedAPI) {
		w.separatesVisitorsOfABalancer()
		if w.program == "nginx" {
			w.Run("basic", func(t *testing.T) {
				basic := *w.proxy
				basic.file = "nginx-basic.conf"
				newProxied(t, &basic, w.binary).separatesVisitorsOfABalancer()
			})
		}
	})
}

// startBalancer returns the URL of a load balancer that appends to X-Forwarded-For and passes on
// the other headers. It forwards the requests of all visitors to target over a shared connection
// from the address source.
func startBalancer(t *testing.T, source, target string) string {
	t.Helper()
	to, err := url.Parse(target)
	if err != nil {
		t.Fatal(err)
	}
	transport := from(source).Transport.(*http.Transport)
	transport.DisableKeepAlives = false
	balancer := httputil.NewSingleHostReverseProxy(to)
	balancer.Transport = transport
	server := httptest.NewServer(balancer)
	t.Cleanup(server.Close)
	t.Cleanup(transport.CloseIdleConnections)
	return server.URL
}

// separatesVisitorsOfABalancer follows the manual's recipe for a load balancer with a CDN in front
// of it.
func (w *proxiedAPI) separatesVisitorsOfABalancer() {
	const networks, balancerIP, cdnIP = "127.0.9.0/24", "127.0.9.1", "127.0.9.2"
	trusted := "127.0.0.1"
	switch w.program {
	case "caddy":
		trusted += ", " + cdnIP
	case "traefik":
		trusted += ", " + networks
		args, flag := w.args, regexp.MustCompile(`--\S+trustedIPs=`).FindString(w.shipped)
		w.args = func(dir, front string) []string { return append(args(dir, front), flag+networks) }
	}
	w.limits = "trusted_proxies: [" + trusted + "]\nlimits: [{name: per-ip, key: ip, capacity: 3, refill_rate: 1/d, when: {host: shop.example}}]"
	node, _ := w.startNode(false)
	api := newHeaderRecorder(w.T)
	w.with(append([]string{"#balancer ", "", "192.0.2.0/24", networks, w.node, node, w.api.Listener.Addr().String(), api.Listener.Addr().String()}, longTimeouts...)...)
	balancer := startBalancer(w.T, balancerIP, w.url)
	entrances := []string{balancer, startBalancer(w.T, cdnIP, balancer), w.url}

	for i := range 5 { // some balancers add the port
		if r := w.call(from(balancerIP), "GET", "/", "", "Host", "shop.example", "X-Forwarded-For", fmt.Sprintf("[2001:db8:%d::1]:55", i)); r.status != http.StatusOK {
			w.Fatalf("IPv6 visitor %d: status %d", i, r.status)
		}
		api.expect(w.T, "API", map[string]string{"Host": "shop.example"})
	}

	// Each visitor has three tokens, whether it connects through the balancer, through the CDN or
	// directly to the proxy. The visitor tries to forge the address of the next visitor, and that
	// of a balancer.
	for i := range 20 {
		visitor, next := fmt.Sprint("127.0.8.", i+1), fmt.Sprint("127.0.8.", i+2)
		for n := range 9 {
			w.url = entrances[n%3]
			headers := append([]string{"Host", "shop.example"}, [][]string{
				nil,
				{"X-Forwarded-For", next, "X-Forwarded-Host", "forged.example"},
				{"X-Forwarded-For", next + ", " + cdnIP},
				{"X-Forwarded-For", `"`},
			}[(i+n/3)%4]...)
			want := http.StatusOK
			if n >= 3 {
				want = http.StatusTooManyRequests
			}
			if r := w.call(from(visitor), "GET", "/", "", headers...); r.status != want {
				w.Fatalf("visitor %s, request %d with %q: status %d, want %d", visitor, n, headers, r.status, want)
			}
			if want == http.StatusOK {
				api.expect(w.T, "API", map[string]string{"Host": "shop.example"})
			}
		}
	}
}
