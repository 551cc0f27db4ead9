package findings

import (
	"fmt"
	"strings"
)

const (
	repairFirst = "repair that before you stop another voter"
	openTCP     = "check that the gossip port is open for TCP in both directions"
	lowerMTU    = "large packets are probably lost on the way, as in a tunnel that drops ICMP; lower the MTU of the interface, or clamp the TCP MSS"
)

// Voters counts the voters that do not work, and how many more may fail before the majority is lost. spare is negative if it is lost already. ok is
// false on a node that never votes, because the voters do not tell it about their logs.
func Voters(s *State) (impaired, spare int, ok bool) {
	works := func(m *Member) bool { return m.isAlive() && m.Disk != "failing" && !m.NoLog }
	spareOf := func(votes func(*Member) bool) int {
		working := s.where(func(m *Member) bool { return votes(m) && works(m) })
		return len(working) - (len(s.where(votes))/2 + 1)
	}
	spare = spareOf(func(m *Member) bool { return m.Voter })
	inLog := func(m *Member) bool { return m.InLog }
	if len(s.where(inLog)) > 0 { // the log's voters follow those of the cluster with a delay
		spare = min(spare, spareOf(inLog))
	}
	if !s.Majority || s.Outage != nil {
		spare = min(spare, -1)
	}
	impaired = len(s.where(func(m *Member) bool { return (m.Voter || m.InLog) && !works(m) }))
	return impaired, spare, !s.self().NeverVotes
}

// checkVoters compares the cluster with gossip.voters.
func (d *diagnosis) checkVoters() {
	if d.self().NeverVotes {
		return
	}
	if voters := len(d.where(func(m *Member) bool { return m.Voter })); d.Majority && voters < d.WantedVoters {
		d.add(finding{
			id: "too_few_voters", severity: info,
			problem: fmt.Sprintf("the cluster has fewer voters than it should: %d, while gossip.voters is %d", voters, d.WantedVoters),
			action:  "start more nodes, or lower the setting",
		})
	}
	f := finding{id: "voters_differ", severity: info, after: settling, action: "set the same number on all nodes"}
	var others []string
	for i := range d.Members {
		m := &d.Members[i]
		switch {
		case !m.isAlive() || m.NeverVotes || m.WantedVoters == d.WantedVoters:
			continue
		case m.WantedVoters == 0:
			others = append(others, "not set on "+m.Node)
		default:
			others = append(others, fmt.Sprintf("%d on %s", m.WantedVoters, m.Node))
		}
		f.nodes = append(f.nodes, m.Node)
	}
	if len(others) > 0 {
		f.problem = "gossip.voters differs: " + list(others)
		d.add(f)
	}
}

func (d *diagnosis) checkStrict() {
	if d.Outage != nil {
		d.add(d.outage())
	}
	d.addFor(d.where(func(m *Member) bool { return m.Disk == "failing" }), finding{
		id: "disk_failing", severity: critical, alert: "OpenClawJournalFailing",
		problem: "the disk of %s is full, broken or too slow to respond, so that node does not vote on strict limits", action: repairFirst,
	})
	d.addFor(d.where(func(m *Member) bool { return m.Disk == "slow" }), finding{
		id: "disk_slow", severity: warning, alert: "OpenClawStrictDiskSlow",
		problem: "the disk of %s takes a second or more to sync", action: repairFirst + ", or strict requests may time out",
	})
	links := d.brokenTCP()
	if d.Outage == nil || !d.Outage.IsDelayed {
		d.found = append(d.found, links...)
	}
	noLog := finding{
		id: "no_log", severity: warning, after: settling,
		problem: "the log of strict limits does not get from the leader to %s, so that vote does not count", action: repairFirst,
	}
	if len(links) == 0 { // only the node that dials can tell the cause
		noLog.action += "; " + openTCP + ", or run openclaw-edge members on the leader for the cause"
	}
	d.addFor(d.where(func(m *Member) bool { return m.NoLog && m.Disk != "failing" }), noLog)
}

// brokenTCP returns the findings about links that carry UDP but not TCP.
func (s *State) brokenTCP() []finding {
	d := diagnosis{State: s}
	d.addFor(s.where(func(m *Member) bool { return m.isAlive() && m.TCPBlocked }), finding{
		id: "tcp_blocked", severity: warning, problem: "this node has no TCP connection to %s, although UDP works", action: openTCP,
	})
	d.addFor(s.where(func(m *Member) bool { return m.isAlive() && m.TCPStalls }), finding{
		id: "tcp_stalls", severity: warning, problem: "TCP connections to %s open, but then stall", action: lowerMTU,
	})
	return d.found
}

// StrictUnavailable says why a node denies all requests to strict limits and what to do, or returns "".
func StrictUnavailable(s *State) string {
	if s.Outage == nil {
		return ""
	}
	f := s.outage()
	return f.String()
}

func (s *State) outage() finding {
	o := s.Outage
	f := finding{id: "strict_unavailable", severity: critical, alert: "OpenClawStrictUnavailable", problem: o.Cause, nodes: o.Absent}
	links := s.brokenTCP()
	switch {
	case s.isResuming():
		paused := s.resuming()
		f.problem, f.action = paused.problem, paused.action
	case len(o.Absent) > 0:
		f.action = s.recoverMissing(o.Absent)
	case o.IsDelayed && len(links) > 0:
		start, _, _ := strings.Cut(o.Cause, ": ")
		f.problem, f.action = start+": "+links[0].problem, links[0].action
		f.nodes = links[0].nodes
	}
	f.problem = "this node denies all requests to strict limits, because " + f.problem
	return f
}
