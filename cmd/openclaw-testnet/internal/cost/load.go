package cost

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
)

const (
	lawfulShare = 0.8 // of its limit that a lawful key uses
	overload    = 3   // the heavy key asks for this many times its limit, so that each region alone can use it up

	// Requests per second, of the heavy key and of one region's lawful keys. The minimum lets a
	// denial show in every second, and the maximum bounds the time that a run takes.
	minPace = 1.0
	maxPace = 40.0
)

// load is the requests for a config.
type load struct {
	limits  []crdt.Definition // what the nodes run
	targets []*target
	omitted []string // sentences about what gets no requests
}

// target is a name that requests are sent to: a limit or a group, for the customers of one plan.
type target struct {
	name     string
	plan     plan
	group    bool
	members  []crdt.Definition // the limits that decide a request, as the user wrote them, with the plan's sizes
	size                       // of the tightest limit
	cost     int64             // of each request
	hold     time.Duration     // how long a caller holds its reservation; 0: requests are takes
	duration time.Duration     // of the partition
	requests []request         // in the order of their times
}

// size is how much one key may use.
type size struct {
	limit    *crdt.Definition
	capacity float64 // tokens
	rate     float64 // tokens that come back per second, on average
}

type request struct {
	at     time.Duration
	key    string
	heavy  bool
	region int // an index of threeRegions
}

func newLoad(cfg Config) *load {
	l := &load{}
	var names []string
	members := make(map[string][]string) // by group
	for _, d := range cfg.Limits {
		if d.PlanEntry {
			continue
		}
		l.limits = append(l.limits, unconditional(d))
		names = append(names, d.Name)
		for _, group := range d.Groups {
			members[group] = append(members[group], d.Name)
		}
	}
	plans := plansOf(cfg.Limits)
	for _, p := range plans {
		for _, name := range p.entries {
			l.limits = append(l.limits, unconditional(p.limits[name]).ForPlan(p.id))
		}
	}
	for _, name := range append(names, slices.Sorted(maps.Keys(members))...) {
		limits, isGroup := members[name]
		if !isGroup {
			limits = []string{name}
		}
		for _, p := range plans {
			t := &target{name: name, plan: p, group: isGroup, duration: cfg.FaultDuration}
			t.fit(limits)
			if p.name == "" || t.has(p.changes) {
				l.add(t, cfg.Seed)
			}
		}
	}
	return l
}

// unconditional returns a limit that counts and enforces every request, under any key. Which
// requests a limit selects does not change what a fault does to its buckets, and this way even a
// global limit has separate buckets for lawful and heavy callers.
func unconditional(d crdt.Definition) crdt.Definition {
	d.Key, d.Amount = "", ""
	d.When, d.Unless = nil, nil
	d.Exempt, d.CountWhen = nil, nil
	d.Shadow = false
	d.MaxBuckets = 1_000_000
	return d
}

// fit sizes the requests for the tightest of some limits. A spending chain counts as one limit with
// the sum of its quotas.
func (t *target) fit(limits []string) {
	var sizes []size
	for _, next := range limits {
		chain := size{limit: new(t.plan.limits[next])}
		for next != "" {
			d := t.plan.limits[next]
			t.members = append(t.members, d)
			chain.capacity += float64(d.Capacity) / float64(crdt.Token)
			chain.rate += rateOf(&d)
			if d.InFlight && (t.hold == 0 || hold(&d) < t.hold) {
				t.hold = hold(&d)
			}
			next = d.Then
		}
		sizes = append(sizes, chain)
	}
	t.size = slices.MinFunc(sizes, func(a, b size) int { return cmp.Compare(t.lawfulRate(a), t.lawfulRate(b)) })
	smallest := slices.MinFunc(sizes, func(a, b size) int { return cmp.Compare(a.capacity, b.capacity) })
	t.cost = int64(max(1, min(t.budget()/100, smallest.capacity/5)))
	if t.hold > 0 { // a reservation takes one slot, whatever its cost
		t.cost = 1
	}
}

// hold is how long a caller holds a slot of a concurrency limit. A large limit gets longer calls,
// so that fewer of them fill it.
func hold(d *crdt.Definition) time.Duration {
	return time.Duration(min(max(d.Capacity.Whole(), 5), 30)) * time.Second
}

func rateOf(d *crdt.Definition) float64 {
	capacity := float64(d.Capacity.Whole())
	switch {
	case d.InFlight:
		return capacity / hold(d).Seconds()
	case d.Sliding > 0:
		return capacity / d.Sliding.Seconds()
	case d.Window != crdt.NoWindow:
		start, end := d.Interval().Around(midnight, time.UTC)
		return capacity / end.Sub(start).Seconds()
	}
	return max(d.Rate.PerSecond(), d.MaxRate.PerSecond())
}

// rush is the time in which the heavy key asks each region for a whole budget. It does not grow
// with a long fault, so that the short faults meet the same overload.
func (t *target) rush() time.Duration { return min(t.duration, time.Minute) }

// budget is about the most that a key can use during the rush.
func (t *target) budget() float64 { return t.capacity + t.rate*t.rush().Seconds() }

// loadEnd is the end of the longest run.
func (t *target) loadEnd() time.Duration { return max(faultStart+t.duration, restartsEnd) + recovery }

// lawfulRate is the tokens per second of a lawful key. If little comes back during a run, the key
// spends the capacity instead.
func (t *target) lawfulRate(s size) float64 {
	return lawfulShare * max(s.rate, s.capacity/(t.loadEnd()-loadStart).Seconds())
}

// requestsOf returns the requests that are sent in the run of a fault.
func (t *target) requestsOf(f fault) []request {
	count, _ := slices.BinarySearchFunc(t.requests, f.end+recovery, func(r request, end time.Duration) int { return cmp.Compare(r.at, end) })
	return t.requests[:count]
}

// title names the target in the report.
func (t *target) title() string {
	if t.plan.name == "" {
		return t.name
	}
	return t.name + ", plan " + t.plan.name
}

// key returns a key that no other target uses.
func (t *target) key(suffix string) string { return t.plan.id + t.name + "-" + suffix }

func (t *target) has(is func(crdt.Definition) bool) bool { return slices.ContainsFunc(t.members, is) }

// add gives a target its requests, or says why it gets none.
func (l *load) add(t *target, seed uint64) {
	why := ""
	switch {
	case t.has(func(d crdt.Definition) bool { return d.UnknownWords != "" }):
		why = "it has a setting that this version does not support"
	case t.capacity == 0:
		why = "its capacity is 0"
	case t.capacity > float64(crdt.MaxCapacity.Whole()):
		why = "it is unlimited"
	}
	if why != "" {
		l.omitted = append(l.omitted, fmt.Sprintf("%q gets no requests: %s.", t.title(), why))
		return
	}
	random := rand.New(rand.NewPCG(seed, crdt.HashKey(t.name, t.plan.name))) //nolint:gosec // the requests must be repeatable
	t.addHeavy(random)
	for region := range threeRegions {
		t.addLawful(region, random)
	}
	slices.SortStableFunc(t.requests, func(a, b request) int { return cmp.Compare(a.at, b.at) })
	l.targets = append(l.targets, t)
}

// heavyPace is the requests per second of the heavy key.
func (t *target) heavyPace() float64 {
	pace := overload * t.budget() / t.rush().Seconds() / float64(t.cost)
	return min(max(pace, overload*minPace), maxPace)
}

// addHeavy adds one key that calls all regions. It starts with the fault, because a full bucket is
// the worst case.
func (t *target) addHeavy(random *rand.Rand) {
	gap := seconds(1 / t.heavyPace())
	for at := faultStart + gap/2; at < t.loadEnd(); at += gap {
		t.requests = append(t.requests, request{at, t.key("heavy"), true, random.IntN(len(threeRegions))})
	}
}

// lawfulPace is the requests per second of one lawful key.
func (t *target) lawfulPace() float64 { return min(t.lawfulRate(t.size)/float64(t.cost), maxPace/4) }

// addLawful adds keys that call one region in turn, as many as minPace takes.
func (t *target) addLawful(region int, random *rand.Rand) {
	keys := int(math.Ceil(minPace / t.lawfulPace()))
	gap := seconds(1 / t.lawfulPace() / float64(keys))
	at := loadStart + time.Duration(random.Int64N(int64(gap)))
	for i := 0; at < t.loadEnd(); i++ {
		t.requests = append(t.requests, request{at, t.key(fmt.Sprintf("%d-%d", region, i%keys)), false, region})
		at += gap
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
