package page

import (
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// Tones of a line: how it looks, besides what it says.
const (
	good = "good"
	note = "note"
	bad  = "bad"
)

// line is one sentence or two for people.
type line struct {
	Tone string `json:"tone"`
	Text string `json:"text"`
}

// why says in words why the refill rates are what they are; worst first.
func why(s *sight) (lines []line) {
	say := func(tone, format string, args ...any) {
		lines = append(lines, line{tone, fmt.Sprintf(format, args...)})
	}
	var majority, minority []string // regions that hear not all, and enough or too few
	hear, members, few := 0, 0, 0
	for _, r := range s.regions {
		reachable, n, ok := r.hears()
		switch {
		case !slices.ContainsFunc(r.nodes, func(n *nodeSight) bool { return !n.Stopped }): // each node has its own line
		case len(r.up()) == 0:
			say(bad, "%s: all nodes are down. The other regions refill at the full rate after %v.", r.name, s.lease*3/2)
		case !ok:
			say(note, "%s: the nodes are starting and have not joined the cluster yet.", r.name)
		case reachable == n && r.cut.how == both && s.at-r.cut.since < s.lease+s.lease/2:
			say(note, "%s has just been cut off. Its nodes detect this after the failure-detection timeout of %v.", r.name, s.lease)
		case reachable < n && r.stopped(crdt.Quorum):
			minority, few, members = append(minority, r.name), max(few, reachable), n
		case reachable < n:
			if len(majority) == 0 || reachable < hear {
				hear, members = reachable, n
			}
			majority = append(majority, r.name)
		}
	}
	if len(minority) > 0 {
		say(bad, "%s: no majority. %s", hears(minority, few, members), s.minority(minority, few, members))
	}
	if len(majority) > 0 {
		say(note, "%s: still a majority. %s", hears(majority, hear, members), s.carries(majority[0], hear, members))
	}
	for _, n := range s.nodes {
		switch {
		case n.Stopped:
			say(note, "%s has stopped cleanly. It tells the nodes that it reaches, so they do not wait for a timeout.", n.Name)
		case !n.Up && len(s.region(n.Region).up()) > 0:
			say(bad, "%s is down. The other nodes refill at the full rate after %v, so the limits stay the same.", n.Name, s.lease*3/2)
		case n.Up && n.Cluster.RefillPaused:
			say(bad, "%s's refill daemon is paused. This node does not refill its buckets. All other nodes refill at the full rate.", n.Name)
		case n.joined() && !n.Ready && !s.region(n.Region).stopped(crdt.Quorum) && n.Reason != "":
			say(note, "%s is not ready: %s.", n.Name, n.Reason)
		}
	}
	if len(lines) == 0 {
		say(good, "Every node reaches every other node, so all limits refill at the full rate in every region.")
	}
	return lines
}

// hears says what regions hear.
func hears(regions []string, reachable, members int) string {
	verb := "each reach"
	if len(regions) == 1 {
		verb = "reaches"
	}
	return fmt.Sprintf("%s %s %d of %d members", enumerate(regions), verb, reachable, members)
}

// minority says what it means to be without a majority.
func (s *sight) minority(regions []string, reachable, members int) string {
	var b strings.Builder
	if names := s.limitsOf(crdt.Quorum, false); names != "" {
		backup := slices.ContainsFunc(s.limits, func(d crdt.Definition) bool { return d.Backup != nil && d.Policy == crdt.Quorum })
		serves := slices.ContainsFunc(regions, func(name string) bool {
			served := s.region(name).served
			return served > 0 && s.at-served < servedLately
		})
		fmt.Fprintf(&b, "Quorum limits (%s) do not refill. ", names)
		switch {
		case backup && serves:
			b.WriteString("The backup bucket is in use. ")
		case backup:
			b.WriteString("The backup bucket is ready. ")
		}
	}
	if names := s.limitsOf(crdt.Share, false); names != "" {
		fmt.Fprintf(&b, "Share limits (%s) refill at %d/%d of the rate. ", names, reachable, members)
	}
	if names := s.limitsOf(crdt.Share, true); names != "" {
		fmt.Fprintf(&b, "After a quota (%s) resets, this side may spend %d/%d of it. ", names, reachable, members)
	}
	if names := s.limitsOf(crdt.Open, false); names != "" {
		fmt.Fprintf(&b, "Open limits (%s) refill at the full rate, so each side admits the whole limit. ", names)
	}
	if names := s.limitsWhere(countsApart); names != "" {
		fmt.Fprintf(&b, "Limits without a refill rate (%s) do not see the other side's usage, so both sides can spend what was left. ", names)
	}
	if names := s.limitsWhere(func(d *crdt.Definition) bool { return d.Strict }); names != "" {
		fmt.Fprintf(&b, "Strict limits (%s) deny requests. ", names)
	}
	if !slices.ContainsFunc(s.region(regions[0]).nodes, func(n *nodeSight) bool { return n.Ready }) {
		b.WriteString("The nodes return 503 from /readyz, so load balancers send traffic elsewhere.")
	}
	return strings.TrimSpace(b.String())
}

// carries says how a side with a majority refills.
func (s *sight) carries(region string, reachable, members int) string {
	var b strings.Builder
	if s.limitsOf(crdt.Quorum, false) != "" {
		b.WriteString("Quorum limits refill at the full rate")
		if !s.full(region, crdt.Quorum) {
			fmt.Fprintf(&b, " again %v after the last contact", s.lease*3/2)
		}
		b.WriteString(". ")
	}
	if s.limitsOf(crdt.Share, false) != "" && !s.full(region, crdt.Share) {
		fmt.Fprintf(&b, "Share limits refill at %d/%d of the rate.", reachable, members)
	}
	return strings.TrimSpace(b.String())
}

// full tells whether a region refills all limits of a policy at their whole rate: where one link is
// broken, a third region passes on what the two do.
func (s *sight) full(region string, p crdt.Policy) bool {
	for _, d := range s.limits {
		if rate, ok := s.region(region).refill(d.Name); ok && d.Policy == p && rate < recovered*refillRate(&d) {
			return false
		}
	}
	return true
}

// limitsOf names the limits of a policy: those that refill, or the quotas.
func (s *sight) limitsOf(p crdt.Policy, quotas bool) string {
	return s.limitsWhere(func(d *crdt.Definition) bool {
		if quotas {
			return d.Policy == p && !d.Strict && resets(d)
		}
		return d.Policy == p && !d.Strict && refillRate(d) > 0
	})
}

func resets(d *crdt.Definition) bool { return d.Window != crdt.NoWindow && d.Window != crdt.Lifetime }

// countsApart selects the limits that no sentence about a policy covers.
func countsApart(d *crdt.Definition) bool {
	isShared := d.Policy == crdt.Share && resets(d)
	return refillRate(d) == 0 && !d.Strict && !isShared && d.Capacity != crdt.Unlimited
}

func (s *sight) limitsWhere(selects func(*crdt.Definition) bool) string {
	var list []string
	for i := range s.limits {
		if selects(&s.limits[i]) {
			list = append(list, s.limits[i].Name)
		}
	}
	return abridge(list)
}

// abridge is enumerate for a list that may be long.
func abridge(names []string) string {
	const most = 4
	if len(names) > most+1 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return enumerate(names)
}

// enumerate joins names as people do.
func enumerate(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}
