// Package lifecycle says how far a node has started or stopped, and whether it is ready. It has no
// clock, lock or I/O: package node gathers the facts, and carries out each transition.
//
//	Restoring ──▶ Syncing ──▶ AwaitingVote ──▶ Serving      the start, driven by Machine.Step
//	    └────────────┴─────────────┴──────────────┘
//	    ▼ Run's context ends, or a part fails
//	Draining ──▶ Withdrawing ──▶ Leaving ──▶ Saving         the stop, driven by Machine.Stop
//
// Phases only advance. An unfinished start goes on during the stop, because only a node that has
// caught up may save the usage that it has counted. If it has any, it stops waiting for its sources
// in Saving.
//
// A node is ready from Serving until Leaving, as long as it awaits no Data, has the majority that
// its limits need, can apply the cluster's limits, and has JWT keys or has failed to fetch them.
// Those are conditions and not phases, because they come and go. Status.WaitsFor has the exact rule.
package lifecycle

import "time"

// Phase is a stage of a node's start or stop.
type Phase uint8

// The phases, in their order.
const (
	Restoring    Phase = iota // reading the snapshots, the journal and the Raft log
	Syncing                   // joining the cluster, and getting its data, refill clock and time of day
	AwaitingVote              // it has caught up and writes snapshots, but does not count for the majorities yet
	Serving                   // it has its votes, or has stopped waiting for them

	Draining    // finishing the requests that have arrived, and closing the listeners
	Withdrawing // deciding with its peers whether to give up its votes, and handing over the lead of strict limits
	Leaving     // sending its last changes, as a member that leaves or as one that stays
	Saving      // writing the final snapshot; gossip has ended
)

// Status is how far a node has got. The zero value is Restoring.
type Status struct {
	start     Phase
	stop      Phase // zero until Draining
	isBlocked bool  // the wait for a vote is suspended until there is a majority

	data       Data
	gap        Gap
	isComplete bool
	wasCurrent bool // the node has been in sync with a majority since its start
}

// Phase returns the present phase: that of the stop, once it has begun.
func (s Status) Phase() Phase { return max(s.start, s.stop) }

// Reached reports whether the node has entered a phase. A stop does not reach the phases of the
// start that it has skipped.
func (s Status) Reached(p Phase) bool {
	if p < Draining {
		return s.start >= p
	}
	return s.stop >= p
}

// CaughtUp reports whether the node has the data of its stores and peers.
func (s Status) CaughtUp() bool { return s.Reached(AwaitingVote) }

// IsSettled reports whether the start has ended, or cannot go on without a majority.
func (s Status) IsSettled() bool { return s.Reached(Serving) || s.isBlocked }

// Progress is what moves a start forward.
type Progress struct {
	Conditions
	IsLoaded bool // the snapshots, the journal and the Raft log have been read, or given up
	IsSynced bool // the node has the cluster's data, refill clock and time of day, or no peer has responded in time
	HasUsage bool // calls may have changed the data before the node caught up
	Prospects
}

// Transition is a step of the start.
type Transition uint8

// The transitions.
const (
	None         Transition = iota
	Loaded                  // from Restoring to Syncing
	CaughtUp                // from Syncing to AwaitingVote
	VoteSettled             // from AwaitingVote to Serving, with the votes or without a prospect of them
	VoteTimedOut            // from AwaitingVote to Serving, after Machine.MaxVoteWait
)

// Machine is the life cycle of one run of a node. It is not safe for concurrent use.
type Machine struct {
	Lease time.Duration // gossip.lease
	Round time.Duration // of gossip between regions

	status     Status
	waitBegan  time.Time // when the wait for a vote began or was resumed
	possibleAt time.Time // when the node last had a prospect of its votes
}

// Status returns the present status.
func (m *Machine) Status() Status { return m.status }

// Step makes at most one transition of the start. The caller carries it out, and calls Step again
// with new facts until it returns None.
func (m *Machine) Step(now time.Time, p Progress) Transition {
	t := None
	hasSynced := p.IsSynced && m.status.data != Loading
	mustSave := p.HasUsage && m.status.Reached(Saving)
	switch phase := m.status.start; {
	case phase == Restoring && p.IsLoaded:
		t = Loaded
	case phase == Syncing && (hasSynced || mustSave):
		t = CaughtUp
		m.beginVoteWait(now)
	case phase == AwaitingVote:
		t = m.awaitVote(now, p)
	}
	if t != None {
		m.status.start++
	}
	return t
}

// Stop enters a phase from Draining on, unless the stop is further already.
func (m *Machine) Stop(p Phase) { m.status.stop = max(m.status.stop, p) }
