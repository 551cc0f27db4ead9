package replay

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"
)

func slidingConfig(capacity int64, window time.Duration) string {
	return fmt.Sprintf("limits: [{name: a, key: ip, capacity: %d, window: %.0fs, sliding: true}]", capacity, window.Seconds())
}

// exactLog plays sorted times against a log of every allowed request. A request still counts when
// it is exactly one window old.
func exactLog(times []time.Time, capacity int, window time.Duration) (denied int, peak int64) {
	var log []time.Time
	for _, at := range times {
		for len(log) > 0 && at.Sub(log[0]) > window {
			log = log[1:]
		}
		if len(log) == capacity {
			denied++
			continue
		}
		log = append(log, at)
		peak = max(peak, int64(len(log)))
	}
	return denied, peak
}

// exactLogReport returns the report of an exact log for each address. It shares no code with the
// limiter.
func exactLogReport(hits []hit, capacity int, window time.Duration) LimitReport {
	times := map[string][]time.Time{}
	for _, h := range hits {
		times[h.ip] = append(times[h.ip], h.at)
	}
	r := LimitReport{Limit: "a", Requests: len(hits), Keys: len(times)}
	var needed []int64
	for _, ip := range slices.Sorted(maps.Keys(times)) {
		slices.SortFunc(times[ip], time.Time.Compare)
		_, peak := exactLog(times[ip], len(hits), window)
		needed = append(needed, peak)
		if denied, _ := exactLog(times[ip], capacity, window); denied > 0 {
			r.Denied += denied
			r.DeniedKeys++
			r.Top = append(r.Top, DeniedKey{ip, denied})
		}
	}
	slices.SortStableFunc(r.Top, func(a, b DeniedKey) int { return cmp.Compare(b.Denied, a.Denied) })
	r.Top = r.Top[:min(len(r.Top), testTop)]
	slices.Sort(needed)
	percentile := func(p int) int64 { return needed[(p*len(needed)-1)/100] }
	r.Needed = Needed{P50: percentile(50), P99: percentile(99), Max: percentile(100)}
	return r
}

// A sliding window counts requests in time slices, called cells. Here the timestamps are whole
// seconds and the cells are shorter than a second, so no cell mixes requests of different times,
// and the result is exact.
func TestASlidingWindowMatchesAnExactLog(t *testing.T) {
	format := logFormats["common"]
	hits := traffic(3, 8000, format.unit)
	for window, capacity := range map[time.Duration]int{time.Second: 1, 10 * time.Second: 3, 30 * time.Second: 5} {
		want := exactLogReport(hits, capacity, window)
		if want.DeniedKeys < testTop {
			t.Errorf("%v: the traffic hardly reaches the limit: %+v", window, want)
		}
		got := mustRun(t, slidingConfig(int64(capacity), window), Options{}, format.write(hits))
		compareReports(t, window.String(), got, &Report{Lines: len(hits) + 1, Skipped: 1, Limits: []LimitReport{want}})
	}
}

// A sliding window counts requests in time slices of 1/32 of its length. With millisecond
// timestamps, a slice mixes requests of different times, so a request can count for up to 33/32 of
// the window.
func TestTheNeededCapacityOfASlidingWindowIsTheSmallestThatDeniesNothing(t *testing.T) {
	format := logFormats["envoy"]
	hits := traffic(4, 4000, format.unit)
	play := func(capacity int64) LimitReport {
		return mustRun(t, slidingConfig(capacity, time.Minute), Options{}, format.write(hits)).Limits[0]
	}
	needed := play(1).Needed.Max
	least, most := exactLogReport(hits, 1, time.Minute).Needed.Max, exactLogReport(hits, 1, time.Minute*33/32).Needed.Max
	if needed < least || needed > most {
		t.Errorf("the needed capacity is %d, want %d to %d", needed, least, most)
	}
	if enough, tooSmall := play(needed).Denied, play(needed-1).Denied; enough != 0 || tooSmall == 0 {
		t.Errorf("a capacity of %d denies %d requests, and one less denies %d", needed, enough, tooSmall)
	}
}
