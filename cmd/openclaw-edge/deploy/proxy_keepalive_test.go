package deploy_test

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

func TestCaddyReusesTheConnectionsOfConcurrentChecks(t *testing.T) {
	const visitors = 100
	w := newProxied(t, &proxied[2], tier.Tool(t, "caddy"))
	arrived, release := make(chan string), make(chan struct{})
	node := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Forwarded-Uri") == "/held" {
			arrived <- r.RemoteAddr
			<-release
		}
	}))
	defer node.Close()
	w.with(append([]string{w.node, node.Listener.Addr().String()}, longTimeouts...)...)
	connections := map[string]bool{}
	for range 2 {
		var visits sync.WaitGroup
		for range visitors {
			visits.Go(func() { w.call(from("127.0.0.2"), "GET", "/held", "") })
		}
		for range visitors {
			connections[<-arrived] = true
		}
		for range visitors {
			release <- struct{}{}
		}
		visits.Wait()
	}
	if len(connections) > visitors*3/2 { // Go closes a connection whose writer it finds late
		t.Errorf("two bursts of %d checks have used %d connections", visitors, len(connections))
	}
}
