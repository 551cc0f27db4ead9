package local

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/leak"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/sim"
	"github.com/openclaw/edge/testnet/tier"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// until lets time pass under a load until something is so.
func until(t *testing.T, w *Testnet, within time.Duration, flows []*sim.Flow, what string, so func() bool) {
	t.Helper()
	for end := w.Now() + within; !so(); {
		if w.Now() > end {
			t.Fatalf("not within %v: %s; eu-1 says %+v", within, what, w.State("eu-1"))
		}
		must(t, w.Run(100*time.Millisecond, flows))
	}
}

func virtually(t *testing.T, nodes int, story func(t *testing.T, w *Testnet)) {
	t.Setenv("TMPDIR", nodetest.Disk(t))
	synctest.Test(t, func(t *testing.T) {
		w, err := New(Config{Virtual: true, Regions: []Region{{Name: "eu", Nodes: nodes}, {Name: "us", Nodes: 1}}})
		must(t, err)
		defer func() { must(t, w.Close()) }()
		story(t, w)
	})
}

// What the page is a window to, in real time: nodes that listen, KV that fails, snapshots that go to Redis, a crash
// after which nothing is written any more, a start on the same addresses. In the end nothing is left.
func TestInRealTime(t *testing.T) {
	tier.Integration(t)
	home := t.TempDir()
	t.Setenv("TMPDIR", home)
	before := goleak.IgnoreCurrent()
	w, err := New(Config{Endless: true, Regions: []Region{{Name: "eu", Nodes: 2}}})
	must(t, err)
	defer w.Close()
	machines := w.Machines()
	flows := []*sim.Flow{{ID: judge.ID{Limit: "per-user", Key: "user-"}, PerSecond: 200, Keys: 100}}
	store := func() (s struct{ fallback, stored bool }) {
		one, other := w.State("eu-1").Cluster.Store, w.State("eu-2").Cluster.Store
		s.fallback = one.FallbackActive && other.FallbackActive
		s.stored = !one.FallbackActive && one.PendingSegments == 0 && one.LastSnapshot != nil
		return s
	}
	until(t, w, time.Minute, flows, "all is in KV", func() bool { return store().stored && len(w.held("eu-2")) > 0 })
	must(t, w.Fault("kv", "500"))
	until(t, w, time.Minute, flows, "snapshots go to Redis", func() bool { return store().fallback })
	for _, fault := range []string{"hang", "down", ""} {
		must(t, w.Fault("redis", fault))
		must(t, w.Run(time.Second, flows))
	}
	was := *w.State("eu-1").Cluster.Store.LastSnapshot
	until(t, w, time.Minute, flows, "snapshots go to Redis again", func() bool { return w.State("eu-1").Cluster.Store.LastSnapshot.After(was) })
	must(t, w.Fault("kv", ""))
	until(t, w, 2*time.Minute, flows, "all is in KV again", func() bool { return store().stored })
	for _, m := range machines {
		agrees(t, w, m)
	}

	must(t, w.Run(time.Second, flows)) // there is something new to store
	zombie := w.byName["eu-2"]
	must(t, w.Crash("eu-2"))
	held := w.held("eu-2")
	until(t, w, time.Minute, flows, "what crashed has wound up", zombie.Buried)
	if now := w.held("eu-2"); !slices.Equal(held, now) {
		t.Errorf("a node that has crashed writes to KV: %d segments, %d before", len(now), len(held))
	}
	must(t, w.Start("eu-2"))
	until(t, w, time.Minute, flows, "it is back", func() bool { return w.State("eu-2").Ready })
	if again := w.Machines(); !slices.Equal(machines, again) {
		t.Errorf("on other addresses: %v, before %v", again, machines)
	}
	must(t, w.Close())
	if left, err := os.ReadDir(home); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	leak.None(t, before)
}

// held is what KV holds of a node.
func (t *Testnet) held(node string) (segments []string) {
	for key, p := range t.stores.kv.Dump() {
		if strings.Contains(key, ":"+node+":") {
			segments = append(segments, key+string(p.Value))
		}
	}
	slices.Sort(segments)
	return segments
}

// agrees holds what a node serves against its State.
func agrees(t *testing.T, w *Testnet, m Machine) {
	t.Helper()
	if body, status := get(t, "http://"+m.HTTP+"/readyz"); status != http.StatusOK {
		t.Errorf("%s: %d %s", m.Name, status, body)
	}
	body, _ := get(t, "http://"+m.Metrics+"/metrics")
	state := w.State(m.Name)
	for limit, l := range state.Limits {
		for name, want := range map[string]float64{
			fmt.Sprintf(`openclaw_token_bucket_config_refill_rate{bucket="%s"}`, limit):            l.Configured,
			fmt.Sprintf(`openclaw_token_bucket_takes_total{bucket="%s",result="allowed"}`, limit):  float64(l.Allowed),
			fmt.Sprintf(`openclaw_token_bucket_takes_total{bucket="%s",result="rejected"}`, limit): float64(l.Rejected),
		} {
			found := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(name) + ` (\S+)$`).FindStringSubmatch(body)
			if found == nil && l.Configured == 0 && strings.Contains(name, "refill") {
				continue // a quota does not refill
			}
			if found == nil {
				t.Fatalf("%s has no %s", m.Name, name)
			}
			if got, err := strconv.ParseFloat(found[1], 64); err != nil || got != want {
				t.Errorf("%s: %s is %v, State says %v", m.Name, name, got, want)
			}
		}
	}
}

func get(t *testing.T, url string) (body string, status int) {
	t.Helper()
	client := http.Client{Timeout: 30 * time.Second}
	defer client.CloseIdleConnections()
	resp, err := client.Get(url)
	must(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	must(t, err)
	return string(b), resp.StatusCode
}

// Whatever was done to a link, healing it makes it what it was; a link that is cut stays so when
// it is changed.
func TestLinksAreHealed(t *testing.T) {
	virtually(t, 1, func(t *testing.T, w *Testnet) {
		one, other := []string{"eu-1"}, []string{"us-1"}
		for _, step := range []struct {
			what        string
			do          func() error
			least, most float64 // milliseconds there and back; 0: not reachable
		}{
			{"usual", func() error { return nil }, 76, 100},
			{"slower there", func() error { return w.Link(one, other, memnet.Link{Delay: 200 * time.Millisecond}) }, 230, 260},
			{"cut, and changed", func() error { return errors.Join(w.Cut(other, one), w.Link(other, one, memnet.Link{})) }, 0, 0},
			{"healed", func() error { return w.Heal(one, other) }, 76, 100},
		} {
			must(t, step.do())
			must(t, w.Run(10*time.Second, nil))
			ms := 0.0
			for _, m := range w.State("eu-1").Cluster.Members {
				if m.Node == "us-1" && m.State == "alive" {
					ms = m.RTTMS
				}
			}
			if ms < step.least || ms > step.most {
				t.Errorf("%s: %.1f ms there and back, want %g to %g", step.what, ms, step.least, step.most)
			}
		}
	})
}

// A caller that asks for what there is not is told so, and nothing is done.
func TestRefusals(t *testing.T) {
	virtually(t, 1, func(t *testing.T, w *Testnet) {
		must(t, w.Stop("eu-1"))
		events := len(w.Observed.Events)
		here, nobody := []string{"eu-1"}, []string{"eu-9"}
		for what, err := range map[string]error{
			"stop": w.Stop("eu-1"), "crash": w.Crash("eu-1"), "pause": w.Pause("eu-1", true), "reload": w.Reload("eu-1", Limits()),
			"start while it stops": w.Start("eu-1"), "start of nobody": w.Start("eu-9"), "skew": w.Skew("eu-9", 1),
			"cut": w.Cut(here, nobody), "heal": w.Heal(nobody, nobody), "link": w.Link(nobody, nobody, memnet.Link{}),
			"no limits": w.Reload("us-1", nil), "a fault": w.Fault("kv", "down"),
			"a flow of no limit": w.Run(time.Second, []*sim.Flow{{PerSecond: 1}}),
		} {
			if err == nil {
				t.Errorf("%s was not refused", what)
			}
		}
		if n := len(w.Observed.Events) - events; n != 0 {
			t.Errorf("%d events of what was refused", n)
		}
	})
}
