package page

import (
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// status returns the line in the header. It names what has failed, not the regions that notice it.
func (s *sight) status() line {
	if len(s.up()) == 0 {
		return line{bad, "all nodes are down"}
	}
	var lines []line
	add := func(tone string, names []string, before, one, many string) {
		if len(names) > 1 {
			one = many
		}
		if len(names) > 0 {
			lines = append(lines, line{tone, before + abridge(names) + one})
		}
	}
	var minorities []string
	for _, r := range s.regions {
		if r.stopped(crdt.Quorum) {
			minorities = append(minorities, r.name)
		}
	}
	add(bad, s.namesWhere(func(n *nodeSight) bool { return !n.Up && !n.Stopped }), "", " is down", " are down")
	add(bad, minorities, "no majority in ", "", "")
	add(bad, s.namesWhere(func(n *nodeSight) bool { return n.Cluster.RefillPaused }), "refill is paused on ", "", "")
	add(note, s.namesWhere(func(n *nodeSight) bool { return n.Stopped }), "", " has stopped", " have stopped")
	add(note, s.namesWhere(func(n *nodeSight) bool { return n.Up && !n.Ready && !slices.Contains(minorities, n.Region) }), "", " is not ready", " are not ready")
	add(note, s.brokenLinks(minorities), "no connection on ", "", "")
	if snapshots, used := s.snapshots(); used != "" && snapshots.Tone != good {
		lines = append(lines, snapshots)
	}
	switch {
	case lines != nil:
		return joinLines(lines)
	case slices.ContainsFunc(s.nodes, func(n *nodeSight) bool { return n.Cluster.ReachableMembers < len(s.nodes) }):
		return line{note, "some nodes do not reach each other"}
	}
	return line{good, fmt.Sprintf("all %d nodes reach each other", len(s.nodes))}
}

// brokenLinks names the pairs of regions whose nodes miss each other, apart from some regions.
func (s *sight) brokenLinks(except []string) (links []string) {
	for i, a := range s.regions {
		for _, b := range s.regions[i+1:] {
			isExcepted := slices.Contains(except, a.name) || slices.Contains(except, b.name)
			if !isExcepted && s.link(a.name, b.name).Unreachable {
				links = append(links, a.name+"–"+b.name)
			}
		}
	}
	return links
}

// joinLines makes one line of several, with the worst of their tones.
func joinLines(lines []line) line {
	joined := line{Tone: note}
	var texts []string
	for _, l := range lines {
		texts = append(texts, l.Text)
		if l.Tone == bad {
			joined.Tone = bad
		}
	}
	joined.Text = strings.Join(texts, "; ")
	return joined
}
