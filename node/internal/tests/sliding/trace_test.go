package sliding

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const (
	traceCapacity = 100 // per minute
	traceLimits   = `
limits:
  - {name: bucket, key: user, capacity: 100, refill_rate: 100/m}
  - {name: sliding, key: user, capacity: 100, window: minute, sliding: true}
`
)

// request is a take of one token, at a time since the start of the trace.
type request struct {
	at  time.Duration
	key string
}

// burstyTrace returns 20 minutes of requests from 40 clients, in order of time. Each client
// alternates between pauses of 20 s on average, and bursts of 45 requests on average, at 2 to 20 a
// second.
func burstyTrace(seed uint64) (trace []request) {
	random := rand.New(rand.NewPCG(seed, 0))
	around := func(mean time.Duration) time.Duration { return time.Duration(random.ExpFloat64() * float64(mean)) }
	for client := range 40 {
		key := fmt.Sprint("client-", client)
		for at := around(20 * second); at < 20*time.Minute; at += around(20 * second) {
			gap := second / time.Duration(2+random.IntN(19))
			for range 1 + int(45*random.ExpFloat64()) {
				at += around(gap)
				trace = append(trace, request{at, key})
			}
		}
	}
	slices.SortStableFunc(trace, func(a, b request) int { return cmp.Compare(a.at, b.at) })
	return trace
}

// history has the times of each key's allowed requests, in ascending order.
type history map[string][]time.Duration

func (h history) add(r request) { h[r.key] = append(h[r.key], r.at) }

// before returns how many allowed requests of the same key are less than a period older than r.
func (h history) before(r request, period time.Duration) int {
	times := h[r.key]
	return len(times) - sort.Search(len(times), func(i int) bool { return r.at-times[i] < period })
}

// twoCounters returns the common approximation of a sliding window: the count of the current
// minute, plus that of the previous minute weighted by the part of it that is still in the window.
func twoCounters() func(request) bool {
	type counter struct {
		key    string
		minute time.Duration
	}
	counts := map[counter]float64{}
	return func(r request) bool {
		current, previous := counter{r.key, r.at / time.Minute}, counter{r.key, r.at/time.Minute - 1}
		if counts[current]+counts[previous]*(1-(r.at%time.Minute).Minutes()) >= traceCapacity {
			return false
		}
		counts[current]++
		return true
	}
}

// run is the result of playing requests against one rule.
type run struct {
	allowed      history
	total        int // allowed requests
	mostInMinute int
	denied       int
	deniedEarly  int // denied although the key had used less than its capacity in the last 61.875 s (the window plus a 32nd)
}

func (u *run) record(r request, allowed bool) {
	if allowed {
		u.allowed.add(r)
		u.total++
		u.mostInMinute = max(u.mostInMinute, u.allowed.before(r, time.Minute))
		return
	}
	u.denied++
	if u.allowed.before(r, time.Minute*33/32) < traceCapacity {
		u.deniedEarly++
	}
}

// rule is a rate-limiting algorithm under test. It is measured twice: on the whole trace (the field
// all), and, under separate keys, on only those requests that an exact sliding log allows (the
// field lawful).
type rule struct {
	name        string
	allows      func(request) bool
	all, lawful run
}

func newRule(name string, allows func(request) bool) *rule {
	return &rule{name: name, allows: allows, all: run{allowed: history{}}, lawful: run{allowed: history{}}}
}

func (u *rule) play(r request, isLawful bool) {
	u.all.record(r, u.allows(r))
	if isLawful {
		r.key += "-lawful"
		u.lawful.record(r, u.allows(r))
	}
}

// wronglyDenied returns the denied share of the requests that an exact log allows.
func (u *rule) wronglyDenied() float64 {
	return float64(u.lawful.denied) / float64(u.lawful.denied+u.lawful.total)
}

// With -v, this test prints the table in testnet/speed/README.md.
func TestABurstyTraceAgainstAnExactLog(t *testing.T) {
	harness.Story(t, 1, traceLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		t := nodes[0].T
		takeFrom := func(limit string) func(request) bool {
			return func(r request) bool {
				d, err := nodes[0].Take(limit, r.key, 1)
				if err != nil {
					t.Fatal(err)
				}
				return d.Allowed
			}
		}
		bucket, counters := newRule("token bucket", takeFrom("bucket")), newRule("two weighted counters", twoCounters())
		sliding := newRule("sliding window", takeFrom("sliding"))
		rules, exact := []*rule{bucket, counters, sliding}, run{allowed: history{}}
		trace, began := burstyTrace(1), time.Now()
		for _, r := range trace {
			time.Sleep(time.Until(began.Add(r.at)))
			isLawful := exact.allowed.before(r, time.Minute) < traceCapacity
			exact.record(r, isLawful)
			for _, u := range rules {
				u.play(r, isLawful)
			}
		}
		t.Logf("%d requests, of which an exact log allows %d", len(trace), exact.total)
		t.Logf("%-22s %18s %15s %14s", "rule", "most in any minute", "total/exact log", "wrongly denied")
		for _, u := range rules {
			t.Logf("%-22s %18d %15.3f %13.1f%%", u.name, u.all.mostInMinute, float64(u.all.total)/float64(exact.total), 100*u.wronglyDenied())
		}

		if bucket.all.mostInMinute < traceCapacity*3/2 || counters.all.mostInMinute < traceCapacity*5/4 {
			t.Error("the trace is not bursty enough to tell the rules apart")
		}
		if sliding.all.mostInMinute != traceCapacity {
			t.Errorf("the sliding window allowed at most %d in a minute, want %d", sliding.all.mostInMinute, traceCapacity)
		}
		if early := sliding.all.deniedEarly + sliding.lawful.deniedEarly; early > 0 {
			t.Errorf("the sliding window denied %d requests that were within the capacity for 33/32 of a minute", early)
		}
		if sliding.all.total < exact.total*32/33 {
			t.Error("the sliding window allowed less than 32/33 of what an exact log does")
		}
		if sliding.wronglyDenied() >= counters.wronglyDenied() {
			t.Error("the sliding window wrongly denied no fewer requests than two weighted counters")
		}
	})
}
