package deploy_test

import (
	"context"
	"net"
	"slices"
	"testing"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/disk"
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
		{"loading", w.startLoadingNode(), "127.0.0.4"},
	} {
		w.with("#failover ", "", w.node, first.address, "10.0.1.2:8080", w.node)
		var got []int
		for range 5 {
			// The header makes a loading node decline before the proxy's own timeout.
			got = append(got, w.call(from(first.client), "GET", "/", "", "X-RateLimit-Timeout", "40").status)
		}
		if want := []int{200, 200, 200, 429, 429}; !slices.Equal(got, want) {
			w.Errorf("the first node is %s: statuses %v, want %v", first.state, got, want)
		}
	}
}

// slowDisk is a store whose listing never ends.
type slowDisk struct{ persist.Store }

func (slowDisk) List(ctx context.Context, _ string) ([]persist.Entry, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// startLoadingNode returns the address of a node that is reading its disk.
func (w *proxiedAPI) startLoadingNode() string {
	store, err := disk.Open("disk", w.TempDir())
	if err != nil {
		w.Fatal(err)
	}
	c := nodetest.Local(config.Default(), w.TempDir())
	c.Stores = &config.Stores{Primary: slowDisk{store}}
	_, at, stop, err := nodetest.Run(c, node.New)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { _ = stop() }) // it may report the unread disk
	return at.HTTP
}
