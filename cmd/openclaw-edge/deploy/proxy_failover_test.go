package deploy_test

import (
	"net"
	"slices"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

func TestProxiesFailOverToASecondNode(t *testing.T) {
	tier.Integration(t)
	for _, p := range proxied {
		if !slices.Contains([]string{"nginx.conf", "Caddyfile", "haproxy.cfg"}, p.file) {
			continue
		}
		t.Run(p.program, func(t *testing.T) {
			binary := proxyBinary(t, p.program)
			newProxied(t, &p, binary).failsOver()
		})
	}
}

func (w *proxiedAPI) failsOver() {
	paused, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, and nothing reads them
	if err != nil {
		w.Fatal(err)
	}
	defer paused.Close()
	for _, first := range []struct{ state, address, client string }{
		{"stopped", process.FreeAddr(w.T), "127.0.0.2"},
		{"paused", paused.Addr().String(), "127.0.0.3"},
	} {
		w.with("#failover ", "", w.node, first.address, "10.0.1.2:8080", w.node)
		var got []int
		for range 5 {
			got = append(got, w.call(from(first.client), "GET", "/", "").status)
		}
		if want := []int{200, 200, 200, 429, 429}; !slices.Equal(got, want) {
			w.Errorf("the first node is %s: statuses %v, want %v", first.state, got, want)
		}
	}
}
