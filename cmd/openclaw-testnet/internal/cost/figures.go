package cost

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
)

// Row is what one fault costs one limit or group.
type Row struct {
	Fault string

	Excess    int64 // the most tokens by which the heavy key was ahead of what one node gave it; for a concurrency limit, slots above the capacity
	ExcessFor int   // the number of seconds in which it was further ahead than without a fault
	Unpaid    bool  // it stayed so from the end of the fault to the end of the run

	Lawful    int // requests of lawful keys that one node allowed
	Denied    int // those of them that the cluster denied
	DeniedFor int // the number of seconds in which it denied one

	Advice []Advice
}

// compare returns the figures of a run, given the outcomes of the same requests on one node. usual is the excess without a fault.
func compare(t *target, reference, cluster []outcome, usual int64) (row Row) {
	denying := make(map[time.Duration]bool)
	for i, r := range t.requests {
		if r.heavy || !reference[i].allowed {
			continue
		}
		row.Lawful++
		if !cluster[i].allowed {
			row.Denied++
			denying[r.at.Truncate(time.Second)] = true
		}
	}
	row.DeniedFor = len(denying)

	due, got := t.admissions(reference), t.admissions(cluster)
	ahead := make(map[time.Duration]bool)
	var lastEven time.Duration
	for _, r := range t.requests {
		if !r.heavy {
			continue
		}
		excess := t.excess(due, got, r.at)
		row.Excess = max(row.Excess, excess)
		if excess <= usual {
			lastEven = r.at
			continue
		}
		ahead[r.at.Truncate(time.Second)] = true
	}
	row.ExcessFor = len(ahead)
	row.Unpaid = lastEven < faultEnd
	return row
}

// admissions returns the times at which the heavy key was allowed, in order.
func (t *target) admissions(outcomes []outcome) (times []time.Duration) {
	for i, r := range t.requests {
		if r.heavy && outcomes[i].allowed {
			times = append(times, outcomes[i].at)
		}
	}
	slices.Sort(times)
	return times
}

// excess returns how many tokens too many the heavy key has at a time, given its admissions by one node and by the cluster.
func (t *target) excess(due, got []time.Duration, now time.Duration) int64 {
	until := func(times []time.Duration, end time.Duration) int64 {
		count, _ := slices.BinarySearch(times, end+1)
		return int64(count) * t.cost
	}
	if t.limit.InFlight {
		return until(got, now) - until(got, now-t.hold) - int64(t.capacity)
	}
	allowed := until(due, now)
	if t.limit.Strict {
		// The leader sees requests later than one node, and some not at all. So it may grant tokens that one node lost to a full bucket or to
		// an earlier lockout, which is no excess.
		allowed = max(allowed, t.entitlement(now))
	}
	return until(got, now) - allowed
}

// entitlement returns the most that the limit's numbers allow the heavy key from its first request until now.
func (t *target) entitlement(now time.Duration) int64 {
	d, tokens := t.limit, int64(t.capacity)
	switch {
	case d.Sliding > 0:
		return tokens + tokens*int64((now-faultStart)/d.Sliding)
	case d.Window != crdt.NoWindow:
		for _, end := d.Interval().Around(midnight.Add(faultStart), time.UTC); end.Sub(midnight) <= now; _, end = d.Interval().Around(end, time.UTC) {
			tokens += d.Capacity.Whole()
		}
		return tokens
	}
	return tokens + int64(t.rate*(now-faultStart).Seconds())
}
