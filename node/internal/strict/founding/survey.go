package founding

import "slices"

// survey summarizes what a subset of the reachable members knows about earlier logs.
type survey struct {
	view     *View
	members  []Member
	statuses map[string]*Status

	latest  []Member  // for each cluster, the member with the most up-to-date replica of its last log
	claims  []Log     // logs that may exist, although none of the members has them or a successor
	configs [][]Voter // each set of voters that may be able to decide
}

func (v *View) survey(includes func(Member) bool) *survey {
	s := &survey{view: v, statuses: map[string]*Status{}}
	for _, m := range v.Members {
		if includes(m) {
			s.members = append(s.members, m)
			s.statuses[m.Name] = m.Status
			s.addReplica(m)
		}
	}
	for _, m := range s.members {
		for _, l := range slices.Concat(m.Status.Seals, m.Status.Met) {
			s.addClaim(l)
		}
	}
	for _, m := range s.latest {
		if !s.isNegligible(m.Status.Log) {
			s.configs = append(s.configs, m.Status.configs()...)
		}
	}
	for _, l := range s.claims {
		s.configs = append(s.configs, l.Voters)
	}
	return s
}

func (s *survey) addReplica(m Member) {
	if !m.Status.Log.Exists() || slices.ContainsFunc(s.latest, func(o Member) bool { return o.isAsRecentAs(m) }) {
		return
	}
	s.latest = append(slices.DeleteFunc(s.latest, m.isAsRecentAs), m)
}

func (m Member) isAsRecentAs(o Member) bool {
	if m.Status.Log.Ballot == o.Status.Log.Ballot {
		return m.Status.Last.compare(o.Status.Last) >= 0
	}
	return m.Status.Log.Covers(o.Status.Log)
}

// completes reports whether m can supply the first entries of another member's replica. That is
// needed if the other replica is retired, because it may have lost those entries together with its
// snapshot. m must have an undamaged prefix of the same log.
func (m Member) completes(latest Member) bool {
	own, other := m.Status, latest.Status
	isPrefix := own.Log.Ballot == other.Log.Ballot && own.Last.Term == other.Last.Term
	return isPrefix && other.Retired && !own.Retired
}

func (s *survey) addClaim(l Log) {
	covered := slices.ContainsFunc(s.latest, func(m Member) bool { return m.Status.Log.Covers(l) })
	known := slices.ContainsFunc(s.claims, func(o Log) bool { return o.Ballot == l.Ballot })
	if !covered && !known {
		s.claims = append(s.claims, l)
	}
}

// isNegligible reports whether l can be ignored for the quorum, because its cluster met another
// cluster before it had decided anything.
func (s *survey) isNegligible(l Log) bool { return len(s.latest) > 1 && !s.isUsed(l) }

func (s *survey) isUsed(l Log) bool {
	return slices.ContainsFunc(s.members, func(m Member) bool {
		return m.Status.Log.Used && l.isRelated(m.Status.Log) || slices.ContainsFunc(m.Status.Met, l.isRelated)
	})
}

func (s *survey) logs() []Log {
	all := slices.Clone(s.claims)
	for _, m := range s.latest {
		all = append(all, m.Status.Log)
	}
	return all
}

// needsNewLog reports whether Raft cannot bring the members together by itself.
func (s *survey) needsNewLog() bool {
	if len(s.latest) != 1 || len(s.claims) > 0 {
		return true
	}
	latest := s.latest[0].Status
	running := false
	for _, m := range s.members {
		if m.Status.Log.Ballot == latest.Log.Ballot && m.Status.Runs() {
			running = true
			if m.Status.Led {
				return false
			}
		}
	}
	return !running || !s.hasMajority(latest.configs())
}

// supports reports whether the surveyed members can found the proposed log l.
func (s *survey) supports(l Log) bool {
	return l.coversAll(s.logs()) && count(l.Voters, s.isIntact) == len(l.Voters) && s.isQuorum()
}
