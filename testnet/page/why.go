package page

import (
	"fmt"
	"reflect"
	"slices"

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

// explanation is a line with its consequences.
type explanation struct {
	line
	Details []string `json:"details,omitempty"`
}

// why says in words why the refill rates are what they are; worst first.
func why(s *sight) (lines []explanation) {
	say := func(tone, format string, args ...any) {
		lines = append(lines, explanation{line: line{tone, fmt.Sprintf(format, args...)}})
	}
	var incomplete []*regionSight // those that miss some members
	for _, r := range s.regions {
		reachable, n, ok := r.hears()
		switch {
		case !slices.ContainsFunc(r.nodes, func(n *nodeSight) bool { return !n.Stopped }): // each node has its own line
		case len(r.up()) == 0:
			say(bad, "%s: all nodes are down.", r.name)
		case !ok:
			say(note, "%s: the nodes are starting and have not joined the cluster yet.", r.name)
		case reachable < n && !slices.ContainsFunc(r.up(), func(n *nodeSight) bool { return !n.Cluster.RefillPaused }):
			say(note, "%s.", hears([]string{r.name}, reachable, n)) // paused nodes do not report their share
		case reachable < n:
			incomplete = append(incomplete, r)
		}
	}
	lines = append(lines, s.sides(incomplete)...)
	for _, n := range s.nodes {
		switch {
		case n.Stopped:
			say(note, "%s has stopped cleanly. It tells the nodes that it reaches, so they do not wait for a timeout.", n.Name)
		case n.Failure != "":
			say(bad, "%s has failed: %s.", n.Name, n.Failure)
		case !n.Up && len(s.region(n.Region).up()) > 0:
			say(bad, "%s is down.", n.Name)
		case n.Up && n.Cluster.RefillPaused:
			say(bad, "%s's refill daemon is paused. This node does not refill its buckets. That does not slow the other nodes.", n.Name)
		case n.joined() && !n.Ready && !s.region(n.Region).stopped(crdt.Quorum) && n.Reason != "":
			say(note, "%s is not ready: %s.", n.Name, n.Reason)
		}
	}
	isSlowed := slices.ContainsFunc(s.regions, func(r *regionSight) bool { return r.speed(crdt.Share) < 1 })
	switch {
	case len(lines) > 0:
	case isSlowed:
		say(note, "Some nodes are late to respond, so refill has slowed. They count as unreachable after %v.", s.lease)
	default:
		say(good, "Every node reaches every other node, so all limits refill at the full rate in every region.")
	}
	return append(lines, s.storageEffect()...)
}

// hears says what regions hear.
func hears(regions []string, reachable, members int) string {
	verb := "each reach"
	if len(regions) == 1 {
		verb = "reaches"
	}
	return fmt.Sprintf("%s %s %d of %s", enumerate(regions), verb, reachable, plural(members, "member"))
}

// sides explains the regions that miss some members, minorities first. Regions share an explanation only if all of it holds for each.
func (s *sight) sides(regions []*regionSight) []explanation {
	explain := func(r *regionSight, names []string) explanation {
		reachable, members, _ := r.hears()
		who := hears(names, reachable, members)
		if r.stopped(crdt.Quorum) {
			return explanation{line{bad, who + ": no majority."}, append(s.effects(r), s.minorityNotes(r)...)}
		}
		return explanation{line{note, who + ": still a majority."}, s.effects(r)}
	}
	byTone := map[string][]explanation{}
	for _, r := range regions {
		var alike []string
		for _, other := range regions {
			if reflect.DeepEqual(explain(r, nil), explain(other, nil)) {
				alike = append(alike, other.name)
			}
		}
		if e := explain(r, alike); alike[0] == r.name {
			byTone[e.Tone] = append(byTone[e.Tone], e)
		}
	}
	return slices.Concat(byTone[bad], byTone[note])
}
