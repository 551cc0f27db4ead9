package page

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/tier"
)

// virtually lets a hub play six real nodes in virtual time.
func virtually(t *testing.T, story func(t *testing.T, h *hub)) {
	t.Helper()
	t.Setenv("TMPDIR", nodetest.Disk(t))
	synctest.Test(t, func(t *testing.T) {
		testnet, err := local.New(local.Config{Virtual: true, Endless: true, KnownSize: true, Seed: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := testnet.Close(); err != nil {
				t.Error(err)
			}
		}()
		h, err := newHub(testnet)
		if err != nil {
			t.Fatal(err)
		}
		defer h.traffic.close()
		story(t, h)
	})
}

// pass lets the hub turn for some time, after some commands.
func pass(t *testing.T, h *hub, d time.Duration, commands ...command) {
	t.Helper()
	for _, c := range commands {
		if _, err := h.do(c); err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
	}
	for end := h.w.Now() + d; h.w.Now() < end; {
		h.turn()
	}
}

func logged(h *hub, text string) (times int) {
	for _, e := range h.log {
		if strings.Contains(e.Text, text) {
			times++
		}
	}
	return times
}

// What breaks, one after the other, and what the page says of it: why refill is as it is, the one line on
// top, and what is new in the log. Each is repaired before the next.
func TestThePageSaysWhy(t *testing.T) {
	tier.Full(t)
	if testing.Short() {
		t.Skip("takes minutes of virtual time; run go test without -short")
	}
	virtually(t, func(t *testing.T, h *hub) {
		pass(t, h, 5*time.Second)
		for _, x := range []struct {
			do     []command
			after  time.Duration
			why    []string
			status string
			log    []string
		}{
			{nil, time.Second, []string{"Every node reaches every other node"}, "all 6 nodes reach each other", nil},
			{[]command{{Do: "region", Name: "eu", Mode: both}}, 7 * time.Second, []string{
				"eu reaches 2 of 6 members: no majority.", "Rate limits (per-user) do not refill.",
				"The nodes use their backup buckets for per-user.", "Rate limits (per-tenant) refill at 33% of their rate.",
				"Quotas (per-minute) get 33% of their capacity when they reset.", "Open limits (per-ip) admit the whole limit",
				"us and ap each reach 4 of 6 members: still a majority.", "Rate limits (per-tenant) refill at 67% of their rate.",
				"The other limits (per-user and per-ip) keep their full rate",
			}, "no majority in eu", []string{"eu is cut off", "eu cannot reach us and ap", "us cannot reach eu", "refill in eu fell below 20%: per-user", "eu-1 is not ready: no majority"}},
			{[]command{{Do: "region", Name: "eu", Mode: out}}, 2 * time.Second, []string{"Some nodes are late to respond"}, "", nil},
			{[]command{{Do: "region", Name: "eu", Mode: both}, {Do: "node", Name: "eu-1", Act: "pause"}, {Do: "node", Name: "eu-2", Act: "pause"}},
				5 * time.Second, []string{"eu reaches 2 of 6 members."}, "", nil},
			{[]command{{Do: "link", From: "eu", To: "us", Mode: both}}, 5 * time.Second, []string{"eu and us each reach 4 of 6 members: still a majority"}, "no connection on eu–us", nil},
			{[]command{{Do: "node", Name: "us-2", Act: "crash"}}, 5 * time.Second, []string{"us-2 is down.", "The other limits (per-user and per-ip) keep their full rate"}, "us-2 is down", []string{"us-2 is down"}},
			{[]command{{Do: "node", Name: "us-1", Act: "crash"}, {Do: "node", Name: "us-2", Act: "crash"}}, 5 * time.Second, []string{"us: all nodes are down"}, "us is down", nil},
			{[]command{{Do: "node", Name: "ap-1", Act: "pause"}}, time.Second, []string{"ap-1's refill daemon is paused"}, "refill is paused on ap-1", nil},
		} {
			h.log = nil
			pass(t, h, x.after, x.do...)
			s := h.sight()
			lines := why(s)
			for _, want := range x.why {
				if !slices.ContainsFunc(lines, func(l explanation) bool { return strings.Contains(l.Text+" "+strings.Join(l.Details, " "), want) }) {
					t.Errorf("%+v: no line says %q: %+v", x.do, want, lines)
				}
			}
			if got := h.state(s).Status.Text; x.status != "" && got != x.status {
				t.Errorf("%+v: status %q, want %q", x.do, got, x.status)
			}
			for _, want := range x.log {
				if n := logged(h, want); n != 1 {
					t.Errorf("%+v: %q is in the log %d times: %+v", x.do, want, n, h.log)
				}
			}
			pass(t, h, 15*time.Second, command{Do: "repair"})
		}
	})
}

func TestACleanStopIsNotShownAsACrash(t *testing.T) {
	virtually(t, func(t *testing.T, h *hub) {
		for _, name := range []string{"us-1", "us-2"} {
			if err := h.w.Stop(name); err != nil {
				t.Fatal(err)
			}
			pass(t, h, 2*time.Second)
			text := fmt.Sprint(why(h.sight()), h.log)
			if !strings.Contains(text, name+" has stopped cleanly") || strings.Contains(text, " down") || strings.Contains(text, "cannot reach") {
				t.Errorf("after %s has stopped, the page says %s", name, text)
			}
		}
		pass(t, h, 5*time.Second, command{Do: "repair"})
		for _, m := range h.machines {
			if got := h.w.State(m.Name).Cluster.WantedVoters; got != 6 {
				t.Errorf("%s has gossip.voters %d, want 6", m.Name, got)
			}
		}
		pass(t, h, time.Second, command{Do: "node", Name: "us-1", Act: "crash"})
		if logged(h, "us-1 is down") != 1 {
			t.Errorf("after a later crash, the log is %+v", h.log)
		}
	})
}

// Everything is broken at once, and one switch repairs it.
func TestRepairRepairsEverything(t *testing.T) {
	tier.Full(t)
	if testing.Short() {
		t.Skip("six nodes and a flood; run go test without -short")
	}
	virtually(t, func(t *testing.T, h *hub) {
		pass(t, h, 6*time.Second, command{Do: "region", Name: "eu", Mode: both}, command{Do: "link", From: "us", To: "ap", Mode: flap},
			command{Do: "slow", On: true}, command{Do: "node", Name: "ap-1", Act: "crash"}, command{Do: "node", Name: "ap-2", Act: "pause"},
			command{Do: "node", Name: "us-1", Act: "restart"}, command{Do: "flood", On: true})
		if rate := h.rates.perSecond(counter{kind: allowed}); rate < floodPerSecond/2 {
			t.Errorf("%g allowed requests per second, want those of the flood", rate)
		}
		pass(t, h, 30*time.Second, command{Do: "repair"})
		for _, m := range h.machines {
			if s := h.w.State(m.Name); !s.Ready || s.Cluster.ReachableMembers != 6 || s.Cluster.RefillPaused {
				t.Errorf("%s: %+v", m.Name, s)
			}
		}
		if logged(h, "after the repair: the running nodes have each other's usage") == 0 || logged(h, "refill in eu recovered") == 0 || h.traffic.flooding {
			t.Errorf("flooding: %v, log %+v", h.traffic.flooding, h.log)
		}
		before := len(h.log)
		for range 50 {
			h.saw("the same", bad)
		}
		if n := len(h.log); n != before+1 {
			t.Errorf("%d new lines for the same thing", n-before)
		}
	})
}

// recorder is links that remember what was done to them. As a testnet may, it undoes a cut when a link is changed.
type recorder struct {
	cut   map[pair]bool // by node
	links map[pair]memnet.Link
}

func (r *recorder) each(from, to []string, do func(pair)) error {
	for _, a := range from {
		for _, b := range to {
			do(pair{a, b})
		}
	}
	return nil
}

func (r *recorder) Cut(from, to []string) error {
	return r.each(from, to, func(p pair) { r.cut[p] = true })
}

func (r *recorder) Link(from, to []string, l memnet.Link) error {
	return r.each(from, to, func(p pair) { r.links[p] = l; delete(r.cut, p) })
}

func (r *recorder) Heal(from, to []string) error {
	return r.each(from, to, func(p pair) {
		for _, way := range []pair{p, {p.To, p.From}} {
			delete(r.links, way)
			delete(r.cut, way)
		}
	})
}

func newRecorder() (*recorder, *faults) {
	var machines []local.Machine
	for _, region := range []string{"eu", "us", "ap"} {
		machines = append(machines, local.Machine{Name: region + "-1", Region: region}, local.Machine{Name: region + "-2", Region: region})
	}
	usual := func(_, _ string) memnet.Link { return memnet.Link{Delay: 40 * time.Millisecond} }
	return &recorder{cut: map[pair]bool{}, links: map[pair]memnet.Link{}}, newFaults(machines, usual)
}

// Whatever is switched on and off in whatever order, the links are what the switches say: a heal of one thing
// leaves no other healed.
func TestTheLinksAreWhatTheSwitchesSay(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	r, f := newRecorder()
	now := time.Duration(0)
	for step := range 1000 {
		now += time.Duration(random.IntN(5)) * time.Second
		switch random.IntN(5) {
		case 0, 1:
			f.regions[f.names[random.IntN(3)]] = mode{regionModes[random.IntN(len(regionModes))], now}
		case 2, 3:
			f.links[f.pairs()[random.IntN(3)]] = mode{linkModes[random.IntN(len(linkModes))], now}
		case 4:
			f.slow = !f.slow
		}
		if _, err := f.apply(r, now); err != nil {
			t.Fatal(err)
		}
		for _, a := range f.names {
			for _, b := range f.names {
				want := f.wanted(a, b, now)
				link, slow := r.links[pair{a + "-1", b + "-2"}]
				if cut := r.cut[pair{a + "-2", b + "-1"}]; a != b && (cut != want.cut || slow != want.slow || slow && link.Delay != 120*time.Millisecond) {
					t.Fatalf("step %d: %s→%s is cut %v, slow %v; the switches say %+v", step, a, b, cut, slow, want)
				}
			}
		}
	}
}

// Each switch cuts the directions that its name says.
func TestEachCutIsTheOneAskedFor(t *testing.T) {
	virtually(t, func(t *testing.T, h *hub) {
		for _, x := range []struct {
			c    command
			cuts string
		}{
			{command{Do: "region", Name: "eu", Mode: both}, "ap→eu eu→ap eu→us us→eu"},
			{command{Do: "region", Name: "eu", Mode: in}, "ap→eu us→eu"},
			{command{Do: "region", Name: "eu", Mode: out}, "eu→ap eu→us"},
			{command{Do: "region", Name: "eu", Mode: flap}, "ap→eu eu→ap eu→us us→eu"},
			{command{Do: "link", From: "us", To: "ap", Mode: both}, "ap→us us→ap"},
			{command{Do: "link", From: "us", To: "ap", Mode: there}, "us→ap"},
			{command{Do: "link", From: "ap", To: "us", Mode: there}, "ap→us"},
			{command{Do: "link", From: "ap", To: "us", Mode: back}, "us→ap"},
		} {
			pass(t, h, 0, x.c)
			var cuts []string
			for way, told := range h.faults.told {
				if told.cut {
					cuts = append(cuts, way.From+"→"+way.To)
				}
			}
			slices.Sort(cuts)
			if got := strings.Join(cuts, " "); got != x.cuts {
				t.Errorf("%+v cuts %s, want %s", x.c, got, x.cuts)
			}
			pass(t, h, 0, command{Do: "repair"})
		}
	})
	m := mode{how: flap, since: time.Second}
	if got := fmt.Sprint(m.down(time.Second), m.down(5*time.Second), m.down(9*time.Second)); got != "true false true" {
		t.Errorf("a flap is down at 0, 4 and 8 s: %s", got)
	}
}

// The last minute is what came since the newest point that is older.
func TestTheLastMinute(t *testing.T) {
	var points []point
	for i := range 100 {
		points = append(points, point{At: float64(i), sums: map[string]judge.Sum{"l": {Admitted: int64(i)}}})
	}
	for now, want := range map[float64]int64{59.9: 0, 99.5: 39} {
		if got := minuteBefore(now, points)["l"].Admitted; got != want {
			t.Errorf("at %v: %d had been admitted a minute before, want %d", now, got, want)
		}
	}
}

// What is kept of the past is bounded, and what was handed out does not change.
func TestThePastIsBounded(t *testing.T) {
	var list []int
	var handed [][]int
	for i := range 100 {
		list = added(list, i, 10)
		handed = append(handed, list)
	}
	for last, list := range handed {
		for i := range list {
			if len(list) > 10 || list[i] != last-len(list)+1+i {
				t.Fatalf("what was handed out after %d: %v", last, list)
			}
		}
	}
}
