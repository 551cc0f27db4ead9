package exporter

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.uber.org/goleak"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/leak"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

func TestAWholeClusterIsOneGroup(t *testing.T) {
	c := newTown(t, "a", "b", "c")
	c.shows("split_groups", "1")
	c.still("nodes", "3")
	c.still("node_answering", `{node="a",target="@a"} 1`, `{node="b",target="@b"} 1`, `{node="c",target="@c"} 1`)
	c.still("node_ready", `{node="a",target="@a"} 1`, `{node="b",target="@b"} 1`, `{node="c",target="@c"} 1`)
	c.still("node_group", `{node="a",target="@a"} 1`, `{node="b",target="@b"} 1`, `{node="c",target="@c"} 1`)
	c.agree()
}

// A thousand limits in a thousand groups, with long names, make an answer of more than a megabyte.
func TestANodeWithManyLimitsAnswers(t *testing.T) {
	c := newTown(t, "a", "b")
	for _, f := range c.nodes {
		f.limits = strings.TrimSuffix(f.limits, "}") + `,"groups":{"a":["` + strings.Repeat("x", 2<<20) + `"]}}`
	}
	c.shows("node_answering", `{node="a",target="@a"} 1`, `{node="b",target="@b"} 1`)
}

// agree says that nobody disagrees, and that is all.
func (c *town) agree() {
	c.t.Helper()
	var want []string
	for _, about := range []string{"members", "limits"} {
		for _, f := range c.nodes {
			want = append(want, `{about="`+about+`",node="`+f.name+`",target="@`+f.name+`"} 0`)
		}
	}
	c.still("node_disagrees", want...)
}

// Nodes that other machines reach ask for a token; without it they answer, but do not say.
func TestTheTokenIsShown(t *testing.T) {
	t.Setenv(tokenEnv, "")
	t.Setenv(readTokenEnv, "")
	c := newTown(t, "a")
	c.nodes[0].handler = func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer first" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		(&fake{name: "a", members: []string{"a"}, limits: `{"version":1}`}).ServeHTTP(w, r)
	}
	c.shows("node_answering", `{node="",target="@a"} 0`)
	if err := c.w.newest.Load().answers[0].err; err == nil || !strings.Contains(err.Error(), tokenEnv) || !strings.Contains(err.Error(), "api.read_token_env") {
		t.Error(err)
	}
	t.Setenv(readTokenEnv, "first, next")
	c.shows("node_answering", `{node="a",target="@a"} 1`)
	t.Setenv(readTokenEnv, "wrong")
	c.shows("node_answering", `{node="a",target="@a"} 0`)
	t.Setenv(tokenEnv, "first, next") // it takes precedence
	c.shows("node_answering", `{node="a",target="@a"} 1`)
}

// The dead are members still: both sides of a split name the same ones.
func TestASplitIsSeenAndIsNoDisagreement(t *testing.T) {
	c := newTown(t, "a", "b", "c", "d", "e")
	c.cut("a d", "b c e")
	c.shows("split_groups", "2")
	c.still("node_group", `{node="b",target="@b"} 1`, `{node="c",target="@c"} 1`, `{node="e",target="@e"} 1`,
		`{node="a",target="@a"} 2`, `{node="d",target="@d"} 2`)
	c.agree()
	c.cut("a", "b c", "d e")
	c.shows("split_groups", "3")
	c.cut("a b c d e")
	c.shows("split_groups", "1")
}

func TestACrashIsNoSplit(t *testing.T) {
	c := newTown(t, "a", "b", "c")
	c.shows("split_groups", "1")
	c.nodes[2].server.Close()
	c.cut("a b")
	c.shows("split_groups", "1")
	c.still("node_answering", `{node="a",target="@a"} 1`, `{node="b",target="@b"} 1`, `{node="c",target="@c"} 0`)
	c.still("node_group", `{node="a",target="@a"} 1`, `{node="b",target="@b"} 1`)
	for _, f := range c.nodes[:2] {
		f.server.Close()
	}
	c.shows("split_groups", "0")
}

func TestALinkHasTwoEnds(t *testing.T) {
	c := newTown(t, "a", "b", "c")
	c.nodes[0].reaches = []string{"c"} // a and b hear each other through c only
	c.nodes[1].reaches = []string{"c"}
	c.shows("split_groups", "1")
	c.nodes[0].reaches = []string{"b", "c"} // one way: a hears both, nobody hears a
	c.cut("b c")
	c.shows("split_groups", "2")
}

func TestASlowNodeDelaysNobody(t *testing.T) {
	tier.Integration(t)
	seeds.SkipSlow(t)
	c := newTown(t, "a", "b", "c")
	c.w.Timeout = 2 * time.Second
	c.nodes[1].handler = func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	c.shows("node_answering", `{node="a",target="@a"} 1`, `{node="",target="@b"} 0`, `{node="c",target="@c"} 1`)
	if n := c.w.targets[1].polls[resultTimeout].Load(); n != 1 {
		t.Errorf("%d timeouts", n)
	}
	c.still("split_groups", "1")
}

// What no node says is counted, and never shown.
func TestWhatIsNoNodeIsRefused(t *testing.T) {
	for what, h := range map[string]http.HandlerFunc{
		"another page":     http.NotFound,
		"a redirect":       func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/elsewhere", http.StatusFound) },
		"no JSON":          func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>") },
		"no name":          func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"limits":[]}`) },
		"a name of labels": func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"node":"a\nb"}`) },
		"an endless body": func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, `{"node":"b","region":"`+strings.Repeat("x", maxBody)+`"}`)
		},
		"too many members": func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, `{"node":"b","members":[`+strings.Repeat(`{},`, maxMembers)+`{}]}`)
		},
	} {
		c := newTown(t, "a", "b")
		c.nodes[1].handler = h
		c.shows("node_answering", `{node="a",target="@a"} 1`, `{node="",target="@b"} 0`)
		if n := c.w.targets[1].polls[resultRefused].Load(); n != 1 {
			t.Errorf("%s: not refused", what)
		}
	}
}

func TestTheOddOneIsNamed(t *testing.T) {
	c := newTown(t, "a", "b", "c")
	limits := c.nodes[1].limits
	c.nodes[1].limits = strings.Replace(limits, `"drift":false`, `"drift":true`, 1) // about its file
	c.shows("split_groups", "1")
	c.agree()
	c.nodes[1].limits = strings.Replace(limits, "100", "1000", 1)
	c.nodes[2].members = []string{"b", "c"}
	c.shows("node_disagrees",
		`{about="members",node="a",target="@a"} 0`, `{about="members",node="b",target="@b"} 0`, `{about="members",node="c",target="@c"} 1`,
		`{about="limits",node="a",target="@a"} 0`, `{about="limits",node="b",target="@b"} 1`, `{about="limits",node="c",target="@c"} 0`)
	c.nodes[0].limits = strings.Replace(limits, `"version":1`, `"version":2`, 1) // three sayings: nobody is right
	c.shows("node_disagrees",
		`{about="members",node="a",target="@a"} 0`, `{about="members",node="b",target="@b"} 0`, `{about="members",node="c",target="@c"} 1`,
		`{about="limits",node="a",target="@a"} 1`, `{about="limits",node="b",target="@b"} 1`, `{about="limits",node="c",target="@c"} 1`)
}

func TestMistakesInNodesAreNamed(t *testing.T) {
	for _, nodes := range [][]string{nil, {"edge-1:8080"}, {"ftp://edge-1"}, {"http://"}, {"http://a:1", "http://a:1/"}, {"http://u:p@a:1"}, make([]string, maxNodes+1)} {
		if _, err := newWatcher(&flags{Nodes: nodes, Interval: time.Second, Timeout: time.Second}); err == nil {
			t.Errorf("%q is accepted", nodes)
		}
	}
	if _, err := newWatcher(&flags{Nodes: []string{"http://a:1"}, Timeout: time.Second}); err == nil {
		t.Error("an interval of 0 is accepted")
	}
}

// From listening to the last goroutine gone.
func TestItRunsAndEnds(t *testing.T) {
	c := newTown(t, "a", "b")
	defer leak.None(t, goleak.IgnoreCurrent())
	w, err := newWatcher(&flags{Nodes: []string{c.nodes[0].server.URL, c.nodes[1].server.URL}, Host: "127.0.0.1",
		Interval: 100 * time.Millisecond, Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	var log program.Output
	w.log = slog.New(slog.NewTextHandler(&log, nil))
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.run(ctx) }()
	base := ""
	nodetest.Eventually(t, "it says where it listens", func() bool {
		_, after, found := strings.Cut(log.String(), "metrics=")
		base, _, _ = strings.Cut(after, "/metrics ")
		return found
	})
	nodetest.Eventually(t, "the first round", func() bool {
		resp, err := http.Get(base + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return strings.Contains(string(body), "\nopenclaw_exporter_split_groups 1\n")
	})
	problems, err := testutil.CollectAndLint(w)
	if err != nil || len(problems) > 0 {
		t.Error(problems, err)
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	http.DefaultClient.CloseIdleConnections()
}
