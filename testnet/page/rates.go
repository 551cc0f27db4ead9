package page

import (
	"cmp"
	"slices"
	"time"
)

// rateWindow is the time over which the page averages a rate.
const rateWindow = 5 * time.Second

// What a counter counts.
const (
	allowed    = "allowed"     // decisions of a node; the subject is the limit
	denied     = "denied"      // likewise
	failedOver = "failed over" // requests of the load for a node; the subject is the node that answered
	failed     = "failed"      // requests of the load that no node answered
)

// counter names a number that only rises, until its node restarts. In a query, an empty field
// matches everything.
type counter struct{ kind, node, subject string }

func (c counter) matches(query counter) bool {
	return c == counter{query.kind, cmp.Or(query.node, c.node), cmp.Or(query.subject, c.subject)}
}

// rates turns readings of counters into rates.
type rates struct {
	readings []reading // the oldest is the last one before the window
}

type reading struct {
	at     time.Duration
	counts map[counter]uint64
}

// add records the current values, which include no counters of nodes that are down.
func (r *rates) add(at time.Duration, counts map[counter]uint64) {
	r.readings = append(r.readings, reading{at, counts})
	for len(r.readings) > 2 && at-r.readings[1].at >= rateWindow {
		r.readings = slices.Delete(r.readings, 0, 1)
	}
}

// perSecond returns how fast the matching counters of the last reading have risen together.
func (r *rates) perSecond(query counter) float64 {
	if len(r.readings) < 2 {
		return 0
	}
	newest := r.readings[len(r.readings)-1]
	var risen uint64
	for c := range newest.counts {
		if c.matches(query) {
			risen += r.rise(c)
		}
	}
	return round(float64(risen)/(newest.at-r.readings[0].at).Seconds(), 10)
}

func (r *rates) rise(c counter) (risen uint64) {
	for i, now := range r.readings[1:] {
		count, before := now.counts[c], r.readings[i].counts[c]
		if count >= before { // otherwise the node has restarted
			count -= before
		}
		risen += count
	}
	return risen
}

// measure adds a reading of the nodes' openclaw_token_bucket_takes_total, and of the load's counters.
func (h *hub) measure(s *sight) {
	counts := h.traffic.counters()
	for _, n := range s.nodes {
		for name, l := range n.Limits {
			counts[counter{allowed, n.Name, name}] = l.Allowed + l.Backup + l.Shadow
			counts[counter{denied, n.Name, name}] = l.Rejected
		}
	}
	h.rates.add(s.at, counts)
}

// decisions returns the rates of a node, of a limit, or with two empty names, of the cluster.
func (r *rates) decisions(node, limit string) decisions {
	return decisions{r.perSecond(counter{allowed, node, limit}), r.perSecond(counter{denied, node, limit})}
}
