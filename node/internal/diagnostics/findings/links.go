package findings

import (
	"fmt"
	"slices"
)

const openTCP = "check that the gossip port is open for TCP in both directions"

// linkFindings has the finding for each fault. Its problem is a format for the links.
var linkFindings = []struct {
	fault Fault
	finding
}{
	{NoUDP, finding{
		id: "link_failing", severity: warning, alert: "OpenClawLinkFailing", after: settling,
		problem: "gossip gets no response %s, although those nodes are running; other nodes relay the updates",
		action:  "check that the gossip port is open between these nodes for UDP and TCP, in both directions",
	}},
	{TCPBlocked, finding{id: "tcp_blocked", severity: warning, problem: "there is no TCP connection %s, although UDP works", action: openTCP}},
	{TCPStalls, finding{
		id: "tcp_stalls", severity: warning, problem: "TCP connections %s open, but then stall",
		action: "large packets are probably lost on the way, as in a tunnel that drops ICMP; lower the MTU of the interface, or clamp the TCP MSS",
	}},
}

// brokenLinks returns the broken links whose ends are both running. Those that gossip loses to a
// non-voter are left out, as it may just be gone.
func (s *State) brokenLinks() []Link {
	return slices.DeleteFunc(slices.Clone(s.Broken), func(l Link) bool {
		from, to := s.member(l.From), s.member(l.To)
		mayBeGone := l.Fault == NoUDP && (from.NeverVotes || to.NeverVotes)
		isTurnedAway := s.isTooOld(l.From) || s.isTooOld(l.To)
		return !from.Linked || !to.Linked || mayBeGone || isTurnedAway
	})
}

// checkLinks returns a finding for each of the faults that some link has.
func (s *State) checkLinks(faults ...Fault) (found []finding) {
	broken := s.brokenLinks()
	for _, kind := range linkFindings {
		f := kind.finding
		var links []string
		for _, l := range broken {
			if l.Fault == kind.fault {
				links = append(links, "from "+l.From+" to "+s.describe([]string{l.To}))
				f.nodes = append(f.nodes, l.From, l.To)
			}
		}
		if len(links) > 0 && slices.Contains(faults, kind.fault) {
			slices.Sort(f.nodes)
			f.nodes = slices.Compact(f.nodes)
			f.problem = fmt.Sprintf(f.problem, list(links))
			found = append(found, f)
		}
	}
	return found
}

// fullyLinked removes nodes until no broken link is left between the rest. The one with the most
// broken links goes first.
func (s *State) fullyLinked(nodes []string) []string {
	broken := s.brokenLinks()
	for {
		broken = slices.DeleteFunc(broken, func(l Link) bool { return !slices.Contains(nodes, l.From) || !slices.Contains(nodes, l.To) })
		if len(broken) == 0 {
			return nodes
		}
		counts := map[string]int{}
		for _, l := range broken {
			counts[l.From]++
			counts[l.To]++
		}
		worst := slices.MaxFunc(nodes, func(a, b string) int { return counts[a] - counts[b] })
		nodes = slices.DeleteFunc(nodes, func(node string) bool { return node == worst })
	}
}
