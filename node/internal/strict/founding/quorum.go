package founding

import "slices"

// isQuorum reports whether the surveyed members are enough to create a new log: no earlier log can
// commit once they have stopped their replicas, and their data includes every decision that still
// exists.
func (s *survey) isQuorum() bool {
	voting := without(s.view.Members, func(m Member) bool { return !m.Votes })
	if !isMajority(voting, func(m Member) bool { return s.isDurable(m.Name) }) || len(s.missingFormer()) > 0 {
		return false
	}
	return len(s.latest) > 0 && s.hasMajority(s.configs) || s.hasEveryone()
}

// hasMajority reports whether more than half of each set of voters still has its data and a working
// disk; see isIntact.
func (s *survey) hasMajority(configs [][]Voter) bool {
	return !slices.ContainsFunc(configs, func(voters []Voter) bool { return !isMajority(voters, s.isIntact) })
}

// hasEveryone is the fallback rule for creating a new Raft log when a majority of the old log's
// voters no longer have their data. Any single member may then hold the only copy of a decision, so
// it reports whether every such member is present. It goes by the cluster's member list, so that an
// operator can stop the wait for a dead member with the forget command.
//
// It also returns false if a majority of an old log's voters have failing disks. They cannot record
// that they have stopped that log, and could resume it after a restart.
func (s *survey) hasEveryone() bool {
	if len(s.missingMembers()) > 0 || len(s.missingLeavers()) > 0 || s.awaitsUnknown() {
		return false
	}
	mayVoteAgain := func(v Voter) bool { return s.isPresent(v) && !s.isDurable(v.Name) }
	return !slices.ContainsFunc(s.configs, func(voters []Voter) bool { return isMajority(voters, mayVoteAgain) })
}

// awaitsUnknown reports whether a peer waits for a voter of another cluster that is not on this
// node's member list. Statuses can arrive before the gossip that adds that voter, so its absence
// does not show that it was forgotten.
func (s *survey) awaitsUnknown() bool {
	return slices.ContainsFunc(s.members, func(m Member) bool { return slices.ContainsFunc(m.Status.Awaited, s.view.lacksMember) })
}

func (s *survey) isPresent(v Voter) bool { return s.statuses[v.Name] != nil }

func (s *survey) isDurable(name string) bool {
	return s.statuses[name] != nil && !s.statuses[name].Failing
}

// isIntact reports whether a voter can write to its disk and still has its Raft ID, which means
// that it has everything that it has acknowledged.
func (s *survey) isIntact(v Voter) bool { return s.isDurable(v.Name) && s.statuses[v.Name].Self == v }

// needs reports whether a member may have decisions that no other member has. That is true of every
// member with a vote. A member that lost its vote while it was unreachable still has its data, so
// it is also needed if a log lists it as a voter, or if a majority may have added it as one and
// then lost the record of that.
func (s *survey) needs(m Member) bool {
	if m.Votes || s.view.mayBeFormer(m) {
		return true
	}
	lostRecords := func(v Voter) bool { return s.isPresent(v) && s.statuses[v.Name].Self != v && !s.statuses[v.Name].Left }
	return slices.ContainsFunc(s.configs, func(voters []Voter) bool {
		return Lists(voters, m.Name) || m.Replaced && isMajority(voters, lostRecords)
	})
}

func (s *survey) missingMembers() (missing []string) {
	for _, m := range s.view.Members {
		if s.statuses[m.Name] == nil && s.needs(m) {
			missing = append(missing, m.Name)
		}
	}
	return missing
}

// missingLeavers returns the voters to wait for after several voters of a log were stopped
// together. Each of them may have seen the others leave the cluster, and must not restart as if it
// were the whole cluster. So the absent voters are listed until a majority has returned.
func (s *survey) missingLeavers() (missing []string) {
	returned := func(v Voter) bool { return s.isPresent(v) && s.statuses[v.Name].Left && !s.statuses[v.Name].Leaving }
	left := func(v Voter) bool { return slices.Contains(s.view.Left, v.Name) }
	forgotten := func(v Voter) bool { return !left(v) && s.view.lacksMember(v.Name) }
	for _, voters := range s.configs {
		stoppedTogether := s.view.Self.Status.Left || slices.ContainsFunc(voters, returned)
		if !stoppedTogether || !slices.ContainsFunc(voters, left) {
			continue
		}
		remaining := without(voters, forgotten)
		if isMajority(remaining, s.isPresent) {
			continue
		}
		for _, v := range without(remaining, s.isPresent) {
			missing = append(missing, v.Name)
		}
	}
	return missing
}

// Obstacles explains why there is no leader. Its lists are empty if the members can elect one
// without an operator's help.
type Obstacles struct {
	Met     bool     // two clusters have come into contact, and their logs are not merged yet
	Missing []string // unreachable members
	Leavers []string // absent voters that stopped together with voters that have returned
	Former  []string // absent voters from before the first log
	Failing []string // members that cannot write to their disks
	Covered bool     // every majority of the voters includes an intact one, so the missing members have no decision that the others lack
}

// Obstacles returns what an operator has to repair.
func (v *View) Obstacles() Obstacles {
	s := v.survey(Member.isReachable)
	o := Obstacles{Met: len(s.latest) > 1 || len(v.Self.Status.Met) > 0}
	if !s.needsNewLog() || s.isQuorum() {
		return o
	}
	o.Missing, o.Leavers = s.missingMembers(), s.missingLeavers()
	o.Former = s.missingFormer()
	lacksHalf := func(voters []Voter) bool { return 2*count(voters, s.isIntact) < len(voters) }
	o.Covered = len(s.latest) > 0 && !slices.ContainsFunc(s.configs, lacksHalf)
	for _, m := range s.members {
		if m.Status.Failing && s.needs(m) {
			o.Failing = append(o.Failing, m.Name)
		}
	}
	return o
}

// Needs reports whether a founder may have to wait for a member.
func (v *View) Needs(name string) bool {
	s := v.survey(Member.isReachable)
	return slices.ContainsFunc(v.Members, func(m Member) bool { return m.Name == name && s.needs(m) })
}
