// Package founding starts a Raft log, and replaces one that has lost its majority or has met that of another cluster. It has no I/O, clock,
// lock or goroutine: package group exchanges the statuses, and carries out the steps. DESIGN.md explains the rules.
//
//	log.go       ballots, logs and their descent
//	saved.go     the durable state of a node, and its transitions
//	founding.go  what a node knows, and its next step
//	survey.go    the logs that a set of nodes knows
//	quorum.go    whom a founder waits for
package founding

import "slices"

// Status is what a node tells its peers. It shows a seal only once the replica has stopped.
type Status struct {
	Saved
	Last    Position  // of the replica; it may be zero while Led
	Configs [][]Voter // the replica's voters, and those after each change that it has not applied; none: it has not learned them yet
	Term    uint64    // the highest that it knows

	Led      bool // its replica has a leader
	Fit      bool // it could found a log now
	Founding bool // it is founding the log of its last seal
	Attends  bool // it reaches the founder of its last seal, which is still at work
	Leaving  bool
	Failing  bool // it cannot write to its disk, so its seals may not survive a restart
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
	Writer uint64  // identifies one run of it
	Status *Status // nil: it is unreachable, or has not loaded its data

	Votes    bool // it counts for the cluster's majority
	Replaced bool // the voters have agreed that it is dead
	NonVoter bool // this run of it never has a replica
}

// View is what one node knows at a moment.
type View struct {
	Self    Member
	Members []Member // sorted by node name, including Self
	Left    []string // former members that stopped cleanly
	Attempt uint64   // counts the copies, so that a node tries another source after a failure

	Eligible bool // this node is established, and reaches a majority of the members that vote
	Excused  bool // a majority is known to have all decisions from before the first log
}

// Action is a kind of step.
type Action uint8

// The actions.
const (
	Rest    Action = iota
	Propose        // as Seal, and set Status.Founding
	Seal           // stop the replica, and call Saved.Accept
	Abandon        // clear Status.Founding
	Merge          // have Latest apply their whole replicas, copy from Sources, sync, and call Saved.Join
	Join           // copy from Sources, sync, and call Saved.Join
)

// Step is what a node does next. Saved.CanJoin must still hold when a Merge or a Join has finished copying.
type Step struct {
	Action  Action
	Log     Log
	Sources []Member
	Latest  []Member
}

// Next returns this node's next step. It returns the same one until the view changes.
func (v *View) Next() Step {
	own := v.Self.Status
	proposal := v.highestProposal()
	if v.Self.canSeal() && proposal.Ballot.Compare(own.ballot()) > 0 {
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

// IsFit returns the value of Status.Fit: a new log is needed, and this node reaches enough members to found it.
func (v *View) IsFit() bool {
	if !v.Eligible || !v.Self.canVote() {
		return false
	}
	s := v.survey(Member.isReachable)
	return s.needsNewLog() && s.isQuorum()
}

// Attends returns the value of Status.Attends.
func (v *View) Attends() bool {
	proposal := v.highestProposal()
	return proposal.Exists() && proposal.Ballot == v.Self.Status.Seal().Ballot
}

func (m Member) isReachable() bool { return m.Status != nil }

// canSeal reports whether a reachable member has, or may get, anything to seal.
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

// isFirst reports whether it is this node's turn. A founder that any peer still reaches is not replaced, so one broken link causes no duel.
func (v *View) isFirst() bool {
	if slices.ContainsFunc(v.Members, func(m Member) bool { return m.isReachable() && m.Status.Attends }) {
		return false
	}
	first := slices.IndexFunc(v.Members, func(m Member) bool { return m.isReachable() && m.Status.Fit })
	return v.Members[first].Name == v.Self.Name
}

// joinSource returns a peer whose log this node should join. A learner gives up its ID and its replica, so it waits for a leader.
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

// proposal returns a log that succeeds all that the reachable members know.
func (v *View) proposal() Log {
	l := Log{Ballot: Ballot{Number: 1, Writer: v.Self.Writer}}
	known := v.survey(Member.isReachable).logs()
	for _, earlier := range known {
		l.Ballot.Number = max(l.Ballot.Number, earlier.Ballot.Number+1)
	}
	for i := range MaxOrigins { // in turns, so that each log contributes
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

// continueFounding waits until a quorum and all proposed voters have sealed.
func (v *View) continueFounding() Step {
	l := v.Self.Status.Seal()
	reachable := v.survey(Member.isReachable)
	if !reachable.supports(l) {
		return Step{Action: Abandon}
	}
	sealed := v.survey(func(m Member) bool { return m.isReachable() && (!m.canSeal() || m.Status.ballot() == l.Ballot) })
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
