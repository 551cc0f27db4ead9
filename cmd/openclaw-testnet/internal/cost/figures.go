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

	Lawful      int           // requests of lawful keys that one node allowed
	Denied      int           // those of them that the cluster denied
	DeniedFor   int           // the number of seconds in which it denied one
	DeniedAfter time.Duration // from the start of the fault to the first of these denials; negative if they began earlier

	cutOff, elsewhere tally   // the lawful requests during the fault, in eu and in the other regions
	overuse           float64 // what the heavy key got during the fault, as a multiple of what one node gave it
	exceeds           bool    // the excess is more than one request, and more than without a fault
}

// tally counts decisions.
type tally struct{ allowed, denied int }

func (t *tally) add(o outcome) {
	if o.allowed {
		t.allowed++
	} else {
		t.denied++
	}
}

func (t tally) total() int { return t.allowed + t.denied }

func (t tally) deniedShare() float64 { return float64(t.denied) / float64(max(t.total(), 1)) }

// comparison is the outcomes of a target's requests on one node, and on the cluster with a fault.
type comparison struct {
	*target
	fault              fault
	reference, cluster []outcome
}

// row returns the figures. usual is the excess without a fault.
func (c comparison) row(usual int64) Row {
	row := Row{Fault: c.fault.Name}
	c.countDenials(&row)
	c.countExcess(&row, usual)
	return row
}

func (c comparison) countDenials(row *Row) {
	denying := make(map[time.Duration]bool)
	for i, r := range c.requestsOf(c.fault) {
		if r.heavy || !c.reference[i].allowed {
			continue
		}
		row.Lawful++
		switch {
		case r.at < c.fault.start || r.at >= c.fault.end:
		case r.region == 0:
			row.cutOff.add(c.cluster[i])
		default:
			row.elsewhere.add(c.cluster[i])
		}
		if c.cluster[i].allowed {
			continue
		}
		if row.Denied == 0 {
			row.DeniedAfter = r.at - c.fault.start
		}
		row.Denied++
		denying[r.at.Truncate(time.Second)] = true
	}
	row.DeniedFor = len(denying)
}

func (c comparison) countExcess(row *Row, usual int64) {
	due, got := c.admissions(c.reference), c.admissions(c.cluster)
	ahead := make(map[time.Duration]bool)
	var lastEven time.Duration
	for _, r := range c.requestsOf(c.fault) {
		if !r.heavy {
			continue
		}
		excess := c.excess(due, got, r.at)
		row.Excess = max(row.Excess, excess)
		if excess <= usual {
			lastEven = r.at
			continue
		}
		ahead[r.at.Truncate(time.Second)] = true
	}
	row.ExcessFor = len(ahead)
	row.Unpaid = lastEven < c.fault.end
	row.exceeds = row.Excess > max(usual, c.cost)

	dueInFault, _ := slices.BinarySearch(due, c.fault.end)
	gotInFault, _ := slices.BinarySearch(got, c.fault.end)
	row.overuse = float64(gotInFault) / float64(max(dueInFault, 1))
}

// admissions returns the times at which the heavy key was allowed, in order.
func (t *target) admissions(outcomes []outcome) (times []time.Duration) {
	for i, r := range t.requests[:len(outcomes)] {
		if r.heavy && outcomes[i].allowed {
			times = append(times, outcomes[i].at)
		}
	}
	slices.Sort(times)
	return times
}

// excess returns how many tokens too many the heavy key has at a time, given its admissions by one
// node and by the cluster.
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
		// The leader sees requests later than one node, and some not at all. So it may grant tokens
		// that one node lost to a full bucket or to an earlier lockout, which is no excess.
		allowed = max(allowed, t.entitlement(now))
	}
	return until(got, now) - allowed
}

// entitlement returns the most that the limit's numbers allow the heavy key from its first request
// until now.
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
