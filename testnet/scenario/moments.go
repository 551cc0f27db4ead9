package scenario

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/local"
)

// Sample is how all nodes showed themselves at one time of the scenario, and what had come of each limit by then.
type Sample struct {
	At    time.Duration
	Nodes map[string]local.State
	Sums  map[string]judge.Sum
}

var subjects = []string{"refill", "rate", "ready", "members", "roster", "skew"}

// moment reads what is expected of a sample.
func (p *parser) moment(l *line, subject string) moment {
	switch subject {
	case "refill":
		return refill(p.nodesAndLimits(l), l.compare(percent))
	case "rate":
		nodes, limit := p.place(l, nil), p.anyLimit(l)
		return figure(nodes, l.compare(plain), func(s local.State) float64 { return s.Limits[limit].Configured })
	case "members":
		return figure(p.place(l, nil), l.compare(plain), func(s local.State) float64 { return float64(s.Cluster.ReachableMembers) })
	case "roster":
		return figure(p.place(l, nil), l.compare(plain), func(s local.State) float64 { return float64(s.Cluster.ExpectedMembers) })
	case "skew":
		nodes := p.place(l, nil)
		l.must("of")
		of := p.place(l, nodes)
		return skew(nodes, of, l.compare(seconds))
	}
	return ready(p.place(l, nil), l.choose("yes", "no") == "yes")
}

// pair is a node and a limit.
type pair struct{ node, limit string }

func (p pair) String() string { return p.node + ", " + p.limit }

// nodesAndLimits reads a place, and one limit; if none is named all are meant.
func (p *parser) nodesAndLimits(l *line) (pairs []pair) {
	nodes, limits := p.place(l, nil), p.limitNames()
	if slices.Contains(limits, l.peek()) {
		limits = []string{l.next("").text}
	}
	for _, n := range nodes {
		for _, limit := range limits {
			pairs = append(pairs, pair{n, limit})
		}
	}
	return pairs
}

func (p *parser) limitNames() (names []string) {
	for _, d := range p.s.Limits {
		names = append(names, d.Name)
	}
	return names
}

// none is the finding of no figure at all, which any figure replaces.
func none(why string) Finding { return Finding{Measured: why, margin: math.Inf(1)} }

// or is the finding that comes closer to missing, or misses by more.
func (f Finding) or(o Finding) Finding {
	if o.margin < f.margin {
		return o
	}
	return f
}

// refill is of every node and limit, as a share of the configured rate.
func refill(of []pair, b bounds) moment {
	return func(s *Sample) Finding {
		worst := none("")
		for _, p := range of {
			worst = worst.or(b.judge(p.String(), s.refill(p)))
		}
		return worst
	}
}

// refill is the share of the rate that a node offers. One that does not run offers nothing.
func (s *Sample) refill(of pair) float64 {
	if l := s.Nodes[of.node].Limits[of.limit]; l.Configured > 0 {
		return l.Refill / l.Configured
	}
	return 0
}

// meanRefill is of every node and limit over some time. What one sample shows is measured over
// a second, which a late packet or a busy machine can spoil.
func (e *Expect) meanRefill(of []pair, b bounds) func(*Result) Finding {
	return func(r *Result) Finding {
		worst, samples := none(""), r.between(e.from, e.to)
		for _, p := range of {
			sum := 0.0
			for _, s := range samples {
				sum += s.refill(p)
			}
			worst = worst.or(b.judge(p.String(), sum/max(1, float64(len(samples)))))
		}
		return worst
	}
}

// figure is of every node that runs.
func figure(nodes []string, b bounds, of func(local.State) float64) moment {
	return func(s *Sample) Finding {
		worst := none("none of " + strings.Join(nodes, ", ") + " is running")
		for _, n := range nodes {
			if s.Nodes[n].Up {
				worst = worst.or(b.judge(n, of(s.Nodes[n])))
			}
		}
		return worst
	}
}

// skew is how nodes see the clocks of others, against their own.
func skew(nodes, of []string, b bounds) moment {
	return func(s *Sample) Finding {
		worst := none("no node is visible")
		for _, n := range nodes {
			for _, m := range s.Nodes[n].Cluster.Members {
				if slices.Contains(of, m.Node) {
					worst = worst.or(b.judge(n+" of "+m.Node, m.ClockSkewMS/1000))
				}
			}
		}
		return worst
	}
}

// ready is of every node; one that does not run is not.
func ready(nodes []string, want bool) moment {
	return func(s *Sample) Finding {
		f := Finding{OK: true}
		for _, n := range nodes {
			state := s.Nodes[n]
			if f.Measured == "" || state.Ready != want && f.OK {
				f.Measured = fmt.Sprintf("%s on %s", map[bool]string{true: "yes", false: "no"}[state.Ready], n)
				if state.Reason != "" {
					f.Measured += ": " + state.Reason
				}
			}
			f.OK = f.OK && state.Ready == want
		}
		return f
	}
}
