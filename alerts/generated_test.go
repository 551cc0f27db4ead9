package alerts

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// The invariant: an outage pages once, within four minutes, with its cause, and the incident stays
// open until it is over, whichever nodes restart meanwhile. Nothing else pages. No silence of a
// page holds back failover.
func TestGeneratedSituations(t *testing.T) {
	tier.Tool(t, "promtool")
	seeds.Run(t, 20, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		e := events[(seed-1)%uint64(len(events))]
		names := layout(random)
		s := situation{mayWarn: true, resolves: true, incidents: map[view][]message{}}
		view := everyNode
		if len(e.titles) > 1 {
			view = views[random.IntN(len(views))]
		}
		if title := e.titles[view]; title != "" {
			s.incidents[view] = []message{{title, minute, 4 * minute}}
		}
		var lasted time.Duration
		moments := record(t, names, func(s *stage) { lasted = e.play(s, random) })
		variants := slices.DeleteFunc(variantsOf(view), func(v variant) bool { return v.interval == minute })
		v := variants[random.IntN(len(variants))]
		if random.IntN(2) == 0 { // a job that is renamed during an outage has a new incident
			v.renamedAt = minute + upTo(random, minute)
			if e.titles == nil {
				v.renamedAt += upTo(random, 8*minute)
			}
		}
		t.Logf("%s for %v, on %v, scraped as %v, renamed at %v", e.name, lasted, names, v, v.renamedAt)

		firing := v.evaluate(t, &s, moments, random)
		checkSilences(t, firing)
		for _, n := range s.check(t, v, firing) {
			if n.ended < lasted {
				t.Errorf("the incident ends at %v, before the outage", n.ended)
			}
		}
	})
}

// event is something that happens to a cluster. An outage concerns the region eu.
type event struct {
	name       string
	titles     map[view]string // of its incident; nil if it must not page
	begin, end func(*stage)
}

var events = []event{
	{"a region crashes", map[view]string{everyNode: regionLost}, func(s *stage) { s.crash(eu) }, (*stage).startAll},
	{"a region stops", nil, func(s *stage) { s.Stop(s.Machines[eu]) }, (*stage).startAll},
	{
		"a region is cut off", map[view]string{everyNode: cutOff, majorityOnly: regionLost, minorityOnly: majorityLost},
		func(s *stage) { s.cutOff() }, func(s *stage) { s.heal() },
	},
	{
		"an edit denies everybody", map[view]string{everyNode: "^Cluster sim denies most requests"},
		func(s *stage) { s.edit("capacity: 300, refill_rate: 30", "capacity: 1, refill_rate: 1/h") }, func(s *stage) { s.edit("", "") },
	},
	{"a client floods beside a ban", nil, func(s *stage) { s.hasFlood, s.hasScanner = true, true }, func(s *stage) { s.hasFlood = false }},
	{
		"both stores fail", map[view]string{everyNode: "^The last snapshot"},
		func(s *stage) { s.redis.isDown.Store(true); s.kv.Fault(kv.Fault{Kind: kv.Failure, Rate: 1}) },
		func(s *stage) { s.redis.isDown.Store(false); s.kv.Fault(kv.Fault{}) },
	},
	{
		"the majority crashes", map[view]string{everyNode: majorityLost},
		func(s *stage) {
			for i := len(s.Machines) / 2; i < len(s.Machines); i++ {
				s.crash(i)
			}
		}, (*stage).startAll,
	},
	{
		"callers name a limit that does not exist", map[view]string{everyNode: "^Cluster sim rejects most callers: unknown limit$"},
		func(s *stage) { s.calls = "renamed" }, func(s *stage) { s.calls = "site" },
	},
	{
		"a node is replaced", nil,
		func(s *stage) { s.crash(eu); s.pass(minute); s.Machines[eu].Wipe(); s.start(eu) }, func(*stage) {},
	},
}

func upTo(random *rand.Rand, d time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(d/time.Second))) * time.Second
}

// layout returns the nodes of three to six regions. Some regions have a second one, but not eu.
func layout(random *rand.Rand) (names []string) {
	regions := []string{"eu", "us", "ap", "sa", "af", "me"}[:3+random.IntN(4)]
	for _, region := range regions {
		names = append(names, region+"-1")
	}
	if len(regions) < 6 && random.IntN(4) == 0 {
		names = append(names, "us-2")
	}
	return names
}

// play lets the event last for nine to twelve minutes, which it returns. Once the person on call
// can have been paged, nodes restart one after another.
func (e *event) play(s *stage, random *rand.Rand) time.Duration {
	began := time.Now()
	e.begin(s)
	s.pass(4*minute - time.Since(began).Truncate(time.Second))
	for _, i := range random.Perm(len(s.Machines))[:random.IntN(len(s.Machines)+1)] {
		if s.Machines[i].Node == nil || time.Since(began) > 10*minute {
			continue
		}
		if random.IntN(2) == 0 {
			s.crash(i)
		} else {
			s.Stop(s.Machines[i])
		}
		s.pass(5*time.Second + upTo(random, 15*time.Second))
		s.start(i)
		s.pass(20*time.Second + upTo(random, 40*time.Second))
	}
	s.pass(max(minute, 9*minute-time.Since(began)))
	lasted := time.Since(began)
	e.end(s)
	s.pass(7 * minute)
	return lasted
}

func (s *stage) crash(i int) { s.must(s.Crash(s.Machines[i])) }

func (s *stage) startAll() {
	for i, m := range s.Machines {
		if m.Node == nil {
			s.start(i)
		}
	}
}

// edit reloads recordedConfig with one replacement.
func (s *stage) edit(old, replacement string) {
	file, _, err := config.Parse("", []byte(strings.Replace(recordedConfig, old, replacement, 1)))
	s.must(err)
	s.must(s.Reload(s.Machines[eu], file.Limits))
}

// checkSilences expects a failover for each node whose refill is low. A silence matches by labels,
// so the failover must share none with a page, except those that routes need.
func checkSilences(t *testing.T, firing [][]alert) {
	for at, alerts := range firing {
		for _, page := range alerts {
			isItsFailover := func(a alert) bool { return a.Labels["failover"] == "backup" && a.Labels["node"] == page.Labels["node"] }
			if page.Labels["alertname"] != "OpenClawTokenBucketRefillLow" {
				continue
			}
			i := slices.IndexFunc(alerts, isItsFailover)
			if i < 0 {
				t.Fatalf("at %v, there is no failover for %v", time.Duration(at)*recordEvery, page.Labels)
			}
			for name, value := range page.Labels {
				if alerts[i].Labels[name] == value && name != "node" && name != "namespace" {
					t.Fatalf("a silence of %s=%s holds back failover", name, value)
				}
			}
		}
	}
}
