package deploy_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

func proxiesWithFailover() []proxy {
	return slices.DeleteFunc(slices.Clone(proxied), func(p proxy) bool { return p.program == "traefik" })
}

func TestProxiesFailOverToASecondNode(t *testing.T) {
	tier.Integration(t)
	for _, p := range proxiesWithFailover() {
		t.Run(p.program, func(t *testing.T) { newProxied(t, &p, proxyBinary(t, p.program)).failsOver() })
	}
}

// Operators keep their copies of these files when they upgrade the nodes.
func TestReleasedProxyFilesFailOverToASecondNode(t *testing.T) {
	tier.Integration(t)
	for _, p := range proxiesWithFailover() {
		t.Run(p.program, func(t *testing.T) {
			w := newProxied(t, &p, proxyBinary(t, p.program))
			w.write("openclaw.lua", releasedFile(t, "openclaw.lua"))
			w.shipped = strings.NewReplacer("127.0.0.1:8080", w.node, "127.0.0.1:3000", w.api.Listener.Addr().String(),
				"127.0.0.1:8000", strings.TrimPrefix(w.url, "http://"), "127.0.0.1:8089", w.inner).Replace(releasedFile(t, p.file))
			w.failsOver()
		})
	}
}

// releasedFile returns a file of this directory from the last release.
func releasedFile(t *testing.T, name string) string {
	text, err := exec.CommandContext(t.Context(), "git", "show", "270fc67:./"+name).Output()
	if err != nil {
		tier.Missing(t, "no Git history with the release 270fc67")
	}
	return string(text)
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
		{"loading", startLoadingNode(w.T), "127.0.0.4"},
	} {
		w.with("#failover ", "", w.node, first.address, "10.0.1.2:8080", w.node)
		var got []int
		for range 5 {
			// With the released files, the header makes a loading node decline before the proxy's timeout.
			got = append(got, w.call(from(first.client), "GET", "/", "", "X-RateLimit-Timeout", "40").status)
		}
		if want := []int{200, 200, 200, 429, 429}; !slices.Equal(got, want) {
			w.Errorf("the first node is %s: statuses %v, want %v", first.state, got, want)
		}
	}
}

// The second node stops as soon as the first is back, before any health check of the proxy has
// noticed that.
func TestARollingRestartLiftsNoLimit(t *testing.T) {
	tier.Integration(t)
	for _, p := range proxiesWithFailover() {
		t.Run(p.program, func(t *testing.T) {
			t.Parallel()
			w := newProxied(t, &p, proxyBinary(t, p.program))
			addresses := []string{process.FreeAddr(t), process.FreeAddr(t)}
			nodes := []*httptest.Server{startDenyingNode(t, addresses[0]), startDenyingNode(t, addresses[1])}
			w.with("#failover ", "", w.node, addresses[0], "10.0.1.2:8080", addresses[1], "500ms", "30s", "800ms", "30s")
			// A long stop lets three health checks fail. After a short one, a proxy still remembers
			// the first failed request.
			const long, short = 7, 1
			for turn, visits := range []int{long, long, short, short, short} {
				i := turn % 2
				nodes[i].Close()
				for range visits {
					w.wantStatuses("while "+addresses[i]+" is stopped", "127.0.0.2", 429, 429)
					time.Sleep(500 * time.Millisecond)
				}
				nodes[i] = startDenyingNode(t, addresses[i])
			}
		})
	}
}

// startDenyingNode stands in for a node that is ready at once, and denies every check.
func startDenyingNode(t *testing.T, address string) *httptest.Server {
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/check/") {
			rw.WriteHeader(http.StatusTooManyRequests)
		}
	})}}
	s.Start()
	t.Cleanup(s.Close)
	return s
}

// slowDisk is a store whose listing lasts until the test ends.
type slowDisk struct {
	persist.Store
	testEnded <-chan struct{}
}

func (d slowDisk) List(ctx context.Context, prefix string) ([]persist.Entry, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-d.testEnded:
		return d.Store.List(ctx, prefix)
	}
}

// startLoadingNode returns the address of a node that is reading its disk.
func startLoadingNode(t *testing.T) string {
	store, err := disk.Open("disk", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := nodetest.Local(config.Default(), t.TempDir())
	c.Stores = &config.Stores{Primary: slowDisk{store, t.Context().Done()}}
	_, at, stop, err := nodetest.Run(c, node.New)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = stop() }) // it may report the unread disk
	return at.HTTP
}
