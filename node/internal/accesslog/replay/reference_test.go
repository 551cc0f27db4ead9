package replay

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"
)

// referenceConfig defines the same limits as referenceLimits. Their rates are exact in thousandths
// of a token per millisecond.
const referenceConfig = `
limits:
  - {name: bucket, key: ip, capacity: 6, refill_rate: 1, strict: true}
  - {name: daily, key: ip, capacity: 40, window: day, time_zone: America/New_York, max_buckets: 2}
  - {name: login, key: ip, capacity: 3, window: minute, when: {method: POST, path: /login}, shadow: true}
  - {name: short, key: global, capacity: 30, window: 10s}
groups:
  site: [bucket, daily, login, short]
`

// referenceLimit is a reference implementation that shares no code with the limiter. It has a fixed
// window or, if window is nil, refills one token per second.
type referenceLimit struct {
	name     string
	capacity int64
	window   func(time.Time) time.Time // returns the start of the window that contains a time
	key      func(hit) string          // "": the limit does not apply
}

func byIP(h hit) string { return h.ip }

var referenceLimits = []referenceLimit{
	{"bucket", 6, nil, byIP},
	{"daily", 40, func(at time.Time) time.Time { return at.Add(-4 * time.Hour).Truncate(24 * time.Hour) }, byIP},
	{"login", 3, func(at time.Time) time.Time { return at.Truncate(time.Minute) }, func(h hit) string {
		if strings.Contains(h.path, "/login") {
			return h.ip
		}
		return ""
	}},
	{"short", 30, func(at time.Time) time.Time { return at.Truncate(10 * time.Second) }, func(hit) string { return "global" }},
}

// usage is what a key has used at a time, in thousandths of a token.
type usage struct {
	at   time.Time
	used int64
}

// take returns the usage after a request, and whether that fits the capacity.
func (l referenceLimit) take(u usage, at time.Time) (usage, bool) {
	const early = 40 // a node lets a take spend 40 ms of refill in advance
	room := l.capacity * 1000
	if l.window == nil {
		u.used = max(0, u.used-at.Sub(u.at).Milliseconds())
		room += early
	} else if !l.window(at).Equal(l.window(u.at)) {
		u.used = 0
	}
	return usage{at, u.used + 1000}, u.used+1000 <= room
}

// needed searches for the smallest capacity that denies nothing.
func (l referenceLimit) needed(times []time.Time) int64 {
	return int64(sort.Search(len(times), func(capacity int) bool {
		l.capacity = int64(capacity)
		u, ok := usage{}, true
		for i := 0; ok && i < len(times); i++ {
			u, ok = l.take(u, times[i])
		}
		return ok
	}))
}

// reference plays sorted requests against limits that decide together.
func reference(limits []referenceLimit, hits []hit) (reports []LimitReport) {
	used, denied, times := map[string]usage{}, map[string]int{}, map[string]map[string][]time.Time{}
	for _, l := range limits {
		times[l.name] = map[string][]time.Time{}
	}
	for _, h := range hits {
		after, allowed := map[string]usage{}, true
		for _, l := range limits {
			key := l.key(h)
			if key == "" {
				continue
			}
			times[l.name][key] = append(times[l.name][key], h.at)
			u, ok := l.take(used[l.name+key], h.at)
			after[l.name+key], allowed = u, allowed && ok
			if !ok {
				denied[l.name+key]++
			}
		}
		if allowed {
			maps.Copy(used, after)
		}
	}
	for _, l := range limits {
		r := LimitReport{Limit: l.name, Top: []DeniedKey{}}
		var needed []int64
		for _, key := range slices.Sorted(maps.Keys(times[l.name])) {
			r.Keys++
			r.Requests += len(times[l.name][key])
			needed = append(needed, l.needed(times[l.name][key]))
			if count := denied[l.name+key]; count > 0 {
				r.Denied += count
				r.DeniedKeys++
				r.Top = append(r.Top, DeniedKey{key, count})
			}
		}
		slices.SortStableFunc(r.Top, func(a, b DeniedKey) int { return cmp.Compare(b.Denied, a.Denied) })
		r.Top = r.Top[:min(len(r.Top), testTop)]
		slices.Sort(needed)
		rank := func(share float64) int64 { return needed[int(math.Ceil(share*float64(len(needed))))-1] }
		r.Needed = Needed{P50: rank(0.5), P99: rank(0.99), Max: rank(1)}
		reports = append(reports, r)
	}
	return reports
}

// wantReport returns the expected report for a log that logFormat.write has made from hits.
func wantReport(hits []hit, together bool) *Report {
	hits = slices.Clone(hits)
	slices.SortStableFunc(hits, func(a, b hit) int { return a.at.Compare(b.at) })
	r := &Report{Lines: len(hits) + 1, Skipped: 1}
	if together {
		r.Limits = reference(referenceLimits, hits)
		return r
	}
	for one := range slices.Chunk(referenceLimits, 1) {
		r.Limits = append(r.Limits, reference(one, hits)...)
	}
	return r
}

func compareReports(t *testing.T, what string, got, want *Report) {
	t.Helper()
	got.Group = nil // the reference has neither totals nor suggestions
	for i := range got.Limits {
		got.Limits[i].Suggested = 0
	}
	gotJSON, _ := json.Marshal(got)
	wantJSON, _ := json.Marshal(want)
	if string(gotJSON) != string(wantJSON) {
		t.Errorf("%s:\ngot  %s\nwant %s", what, gotJSON, wantJSON)
	}
}

func TestEveryFormatAndFormMatchesTheReference(t *testing.T) {
	for name, format := range logFormats {
		hits := traffic(1, 400, format.unit)
		text, want := format.write(hits), wantReport(hits, false)
		for form, save := range savedForms {
			compareReports(t, name+", "+form, mustRun(t, referenceConfig, Options{}, save(text)), want)
		}
	}
}

// The log is long enough for each shard to be swept.
func TestLongLogsMatchTheReferenceAloneAndAsAGroup(t *testing.T) {
	for _, format := range []logFormat{logFormats["common"], logFormats["envoy"]} {
		hits := traffic(2, 8000, format.unit)
		for _, group := range []string{"", "site"} {
			want := wantReport(hits, group != "")
			if slices.ContainsFunc(want.Limits, func(l LimitReport) bool { return l.Denied == 0 }) {
				t.Errorf("the traffic does not test every limit: %+v", want.Limits)
			}
			compareReports(t, "group "+group, mustRun(t, referenceConfig, Options{Limit: group}, format.write(hits)), want)
		}
	}
}
