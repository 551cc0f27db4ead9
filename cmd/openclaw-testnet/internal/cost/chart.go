package cost

import (
	"fmt"
	"strings"
	"time"
)

// chart is the allowed and denied shares of some requests over time. Its coordinates are percentages.
type chart struct {
	Subject    string
	Heavy      bool // it shows the heavy key, whose denials are intended
	Panels     []panel
	Start, End float64 // of the fault
	Duration   string
}

type panel struct {
	Title           string
	Allowed, Denied int    // requests during the fault
	Path            string // an SVG path around the denied share
}

// chart draws the requests that show what a row reports.
func (c comparison) chart(row *Row) *chart {
	ch := &chart{Start: c.x(c.fault.start), End: c.x(c.fault.end), Duration: elapsed(c.duration)}
	var shown func(request) bool
	switch {
	case row.cutOff.denied > 0:
		ch.Subject = "Customers in the cut-off region"
		shown = func(r request) bool { return !r.heavy && r.region == 0 }
	case row.Denied > 0:
		ch.Subject = "Customers in all regions"
		shown = func(r request) bool { return !r.heavy }
	default:
		ch.Subject = "One heavy user, over its limit"
		ch.Heavy = true
		shown = func(r request) bool { return r.heavy }
	}
	ch.Panels = []panel{c.panel("Partition", c.cluster, shown), c.panel("Fault-free", c.reference, shown)}
	return ch
}

// x returns the position of a time.
func (c comparison) x(at time.Duration) float64 {
	return 100 * float64(at-loadStart) / float64(c.fault.end+recovery-loadStart)
}

func (c comparison) panel(title string, outcomes []outcome, shown func(request) bool) panel {
	interval := max(c.duration/60, 2*time.Second) // long enough to have a request
	origin := faultStart - 3*interval             // before the load, and such that a bar begins with the fault
	bars := make([]tally, (c.fault.end+recovery-origin)/interval+1)
	var inFault tally
	for i, r := range c.requestsOf(c.fault) {
		if !shown(r) {
			continue
		}
		bars[(r.at-origin)/interval].add(outcomes[i])
		if r.at >= c.fault.start && r.at < c.fault.end {
			inFault.add(outcomes[i])
		}
	}
	var path strings.Builder
	for i, bar := range bars {
		if bar.total() > 0 {
			fmt.Fprintf(&path, "H%.1fV%.0f", c.x(origin+time.Duration(i)*interval), 100*bar.deniedShare())
		}
	}
	return panel{title, inFault.allowed, inFault.denied, "M0 0" + path.String() + "H100V0Z"}
}
