package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/certs"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
	"github.com/openclaw/edge/testnet/wallclock"
)

func TestMain(m *testing.M) {
	os.Setenv("EDGE_TOKEN", "operators-0123456789") // of the node in admin.txtar
	os.Setenv("EDGE_API_TOKEN", "clients-0123456789")
	program := func() { os.Exit(Main(os.Args[1:])) }
	testscript.Main(m, map[string]func(){"openclawctl": program, "openclaw-edge": program})
}

// The scripts of testdata/script are the command's documentation too. One with an edge.yaml has a
// node, at OPENCLAW_ADDR, and its certificates if that has tls; one with a canned.json has at CANNED a server that gives those answers.
func TestScripts(t *testing.T) {
	tier.Integration(t)
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/script",
		RequireExplicitExec: true,
		UpdateScripts:       os.Getenv("UPDATE_SCRIPTS") != "",
		Setup: func(env *testscript.Env) error {
			env.Setenv("OPENCLAW_ADDR", "127.0.0.1:1") // nobody listens there; never the developer's own node
			if config, err := os.ReadFile(filepath.Join(env.WorkDir, "edge.yaml")); err == nil {
				if strings.Contains(string(config), "\ntls:") {
					certify(env.T().(testing.TB), env.WorkDir)
				}
				_, at, stop := startNode(env.T().(testing.TB), env.WorkDir)
				env.Defer(stop)
				env.Setenv("OPENCLAW_ADDR", at.HTTP)
				env.Setenv("OPENCLAW_DATA_DIR", filepath.Join(env.WorkDir, "data"))
			}
			if raw, err := os.ReadFile(filepath.Join(env.WorkDir, "canned.json")); err == nil {
				env.Setenv("CANNED", canned(env.T().(testing.TB), raw, env.Defer))
			}
			return nil
		},
	})
}

// certify writes the certificates of an authority: a node's, a client's, and one that has run out;
// and those of a stranger, who has an authority of his own.
func certify(t testing.TB, dir string) {
	ours, other := certs.New(t, "ours"), certs.New(t, "a stranger's")
	files := map[string]string{"ca.pem": ours.PEM, "other-ca.pem": other.PEM}
	issue := func(name string, a *certs.Authority, good time.Duration) {
		files[name+".pem"], files[name+".key"] = a.Issue(2, good)
	}
	issue("node", ours, time.Hour)
	issue("client", ours, time.Hour)
	issue("late", ours, -time.Minute)
	issue("stranger", other, time.Hour)
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// startNode runs a node with dir's edge.yaml, and waits until it is ready.
func startNode(t testing.TB, dir string) (n *node.Node, at config.Addresses, stop func()) {
	t.Helper()
	c, _, err := config.Read(filepath.Join(dir, "edge.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range c.Limits {
		wallclock.AvoidReset(t, l.Interval().String(), l.Zone)
	}
	return nodetest.Start(t, nodetest.Local(c, filepath.Join(dir, "data")), node.New)
}

// canned serves {"GET /path?query": {"status": 200, "body": …}}; a body that is text is no JSON.
func canned(t testing.TB, raw []byte, whenDone func(func())) string {
	var answers map[string]struct {
		Status int             `json:"status"`
		Body   json.RawMessage `json:"body"`
	}
	if err := json.Unmarshal(raw, &answers); err != nil {
		t.Fatal("canned.json: ", err)
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a, ok := answers[r.Method+" "+r.RequestURI]
		if !ok {
			t.Errorf("no canned answer to %s %s", r.Method, r.RequestURI)
		}
		var text string
		if json.Unmarshal(a.Body, &text) == nil {
			a.Body = []byte(text)
		}
		w.WriteHeader(a.Status)
		w.Write(a.Body)
	}))
	whenDone(s.Close)
	return s.URL
}

const oneLimit = "node: edge-1\nlimits: [{name: pool, capacity: 1000000, refill_rate: 1}]\n"

// top shows who is being served, again and again, until it is interrupted.
func TestTopShowsWhoIsServed(t *testing.T) {
	seeds.SkipSlow(t)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "edge.yaml"), []byte(oneLimit), 0o600); err != nil {
		t.Fatal(err)
	}
	n, at, _ := startNode(t, dir)
	ctx, interrupt := context.WithCancel(t.Context())
	var out, errs program.Output
	ended := make(chan int, 1)
	go func() {
		ended <- run(ctx, []string{"top", "--addr", at.HTTP, "--data-dir", filepath.Join(dir, "data"), "-n", "1"}, &out, &errs)
	}()
	nodetest.Eventually(t, "two views of who is hot", func() bool {
		n.Take("pool", "busy \x1b[31m", 3)
		n.Take("pool", "idle", 1)
		return strings.Count(out.String(), "HOT") >= 2
	})
	interrupt()
	if code := <-ended; code != 0 || errs.String() != "" {
		t.Errorf("exit %d: %s", code, errs.String())
	}
	if s := out.String(); !strings.Contains(s, `pool/"busy \x1b[31m"`) || strings.Contains(s, "idle") || strings.Contains(s, "\x1b") {
		t.Errorf("one hot key was asked for, and nothing that a terminal acts on:\n%s", s)
	}
}

// On a terminal, a watch keeps to its line, and top to its page.
func TestATerminalIsWrittenOver(t *testing.T) {
	var out bytes.Buffer
	s := &session{out: &out, live: true}
	(&takeCmd{}).line(s, "allowed")
	show(s, &api.Top{Node: "edge-1"}, time.Unix(0, 0))
	if got := out.String(); !strings.HasPrefix(got, "\r\x1b[K") || strings.Count(got, "\x1b[H\x1b[J") != 1 {
		t.Errorf("%q", got)
	}
}

// Ctrl-C ends a watch with a summary and exit status 0; the node's absence for a while does not.
func TestAWatchOutlivesItsNode(t *testing.T) {
	var mu sync.Mutex
	down := false
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if down {
			panic(http.ErrAbortHandler)
		}
		io.WriteString(w, `{"allowed":true,"limit":"pool","key":"alice","remaining":9,"capacity":10,"refill_rate":1}`)
	}))
	defer s.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	var out, errs program.Output
	ended := make(chan int, 1)
	go func() {
		ended <- run(ctx, []string{"take", "pool", "alice", "--watch", "--every=10ms", "--addr=" + s.URL}, &out, &errs)
	}()
	for _, d := range []bool{false, true, false} {
		mu.Lock()
		down = d
		mu.Unlock()
		seen, want := len(out.String()), map[bool]string{false: "allowed: pool/alice has 9 of 10", true: "failed:  http://"}[d]
		nodetest.Eventually(t, want, func() bool { return strings.Contains(out.String()[seen:], want) })
	}
	interrupt()
	if code := <-ended; code != 0 || !strings.Contains(out.String(), " allowed, 0 denied, ") {
		t.Errorf("exit %d: %s%s", code, &out, &errs)
	}
}

func TestRatesAreShort(t *testing.T) {
	for want, perSecond := range map[string]float64{
		"10/s": 10, "2.5/s": 2.5, "10000/min": 10000.0 / 60, "1/h": 1.0 / 3600, "1.5/day": 1.5 / 86400, "0/s": 0, "1000000/s": 1e6, "0.142/s": 0.1417, "2.31e-06/s": 0.2 / 86400,
	} {
		if got := rate(perSecond); got != want {
			t.Errorf("%v: %s, want %s", perSecond, got, want)
		}
	}
}

// A probe asks its own node, whose certificate has the name that others call it by.
func TestAProbeTakesAnyCertificateOfThisMachine(t *testing.T) {
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"status":"alive"}`) }))
	defer node.Close()
	node.Config.ErrorLog = log.New(io.Discard, "", 0)
	addr := "--addr=" + strings.Replace(node.URL, "127.0.0.1", "localhost", 1)
	if code := Main([]string{"health", addr}); code != 0 {
		t.Errorf("health: exit status %d", code)
	}
	if code := Main([]string{"members", addr}); code != 1 {
		t.Errorf("members, of a certificate that nobody vouches for: exit status %d, want 1", code)
	}
}

// A client that sends a long key does not make everybody's line as long.
func TestALongKeyIsShortenedInTables(t *testing.T) {
	for name, want := range map[string]string{
		"a/bob":                        "a/bob",
		"a/" + strings.Repeat("é", 60): "a/" + strings.Repeat("é", 49) + "…" + strings.Repeat("é", 8),
	} {
		if got := shortened(name); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func TestTimesForPeople(t *testing.T) {
	for ms, want := range map[float64]string{-0.02: "0ms", 0.64: "0.6ms", -3.5: "-3.5ms", 1234: "1.23s", 61_400: "1m1s"} {
		if got := span(ms); got != want {
			t.Errorf("%v ms: %s, want %s", ms, got, want)
		}
	}
}
