package core

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"go.uber.org/goleak"

	"github.com/openclaw/edge/node/api"
	remote "github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/leak"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// startEmbedded parses text as the config file of a server that embeds a node.
func startEmbedded(t testing.TB, text string) config.Config {
	t.Helper()
	file := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, _, err := config.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	c = c.Embedded()
	c.Logger = slog.New(slog.DiscardHandler)
	return c
}

const twoUploads = "version: 1\nlimits: [{name: uploads, capacity: 2, refill_rate: 1/h}]\n"

// Two servers that each embed a node enforce one shared limit. A change to the config file of
// either applies to both.
func TestServersWithNodesOfTheirOwnHoldOneLimit(t *testing.T) {
	seeds.SkipSlow(t)
	var nodes []*Node
	var join []string
	var file string
	for _, name := range []string{"api-1", "api-2"} {
		c := startEmbedded(t, twoUploads)
		c.Node, c.Gossip, c.Join, file = name, "127.0.0.1:0", join, c.File
		c.Voters = len(join) + 1
		n, at, _ := nodetest.Start(t, c, New)
		nodes, join = append(nodes, n), []string{at.Gossip}
	}
	for _, n := range nodes {
		nodetest.Eventually(t, "both are members", func() bool { return n.Stats().AliveMembers == 2 })
	}
	if d, err := nodes[0].Take("uploads", "alice", 2); err != nil || !d.Allowed {
		t.Fatal(d, err)
	}
	nodetest.Eventually(t, "the other server refuses alice", func() bool {
		b, _ := nodes[1].Look("uploads", "alice")
		return b.Level.Whole() == 0
	})
	if d, err := nodes[1].Take("uploads", "alice", 1); err != nil || d.Allowed {
		t.Error(d, err)
	}
	if err := os.WriteFile(file, []byte(strings.NewReplacer("version: 1", "version: 2", "capacity: 2", "capacity: 3").Replace(twoUploads)), 0o600); err != nil {
		t.Fatal(err)
	}
	nodetest.Eventually(t, "the new limit holds on both", func() bool {
		return nodes[0].Find("uploads").Capacity.Whole() == 3 && nodes[1].Find("uploads").Capacity.Whole() == 3
	})
}

// The embedded middleware and the middleware of node/client send the same responses.
func TestTheMiddlewareAnswersAsTheClients(t *testing.T) {
	c := fixture.Config(t)
	file, _, err := config.Parse("", []byte(`
keys: {org: {header: X-Org}, user: {header: X-User-ID}}
limits:
  - {name: uploads, capacity: 2, refill_rate: 1/h, warn_at: 50%}
  - {name: ever, capacity: 1, window: lifetime}
  - {name: daily, key: org, capacity: 2, window: year}
  - {name: each, key: [org, user], capacity: 5, refill_rate: 1/h}
  - {name: calls, capacity: 5, in_flight: true}
groups: {api: [daily, each]}
`))
	if err != nil {
		t.Fatal(err)
	}
	c.Limits = file.Limits
	n := startNode(t, c)
	key := func(r *http.Request) string { return r.Header.Get("X-User-ID") }
	keys := func(r *http.Request) map[string]string {
		return map[string]string{"org": r.Header.Get("X-Org"), "user": r.Header.Get("X-User-ID")}
	}
	times := regexp.MustCompile(`w=\d+;r=|t=\d+|in \d+ s|Retry-After: \d+`) // masks the values that count down; the w of a policy is still compared
	for name, it := range map[string]struct {
		middleware.Config
		user     string
		statuses string // the expected statuses of three requests
	}{
		"a key":             {middleware.Config{Limit: "uploads", Key: key}, "ann", "200 200 429"},
		"a strange key":     {middleware.Config{Limit: "uploads", Key: key}, "a/b?c=%2F\xff" + strings.Repeat("long", 100), "200 200 429"},
		"what never ends":   {middleware.Config{Limit: "ever", Key: key}, "ann", "200 429 429"},
		"several keys":      {middleware.Config{Limit: "api", Keys: keys}, "ann", "200 200 429"},
		"nobody":            {middleware.Config{Limit: "uploads", Key: key}, "", "400 400 400"},
		"nobody of several": {middleware.Config{Limit: "api", Keys: keys}, "", "400 400 400"},
		"a cost":            {middleware.Config{Limit: "uploads", Key: key, Cost: 2}, "bob", "200 429 429"},
		"no such limit":     {middleware.Config{Limit: "upload", Key: key}, "ann", "503 503 503"},
		"no limit, open":    {middleware.Config{Limit: "upload", Key: key, OnFailure: middleware.FailOpen}, "ann", "500 500 500"},
		"a misspelled limit": {middleware.Config{Limit: "upload", Key: key, OnFailure: middleware.FailOpenOnOutage}, "ann",
			"500 500 500"},
		"a misspelled group": {middleware.Config{Limit: "apy", Keys: keys, OnFailure: middleware.FailOpenOnOutage}, "ann",
			"500 500 500"},
		"a concurrency limit": {middleware.Config{Limit: "calls", Key: key, OnFailure: middleware.FailOpenOnOutage}, "ann",
			"500 500 500"},
		"a blocked customer": {middleware.Config{Limit: "api", Keys: keys, OnFailure: middleware.FailOpen}, "blocked",
			"403 403 403"},
	} {
		t.Run(name, func(t *testing.T) {
			it.OnFailure = cmp.Or(it.OnFailure, middleware.FailClosed)
			it.Logger = slog.New(slog.DiscardHandler)
			far, err := remote.New(remote.Config{Addr: "http://" + n.HTTPAddr, Limit: it.Limit, Key: it.Key, Keys: it.Keys, Cost: it.Cost,
				OnFailure: remote.Fallback(it.OnFailure), Logger: it.Logger, Timeout: 10 * time.Second})
			if err != nil {
				t.Fatal(err)
			}
			defer far.Close()
			stored := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Write([]byte("stored")) })
			var said [2]string
			for i, h := range []http.Handler{far.Middleware(stored), n.Middleware(it.Config)(stored)} {
				org := strings.ReplaceAll(name, " ", "-") + []string{"-far", "-near"}[i] // each middleware gets its own buckets
				if it.user == "blocked" {
					n.Call(t, "PUT", "/-/plans/org="+org, "blocked=card declined")
				}
				user := it.user
				if user != "" && it.Key != nil {
					user += org
				}
				var statuses []string
				for range 3 {
					r, w := httptest.NewRequest("POST", "/", nil), httptest.NewRecorder()
					r.Header.Set("X-Org", org)
					r.Header.Set("X-User-ID", user)
					h.ServeHTTP(w, r)
					statuses = append(statuses, http.StatusText(w.Code))
					said[i] += times.ReplaceAllString(headerText(w.Header())+w.Body.String(), "…")
				}
				if got := strings.Join(statuses, " "); got != texts(it.statuses) {
					t.Errorf("%d: %s, want %s", i, got, texts(it.statuses))
				}
			}
			if said[0] != said[1] {
				t.Errorf("over HTTP\n%s\nin the same process\n%s", said[0], said[1])
			}
		})
	}
}

func texts(statuses string) string {
	return strings.NewReplacer("200", "OK", "400", "Bad Request", "403", "Forbidden", "429", "Too Many Requests",
		"500", "Internal Server Error", "503", "Service Unavailable").Replace(statuses)
}

func headerText(h http.Header) string {
	var b bytes.Buffer
	h.Write(&b) // sorted by name
	return b.String()
}

// The node's metrics can be registered in a registry that already has the Go and process collectors.
func TestTheServersRegistryTakesTheMetrics(t *testing.T) {
	n, _, _ := nodetest.Start(t, startEmbedded(t, twoUploads), New)
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), n.Metrics())
	n.Take("uploads", "alice", 1)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "openclaw_token_bucket_takes_total" {
			return
		}
	}
	t.Errorf("no takes among %d families", len(families))
}

// The embedding server owns the ports and the signals. By default, an embedded node opens no
// socket, and SIGHUP still ends the process.
func TestAnEmbeddedNodeTakesNoPortAndNoSignal(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs Linux's /proc and GNU env")
	}
	const child = "OPENCLAW_TEST_EMBEDDED"
	if os.Getenv(child) == "" {
		tier.Tool(t, "env")
		// Restore the default action, as nohup may have started the tests.
		cmd := exec.CommandContext(t.Context(), "env", "--default-signal=HUP", os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), child+"=1")
		out, err := cmd.CombinedOutput()
		if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); !ok || status.Signal() != syscall.SIGHUP {
			t.Errorf("%v, want the end by SIGHUP\n%s", err, out)
		}
		return
	}
	nodetest.Start(t, startEmbedded(t, twoUploads), New)
	files, _ := os.ReadDir("/proc/self/fd") // only Linux has this directory
	for _, f := range files {
		if to, _ := os.Readlink("/proc/self/fd/" + f.Name()); strings.HasPrefix(to, "socket:") {
			t.Fatal("a socket is open")
		}
	}
	if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Minute) // the signal ends the process before this returns
}

// Stopping an embedded node ends all of its goroutines.
func TestNothingIsLeftOfAStoppedNode(t *testing.T) {
	before := goleak.IgnoreCurrent()
	_, _, stop := nodetest.Start(t, startEmbedded(t, twoUploads), New)
	stop()
	leak.None(t, before)
}

func TestANodeToJoinNeedsAnAddressOfOurs(t *testing.T) {
	c := startEmbedded(t, twoUploads)
	c.Join = []string{"edge-1.example:7946"}
	if _, err := New(c); err == nil || !strings.Contains(err.Error(), "set Gossip to HOST:PORT") {
		t.Error(err)
	}
}

// BenchmarkInTheSameProcess measures a decision of an embedded node, both as a direct take and for
// an HTTP request with its headers.
func BenchmarkInTheSameProcess(b *testing.B) {
	n, _, _ := nodetest.Start(b, startEmbedded(b, "limits: [{name: api, capacity: 1000000000, refill_rate: 1000000}]"), New)
	b.Run("take", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			n.Take("api", "alice", 1)
		}
	})
	b.Run("middleware", func(b *testing.B) {
		h := n.Middleware(middleware.Config{Limit: "api", ByAddress: true, OnFailure: middleware.FailClosed})(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		r, w := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
		b.ReportAllocs()
		for b.Loop() {
			clear(w.Header()) // or the middleware would merge the headers of the last response
			h.ServeHTTP(w, r)
		}
	})
	b.Run("Admit", func(b *testing.B) {
		r, header, client := httptest.NewRequest("GET", "/", nil), http.Header{}, netip.MustParseAddr("203.0.113.7")
		b.ReportAllocs()
		for b.Loop() {
			clear(header)
			n.Admit(header, r, client, middleware.Config{Limit: "api", ByAddress: true})
		}
	})
	b.Run("DecideRequest", func(b *testing.B) {
		r := httptest.NewRequest("GET", "/", nil)
		b.ReportAllocs()
		for b.Loop() {
			n.DecideRequest(r, "api", middleware.Config{ByAddress: true})
		}
	})
}

// A callback may take long, as when it reads the body. The keys and the limits must still come from
// one config.
func TestMiddlewareReadsTheLimitsAfterItsCallbacks(t *testing.T) {
	n, err := New(fixture.Config(t))
	file, _, parseErr := config.Parse("", []byte(fixture.GatewayLimits))
	if err := cmp.Or(err, parseErr); err != nil {
		t.Fatal(err)
	}
	reload := func(*http.Request) map[string]int64 {
		if err := n.Replace(file.Limits, 1); err != nil {
			t.Error(err)
		}
		return nil
	}
	r, w := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
	r.Header.Set("X-Org", "acme")
	r.Header.Set("X-User-ID", "ann")
	n.Middleware(middleware.Config{Limit: "requests", ConfiguredKeys: true, Amounts: reload, OnFailure: middleware.FailClosed})(http.NotFoundHandler()).ServeHTTP(w, r)
	if b, err := n.Look("requests", "acme|ann"); err != nil || b.Used.Whole() != 1 {
		t.Errorf("%d %s; the key of the new limit has used %v tokens, want 1 (%v)", w.Code, w.Body, b.Used.Tokens(), err)
	}
}

// Node.serve must end every goroutine that it starts. Otherwise they would pile up in a test
// process that runs many nodes.
func TestServingLeavesNothingBehind(t *testing.T) {
	defer leak.None(t, goleak.IgnoreCurrent())
	t.Run("a life", func(t *testing.T) {
		n := startNode(t, fixture.FileConfig(t, fixture.GoodFile))
		n.Call(t, "POST", "/v1/take/per-user/alice", "")
	})
}

// A server may learn a status only after the handlers have returned, as from an error.
func TestADecisionObservesAStatusOnce(t *testing.T) {
	n, _, _ := nodetest.Start(t, startEmbedded(t, "version: 1\nlimits: [{name: guesses, key: ip, capacity: 2, refill_rate: 1/h, count_when: {status: 401}}]\n"), New)
	for i, status := range []int{200, 401, 404, 401, 0} {
		d := n.DecideRequest(httptest.NewRequest(http.MethodGet, "/", nil), "guesses", middleware.Config{ByAddress: true})
		if d.Allowed != (status != 0) {
			t.Fatalf("request %d: %+v", i+1, d)
		}
		d.Observe(status)
		d.Observe(status)
	}
}

func TestMetricsSuitAPedanticRegistry(t *testing.T) {
	c := startEmbedded(t, "version: 1\nlimits: [{name: exact, capacity: 2, window: day, strict: true}, {name: uploads, capacity: 2, refill_rate: 1/h}]\n")
	c.DataDir = nodetest.Disk(t)
	n, _, _ := nodetest.Start(t, c, New)
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(n.Metrics())
	if _, err := registry.Gather(); err != nil {
		t.Error(err)
	}
	if !registry.Unregister(n.Metrics()) {
		t.Error("the collector cannot be unregistered")
	}
}

func TestAdmitLimitsTheGivenAddress(t *testing.T) {
	n, _, _ := nodetest.Start(t, startEmbedded(t, "version: 1\nlimits: [{name: ip, key: ip, capacity: 1, refill_rate: 1/h}, {name: keyless, capacity: 1, refill_rate: 1/h}]\n"), New)
	for _, cfg := range []middleware.Config{{Limit: "ip", ConfiguredKeys: true}, {Limit: "keyless", ByAddress: true, TrustedProxies: []netip.Prefix{}}} {
		for _, step := range []struct {
			client string
			want   int
		}{{"203.0.113.7", 200}, {"::ffff:203.0.113.7", 429}, {"2001:db8::1", 200}, {"2001:db8::2", 429}} {
			w := httptest.NewRecorder()
			d := n.Admit(w.Header(), httptest.NewRequest(http.MethodGet, "/", nil), netip.MustParseAddr(step.client), cfg)
			d.Apply(w)
			if fields := map[string][]string(w.Header()); w.Code != step.want || len(fields[api.HeaderRateLimit]) != 1 {
				t.Errorf("%s, %s: %d %v, want %d", cfg.Limit, step.client, w.Code, fields, step.want)
			}
		}
	}
}

func TestStartReturnsTheErrorOfABusyPort(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = busy.Close() }()
	withAPI, withGossip := startEmbedded(t, twoUploads), startEmbedded(t, twoUploads)
	withAPI.ServeAPI, withAPI.HTTP = true, busy.Addr().String()
	withGossip.Gossip = busy.Addr().String()
	for _, c := range []config.Config{withAPI, withGossip} {
		n, err := New(c)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := n.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "in use") {
			t.Errorf("gossip %q: %v", c.Gossip, err)
		}
	}
}

func TestServeAPIOpensOnePortAndLeavesSystemdAlone(t *testing.T) {
	systemd := fixture.NotifySocket(t)
	var at config.Addresses
	c := startEmbedded(t, twoUploads)
	c.ServeAPI, c.HTTP, c.Started = true, "127.0.0.1:0", func(a config.Addresses) { at = a }
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped, err := n.Start(ctx)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.Get("http://" + at.HTTP + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK || at != (config.Addresses{HTTP: at.HTTP}) {
		t.Errorf("status %d at %+v", resp.StatusCode, at)
	}
	stop()
	if err := <-stopped; err != nil {
		t.Error(err)
	}
	_ = systemd.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
	if _, err := systemd.Read(make([]byte, 64)); err == nil {
		t.Error("the node has notified systemd")
	}
}

func TestADeferredAPIOpensAndCloses(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := startEmbedded(t, twoUploads)
	c.ServeAPI, c.DeferAPI, c.HTTP = true, true, busy.Addr().String()
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped, err := n.Start(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if n.SetAPIOpen(true) == nil {
		t.Error("a busy port was opened")
	}
	_ = busy.Close()
	answers := func() bool {
		resp, err := http.Get("http://" + c.HTTP + "/healthz")
		return err == nil && resp.Body.Close() == nil
	}
	for _, open := range []bool{true, true, false, false, true} {
		if err := n.SetAPIOpen(open); err != nil || answers() != open {
			t.Fatalf("SetAPIOpen(%v) has not worked: %v", open, err)
		}
	}
	stop()
	if err := <-stopped; err != nil || n.SetAPIOpen(true) == nil || answers() {
		t.Errorf("the API outlives the node: %v", err)
	}
}
