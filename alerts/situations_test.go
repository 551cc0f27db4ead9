package alerts

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

const minute = time.Minute

// message is a notification that must be sent.
type message struct {
	title         string        // a pattern
	after, within time.Duration // since the fault began, at a scrape interval of 15 s
}

// situation is a row of "What pages you" in the manual.
type situation struct {
	fault     func(*stage)
	incidents map[view][]message // exactly these; nil: none, and the view makes no difference
	warning   message            // besides any others; without one and without incidents, nothing may fire
	mayWarn   bool               // any warnings may fire
	resolves  bool
	isBrief   bool // it recurs each minute, so scrapes at that interval may never see it
	escalates bool // the warning must last until the first incident

	voters        int           // 3 by default
	sharesJob     bool          // another cluster runs in the same job
	evaluateEvery time.Duration // in place of the rules' own interval; group_wait is that much longer, as the manual says
}

const (
	cutOff       = "^Network partition in region eu[^;]*$"
	regionLost   = "^Region eu is cut off or down$"
	majorityLost = "^Cluster sim has lost its majority, or Prometheus is cut off from it$"
	partitioned  = "^The cluster is partitioned: [^;]*$"
	atRisk       = "one failure away"
)

func partitionPages(seen, unseen time.Duration, inside string) map[view][]message {
	return map[view][]message{everyNode: {{cutOff, minute, seen}}, minorityOnly: {{inside, minute, seen}}, majorityOnly: {{regionLost, 2 * minute, unseen}}}
}

// flaps has the title of any alert about a partition, because the scrapes of one side can keep
// falling between the partitions. The manual promises one incident, and no title.
var flaps = []message{{cutOff + "|" + regionLost + "|" + majorityLost + "|" + partitioned, minute, 7 * minute}}

func pages(all ...message) map[view][]message { return map[view][]message{everyNode: all} }

var situations = map[string]situation{
	"a region is cut off": {
		fault:     func(s *stage) { s.partition(17 * minute); s.pass(6 * minute) },
		incidents: partitionPages(150*time.Second, 4*minute, majorityLost), resolves: true,
	},
	"a region is cut off for 45 s of each minute": {
		fault: func(s *stage) {
			for range 10 {
				s.partition(45 * time.Second)
				s.pass(15 * time.Second)
			}
		},
		incidents: map[view][]message{everyNode: flaps, majorityOnly: flaps, minorityOnly: flaps}, isBrief: true,
	},
	"a region is cut off three times": {
		fault: func(s *stage) {
			for range 3 {
				s.partition(150 * time.Second)
				s.pass(2 * minute)
			}
			s.pass(4 * minute)
		},
		// Prometheus 3 leaves the first sample out of a range, so it needs one more evaluation in
		// the second partition.
		incidents: partitionPages(150*time.Second, 6*minute+15*time.Second, majorityLost), resolves: true,
	},
	"a region is cut off again for a moment": {
		fault: func(s *stage) {
			s.partition(5 * minute)
			s.pass(6 * minute)
			s.partition(20 * time.Second)
			s.pass(2 * minute)
		},
		incidents: pages(message{cutOff, minute, 150 * time.Second}), resolves: true,
	},
	"a region crashes after another has returned": {
		fault: func(s *stage) {
			s.must(s.Crash(s.Machines[eu]))
			s.pass(5 * minute)
			s.start(eu)
			s.pass(30 * time.Second)
			s.must(s.Crash(s.Machines[us]))
			s.pass(4 * minute)
			s.start(us)
			s.pass(6 * minute)
		},
		resolves:  true,
		incidents: pages(message{regionLost, 2 * minute, 4 * minute}, message{"^Region us is cut off or down$", 7 * minute, 10 * minute}),
	},
	"the majority crashes": {
		fault: func(s *stage) {
			s.must(s.Crash(s.Machines[us]))
			s.must(s.Crash(s.Machines[ap]))
			s.pass(4 * minute)
			s.start(us)
			s.pass(30 * time.Second)
			s.start(ap)
			s.pass(6 * minute)
		},
		incidents: pages(message{majorityLost, minute, 150 * time.Second}), resolves: true,
	},
	"a region crashes, and then another": {
		fault: func(s *stage) {
			s.must(s.Crash(s.Machines[eu]))
			s.pass(5 * minute)
			s.must(s.Crash(s.Machines[us]))
			s.pass(4 * minute)
		},
		incidents: pages(message{regionLost, 2 * minute, 4 * minute}, message{majorityLost, 6 * minute, 8 * minute}),
	},
	"the cluster dies beside another": {
		sharesJob: true,
		fault: func(s *stage) {
			for _, m := range s.Machines {
				s.must(s.Crash(m))
			}
			s.pass(5 * minute)
		},
		incidents: pages(message{"^No metrics from any node in cluster sim of job edge$", minute, 150 * time.Second}),
	},
	"with a spare voter, a region is cut off": {
		voters:    5,
		fault:     func(s *stage) { s.partition(5 * minute) },
		incidents: partitionPages(150*time.Second, 4*minute, majorityLost),
	},
	"with a spare voter, a region stops": {
		voters:  5,
		fault:   func(s *stage) { s.Stop(s.Machines[eu]); s.pass(7 * minute) },
		warning: message{"eu-1 has stopped", 4 * minute, 6 * minute},
	},
	"the majority crashes soon after a partition": {
		fault: func(s *stage) {
			s.partition(3 * minute)
			s.pass(6 * minute)
			s.must(s.Crash(s.Machines[us]))
			s.must(s.Crash(s.Machines[ap]))
			s.pass(3 * minute)
			s.start(us)
			s.start(ap)
			s.pass(6 * minute)
		},
		incidents: pages(message{cutOff, minute, 150 * time.Second}, message{majorityLost, 10 * minute, 12 * minute}), resolves: true,
	},
	"the majority crashes after a warning": {
		fault: func(s *stage) {
			s.Cut(s.Machines[:us], s.Machines[us:ap])
			s.pass(5 * minute)
			s.must(s.Crash(s.Machines[us]))
			s.must(s.Crash(s.Machines[ap]))
			s.pass(4 * minute)
		},
		warning: message{"One more failure|link between", minute, 4 * minute}, escalates: true,
		incidents: pages(message{majorityLost, 6 * minute, 8 * minute}),
	},
	"with an evaluation each minute, a region is cut off": {
		evaluateEvery: minute,
		fault:         func(s *stage) { s.partition(7 * minute); s.pass(7 * minute) },
		incidents:     partitionPages(5*minute, 5*minute, majorityLost), resolves: true,
	},
	"a voter stops": {
		fault:     func(s *stage) { s.Stop(s.Machines[eu]); s.pass(17 * minute) },
		incidents: pages(message{atRisk, 14 * minute, 16 * minute}), warning: message{"eu-1 has stopped", 4 * minute, 6 * minute},
	},
	"a link is broken": {
		fault:     func(s *stage) { s.Cut(s.Machines[:us], s.Machines[us:ap]); s.pass(17 * minute) },
		incidents: pages(message{atRisk, 14 * minute, 16 * minute}), warning: message{"link between (eu-1 and us-1|us-1 and eu-1)", minute, 4 * minute},
	},
	"no voter is spare for five minutes": {
		fault:   func(s *stage) { s.CutOneWay(s.Machines[:us], s.Machines[us:ap]); s.pass(5 * minute) },
		warning: message{"One more failure", 2 * minute, 4 * minute},
	},
	"a CDN is banned": {
		fault:   func(s *stage) { s.hasScanner, s.isBehindCDN = true, true; s.pass(7 * minute) },
		warning: message{"(9[0-9.]+|100)% of requests are denied", 3 * minute, 330 * time.Second},
	},
	"calls to KV fail": {
		fault:   func(s *stage) { s.kv.Fault(kv.Fault{Kind: kv.Failure, Rate: 0.25}); s.pass(13 * minute) },
		warning: message{"Calls to KV are failing", 7 * minute, 13 * minute},
	},
	"Redis is slow": {
		fault:   func(s *stage) { s.redis.latency.Store(int64(2 * time.Second)); s.pass(16 * minute) },
		warning: message{"Redis is slow", 7 * minute, 15 * minute}, // an idle fallback is first called after some minutes
	},
	"Redis is down": {
		fault:   func(s *stage) { s.redis.isDown.Store(true); s.pass(9 * minute) },
		warning: message{"Redis fallback of .* is failing", minute, 8 * minute},
	},
	"the primary store fails after Redis": {
		fault: func(s *stage) {
			s.redis.isDown.Store(true)
			s.pass(9 * minute)
			s.kv.Fault(kv.Fault{Kind: kv.Failure, Rate: 1})
			s.pass(5 * minute)
		},
		warning: message{"Redis fallback of .* is failing", minute, 8 * minute}, escalates: true,
		incidents: pages(message{"The last snapshot", 11 * minute, 13 * minute}),
	},
	"a scanner, a config change and a rolling restart": {
		fault: func(s *stage) {
			s.hasScanner = true
			s.pass(3 * minute)
			limits := slices.Clone(s.Limits())
			limits[0].Capacity *= 2
			s.must(s.Reload(s.Machines[eu], limits))
			for i, m := range s.Machines {
				s.Stop(m)
				s.pass(20 * time.Second)
				s.start(i)
				s.pass(15 * time.Second)
			}
			s.pass(3 * minute)
		},
	},
}

// Each situation is recorded once, and scraped in all variants, or in one for each view below the
// full tier and on other seeds. The seed chooses the phases of the scrapes, and the one that is missed.
func TestRecordedSituations(t *testing.T) {
	tier.Tool(t, "promtool")
	seed := seeds.List(t, 1)[0]
	isSample := !tier.IsFull(t) || seed != 1
	for n, name := range slices.Sorted(maps.Keys(situations)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := situations[name]
			moments := record(t, nodeNames[:cmp.Or(s.voters, 3)], s.fault)
			for v, view := range views[:max(1, len(s.incidents))] {
				all := variantsOf(view)
				for i, variant := range all {
					if isSample && i != (n+3*v+int(seed)-1)%len(all) {
						continue
					}
					t.Run(variant.String(), func(t *testing.T) {
						s.check(t, variant, variant.evaluate(t, &s, moments, rand.New(rand.NewPCG(seed, uint64(100*n+10*v+i)))))
					})
				}
			}
		})
	}
}

// check returns the incidents.
func (s *situation) check(t *testing.T, v variant, firing [][]alert) []*notification {
	for _, a := range slices.Concat(firing...) {
		if v.isOperator && a.Labels["namespace"] != "limits" {
			t.Errorf("an alert lacks the namespace: %v", a.Labels)
			break
		}
	}
	all, want := notifications(t, firing, s.evaluateEvery), s.incidents[v.view]
	defer func() {
		for i := 0; t.Failed() && i < len(all); i++ {
			t.Logf("%s from %v to %v: %s", all[i].receiver, all[i].sent, all[i].ended, title(t, "firing", all[i].first))
		}
	}()
	if want == nil && s.warning == (message{}) && !s.mayWarn && len(all) > 0 {
		t.Error("nobody should be notified")
	}
	isWarning := func(n *notification) bool { return n.receiver == "tell" && s.warning.matches(t, v, n) }
	if s.warning != (message{}) && !slices.ContainsFunc(all, isWarning) {
		t.Errorf("no warning %v", s.warning)
	}
	incidents := slices.DeleteFunc(slices.Clone(all), func(n *notification) bool { return n.receiver != "page" })
	if s.isBrief && v.interval == minute && len(incidents) == 0 {
		return nil
	}
	if !slices.EqualFunc(want, incidents, func(m message, n *notification) bool { return m.matches(t, v, n) }) {
		t.Fatalf("want the incidents %v", want)
	}
	if s.escalates && slices.ContainsFunc(all, func(n *notification) bool { return n.ended != 0 && n.ended < incidents[0].began && isWarning(n) }) {
		t.Error("the warning resolves before the incident begins")
	}
	s.checkResolutions(t, incidents)
	return incidents
}

func (s *situation) checkResolutions(t *testing.T, incidents []*notification) {
	for _, n := range incidents {
		opened, resolved := subject(t, "firing", n.first), subject(t, "resolved", n.latest)
		if s.resolves != (n.ended != 0) || s.resolves && withoutDetails(resolved) != withoutDetails(opened) {
			t.Errorf("%q ends at %v as %q", opened, n.ended, resolved)
		}
	}
}

// withoutDetails removes the node and the age from the title of an incident about snapshots, which
// are those of the latest notification.
func withoutDetails(title string) string {
	return regexp.MustCompile(`^(The last snapshot) of .*`).ReplaceAllString(title, "$1")
}

func (m message) String() string { return fmt.Sprintf("%q after %v to %v", m.title, m.after, m.within) }

// matches allows a longer scrape interval to see the fault later.
func (m message) matches(t *testing.T, v variant, n *notification) bool {
	within := m.within + v.interval - recordEvery
	if v.missesOne {
		within += v.interval
	}
	return n.sent >= m.after && n.sent <= within && regexp.MustCompile(m.title).MatchString(subject(t, "firing", n.first))
}

// subject is a title without its count of alerts.
func subject(t *testing.T, status string, alerts []alert) string {
	_, text, _ := strings.Cut(title(t, status, alerts), ": ")
	return text
}
