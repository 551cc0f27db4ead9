package deploy_test

import (
	"net"
	"os/exec"
	"slices"
	"testing"

	"github.com/openclaw/edge/testnet/process"
)

func TestProxiesFailOverToASecondNode(t *testing.T) {
	if testing.Short() {
		t.Skip("short: it starts proxies")
	}
	for _, p := range proxied {
		if !slices.Contains([]string{"nginx.conf", "Caddyfile", "haproxy.cfg"}, p.file) {
			continue
		}
		t.Run(p.program, func(t *testing.T) {
			binary, err := exec.LookPath(p.program)
			if err != nil {
				t.Skip(err)
			}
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
