package cost

import (
	"slices"
	"time"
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
		// The leader sees requests later than one node, and some not at all. So it may grant refill that one node lost to a full bucket or to
		// an earlier lockout, which is no excess.
		allowed = max(allowed, int64(t.capacity+t.limit.Rate.PerSecond()*(now-faultStart).Seconds()))
	}
	return until(got, now) - allowed
}
