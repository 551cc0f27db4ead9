// Package founding decides when and how to create (found) a Raft log: the first log of a cluster, a
// replacement for a log that has lost its majority, or a successor to the logs of two clusters that
// have come into contact. It has no I/O, clock, lock or goroutine. Package group exchanges the
// statuses and carries out the steps. DESIGN.md explains the rules.
//
//	log.go       ballots, logs and their descent
//	saved.go     the durable state of a node, and its transitions
//	founding.go  what a node knows, and its next step
//	survey.go    the logs that a set of nodes knows
//	quorum.go    the members that a founder must wait for
//	former.go    the voters from before the first log
package founding

import "slices"

// Status is the state that a node reports to its peers. It shows that the node has accepted a
// proposal for a new log (has sealed) only after the node's replica of the old log has stopped.
type Status struct {
	Saved
	Last    Position  // the replica's last entry; may be zero while Led is true
	Configs [][]Voter // the replica's current voters, then those after pending changes; empty if not known yet
	Term    uint64    // the highest term that the node knows
	Awaited []string  // the voters of the logs in Met that are on the node's member list
	Former  []string  // the voters from before the first log that are not forgotten; it has the node itself only if that has kept its disk

	Led      bool // the node's replica has a leader
	Fit      bool // the node could found a log now; see View.IsFit
	Founding bool // the node itself made the last proposal that it has accepted
	Attends  bool // the node reaches the author of the last proposal that it accepted, who is still founding
	Leaving  bool
	Failing  bool // the node cannot write to its disk, so a restart may lose the proposals that it accepted
}

// Current returns the node's log with its present voters.
func (s *Status) Current() Log {
	l := s.Log
	l.Voters = s.configs()[0]
	return l
}

func (s *Status) configs() [][]Voter {
	if len(s.Configs) == 0 {
		return [][]Voter{s.Log.Voters}
	}
	return s.Configs
}

// Member is a node of the cluster.
type Member struct {
	Name   string
	Writer uint64  // identifies one run of the node's process
	Status *Status // nil if the member is unreachable, or has not loaded its data

	Votes    bool // the member counts toward the cluster's majority
	Replaced bool // the voters have agreed that the member is dead
	NonVoter bool // this run of the member never has a replica
}

// View is what one node knows at a moment.
type View struct {
	Self    Member
	Members []Member // sorted by node name, including Self
	Left    []string // former members that stopped cleanly
	Attempt uint64   // the number of copies started so far, so that a retry picks another source

	Eligible bool // this node cannot have missed the cluster's data, and reaches a majority of the voting members
}

// Action is a kind of step.
type Action uint8

// The actions.
const (
	Rest    Action = iota
	Propose        // do the same as for Seal, and set Status.Founding
	Seal           // stop the replica, and call Saved.Accept
	Abandon        // clear Status.Founding
	Merge          // make the members in Step.Latest apply all their entries, and then continue as for Join
	Join           // copy the state of Step.Sources, sync it, and call Saved.Join
)

// Step is what a node does next. Saved.CanJoin must still hold when a Merge or a Join has finished
// copying.
type Step struct {
	Action  Action
	Log     Log
	Sources []Member
	Latest  []Member
}

// Next returns this node's next step. It returns the same step until the view changes.
func (v *View) Next() Step {
	own := v.Self.Status
	proposal := v.highestProposal()
	if v.Self.canSeal() && proposal.Ballot.Compare(own.ballot()) > 0 && v.reachesFormer() {
		return Step{Action: Seal, Log: proposal}
	}
	if own.Founding {
		return v.continueFounding()
	}
	if source, ok := v.joinSource(); ok {
		return Step{Action: Join, Log: source.Status.Current(), Sources: []Member{source}}
	}
	if own.Fit && v.isFirst() {
		return Step{Action: Propose, Log: v.proposal()}
	}
	return Step{}
}

// IsFit returns the value of Status.Fit: a new log is needed, and this node reaches enough members
// to found it.
func (v *View) IsFit() bool {
	if !v.Eligible || !v.Self.canVote() {
		return false
	}
	s := v.survey(Member.isReachable)
	return s.needsNewLog() && s.isQuorum()
}

// Attends computes Status.Attends. It reports whether this node has accepted the highest proposal
// for a new log that a reachable member is founding.
func (v *View) Attends() bool {
	proposal := v.highestProposal()
	return proposal.Exists() && proposal.Ballot == v.Self.Status.Seal().Ballot
}

// Awaited computes Status.Awaited.
func (v *View) Awaited() (names []string) {
	for _, m := range v.Members {
		if slices.ContainsFunc(v.Self.Status.Met, func(l Log) bool { return Lists(l.Voters, m.Name) }) {
			names = append(names, m.Name)
		}
	}
	return names
}

func (v *View) lacksMember(name string) bool {
	return !slices.ContainsFunc(v.Members, func(m Member) bool { return m.Name == name })
}

func (m Member) isReachable() bool { return m.Status != nil }

// canSeal reports whether a reachable member has to accept the proposal for a new log, and stop its
// replica. Only a non-voter without a log need not.
func (m Member) canSeal() bool { return !m.NonVoter || m.Status.Log.Exists() }

// canVote reports whether a member can be an initial voter.
func (m Member) canVote() bool {
	if !m.isReachable() || !m.Votes || m.NonVoter {
		return false
	}
	return !m.Status.Leaving && !m.Status.Failing
}

func (v *View) highestProposal() (highest Log) {
	for _, m := range v.Members {
		if m.isReachable() && m.Status.Founding && m.Status.ballot().Compare(highest.Ballot) > 0 {
			highest = m.Status.Seal()
		}
	}
	return highest
}

// isFirst reports whether this node is the one to propose a new log: the first member by name whose
// Status.Fit is set. It returns false while any reachable member is still in contact with a
// founder, so that one broken link does not cause competing proposals.
func (v *View) isFirst() bool {
	if slices.ContainsFunc(v.Members, func(m Member) bool { return m.isReachable() && m.Status.Attends }) {
		return false
	}
	first := slices.IndexFunc(v.Members, func(m Member) bool { return m.isReachable() && m.Status.Fit })
	return v.Members[first].Name == v.Self.Name
}

// joinSource returns a peer whose log this node should join. A node that joins as a learner gives
// up its Raft ID and its replica, so it joins only through a peer that has a leader.
func (v *View) joinSource() (source Member, ok bool) {
	own := v.Self.Status
	if v.Self.NonVoter || own.Leaving || own.Failing {
		return Member{}, false
	}
	var sources []Member
	var highest Ballot
	for _, m := range v.Members {
		if !m.isReachable() || !m.Status.Runs() || !own.CanJoin(m.Status.Log) {
			continue
		}
		l := m.Status.Log
		joined := l.Ballot == own.Log.Ballot && !own.Retired
		if joined || !m.Status.Led && !own.isInitialVoter(l) {
			continue
		}
		if l.Ballot.Compare(highest) > 0 {
			sources, highest = nil, l.Ballot
		}
		if l.Ballot == highest {
			sources = append(sources, m)
		}
	}
	if len(sources) == 0 {
		return Member{}, false
	}
	return sources[(v.Self.Writer+v.Attempt)%uint64(len(sources))], true
}

// proposal returns a new log that succeeds all logs that the reachable members know.
func (v *View) proposal() Log {
	l := Log{Ballot: Ballot{Number: 1, Writer: v.Self.Writer}}
	known := v.survey(Member.isReachable).logs()
	for _, earlier := range known {
		l.Ballot.Number = max(l.Ballot.Number, earlier.Ballot.Number+1)
	}
	for i := range MaxOrigins { // round-robin, so that each log contributes origins before the list is full
		for _, earlier := range known {
			if i < len(earlier.Origins) && len(l.Origins) < MaxOrigins && !slices.Contains(l.Origins, earlier.Origins[i]) {
				l.Origins = append(l.Origins, earlier.Origins[i])
			}
		}
	}
	if len(l.Origins) == 0 {
		l.Origins = []uint64{v.Self.Writer}
	}
	for _, m := range v.Members {
		if m.canVote() {
			l.Voters = append(l.Voters, m.Status.Self)
		}
	}
	return l
}

// continueFounding returns the next step of a node that has proposed a new log. It waits until a
// quorum and all proposed voters have accepted the proposal (sealed), and then merges their state.
// It abandons the proposal if the reachable members no longer support it.
func (v *View) continueFounding() Step {
	l := v.Self.Status.Seal()
	reachable := v.survey(Member.isReachable)
	if !reachable.supports(l) {
		return Step{Action: Abandon}
	}
	sealed := v.survey(func(m Member) bool { return m.isReachable() && (!m.canSeal() || m.Status.ballot() == l.Ballot) })
	sealed.configs = append(sealed.configs, reachable.configs...) // l succeeds those logs too, so they must have stopped
	if !sealed.supports(l) {
		return Step{}
	}
	step := Step{Action: Merge, Log: l, Latest: slices.Clone(sealed.latest)}
	for _, m := range sealed.members {
		step.Log.Base = max(step.Log.Base, m.Status.Term)
		step.Log.Used = step.Log.Used || m.Status.Log.Used
		if slices.ContainsFunc(sealed.latest, m.completes) {
			step.Latest = append(step.Latest, m)
		}
		if m.Name != v.Self.Name && (m.canSeal() || sealed.needs(m)) {
			step.Sources = append(step.Sources, m)
		}
	}
	return step
}
