package scenario

import "math"

// plots holds the time series that a report draws. Each has one value per element of At.
type plots struct {
	At        []float64        `json:"at"` // seconds
	Limits    []curves         `json:"limits"`
	Regions   []string         `json:"regions"`
	Reachable map[string][]int `json:"reachable"` // by region: the fewest members that any of its nodes reaches
	Nodes     int              `json:"nodes"`     // the total number of nodes
}

// curves holds the time series of one limit.
type curves struct {
	Limit      string               `json:"limit"`
	Configured []float64            `json:"configured"` // the configured refill rate, in tokens per second
	Refill     map[string][]float64 `json:"refill"`     // by region: the lowest refill rate of its nodes
	Admitted   []int64              `json:"admitted"`   // tokens admitted since the start
	Ideal      []int64              `json:"ideal"`      // tokens that one ideal bucket per key would have admitted
}

// plots returns the time series of a run, which cover the load and the quiet period after it.
func (r *Result) plots() plots {
	out := plots{Regions: regions, Reachable: make(map[string][]int), Nodes: len(nodes)}
	for _, s := range r.Samples {
		out.At = append(out.At, s.At.Seconds())
		for _, region := range regions {
			reach := len(nodes)
			for _, n := range nodesOf(region) {
				reach = min(reach, s.Nodes[n].Cluster.ReachableMembers)
			}
			out.Reachable[region] = append(out.Reachable[region], reach)
		}
	}
	for _, d := range r.Scenario.Limits {
		c := curves{Limit: d.Name, Refill: make(map[string][]float64)}
		for _, s := range r.Samples {
			c.add(&s)
		}
		out.Limits = append(out.Limits, c)
	}
	return out
}

func (c *curves) add(s *Sample) {
	configured := 0.0
	for _, region := range regions {
		least := math.Inf(1)
		for _, n := range nodesOf(region) {
			l := s.Nodes[n].Limits[c.Limit]
			least, configured = min(least, l.Refill), max(configured, l.Configured)
		}
		c.Refill[region] = append(c.Refill[region], least)
	}
	c.Configured = append(c.Configured, configured)
	c.Admitted, c.Ideal = append(c.Admitted, s.Sums[c.Limit].Admitted), append(c.Ideal, s.Sums[c.Limit].Ideal)
}
