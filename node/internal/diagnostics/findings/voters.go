package findings

import (
	"fmt"
	"slices"
)

const repairFirst = "repair that before you stop another voter"

// Voters counts the voters that do not work or are lacking, and how many more may fail, whichever
// they are, before the majority is lost. Of two voters with a broken link, only one counts. spare
// is negative if the majority is lost already. ok is false on a node that never votes, because the
// voters do not tell it about their logs.
func Voters(s *State) (impaired, spare int, ok bool) {
	isVoter := func(m *Member) bool { return m.Voter || m.InLog }
	working := s.fullyLinked(s.where(func(m *Member) bool { return isVoter(m) && m.Linked && m.Disk != "failing" && !m.NoLog }))
	spareOf := func(votes func(*Member) bool) int {
		counted := s.where(func(m *Member) bool { return votes(m) && slices.Contains(working, m.Node) })
		return len(counted) - (len(s.where(votes))/2 + 1)
	}
	spare = spareOf(func(m *Member) bool { return m.Voter })
	inLog := func(m *Member) bool { return m.InLog }
	if len(s.where(inLog)) > 0 { // the log's voters follow those of the cluster with a delay
		spare = min(spare, spareOf(inLog))
	}
	if s.Majority && s.Outage == nil {
		spare = max(spare, 0)
	} else {
		spare = min(spare, -1)
	}
	return max(len(s.where(isVoter)), s.WantedVoters) - len(working), spare, !s.member(s.Node).NeverVotes
}

// checkVoters compares the cluster with gossip.voters.
func (d *diagnosis) checkVoters() {
	if d.member(d.Node).NeverVotes {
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
	if d.Outage == nil || !d.Outage.IsDelayed {
		d.found = append(d.found, d.checkLinks(TCPBlocked, TCPStalls)...)
	}
	d.addFor(d.where(func(m *Member) bool { return m.NoLog && m.Disk != "failing" }), finding{
		id: "no_log", severity: warning, after: 2 * settling, // by then, a broken link has its own finding
		problem: "the log of strict limits does not get from the leader to %s directly, so that vote cannot be relied on", action: repairFirst,
	})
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
	links := s.checkLinks(TCPBlocked, TCPStalls)
	switch {
	case s.isResuming():
		paused := s.resuming()
		f.problem, f.action = paused.problem, paused.action
	case len(o.Absent) > 0:
		f.action = s.recoverMissing(o.Absent)
	case o.IsDelayed && len(links) > 0:
		f.problem, f.action = links[0].problem, links[0].action
		f.nodes = links[0].nodes
	}
	if o.IsDelayed && !s.isResuming() {
		f.problem = "they have no coordinator yet: " + f.problem // the test of rolling upgrades matches this, so keep the wording
	}
	f.problem = "this node denies all requests to strict limits, because " + f.problem
	return f
}

// UnreachableRegions reports for each region with voters whether they are all gone, and at least
// one without a clean stop. A voter that is reached through another node is not gone. A demoted
// member counts as a voter, unless gossip.voters says that the cluster does without it.
func UnreachableRegions(s *State) map[string]bool {
	hasVacancy := s.WantedVoters == 0 || len(s.where(func(m *Member) bool { return m.Voter })) < s.WantedVoters
	unreachable, reached := map[string]bool{}, map[string]bool{}
	for i := range s.Members {
		if m := &s.Members[i]; m.Voter || m.Demoted && hasVacancy {
			hasStopped := m.Stopped || m.HandedOver
			reached[m.Region] = reached[m.Region] || m.Linked
			unreachable[m.Region] = (unreachable[m.Region] || !hasStopped) && !reached[m.Region]
		}
	}
	return unreachable
}
