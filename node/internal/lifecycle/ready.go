package lifecycle

import "github.com/openclaw/edge/node/api"

// Conditions are the facts that readiness depends on besides the phase. They are read for each
// query, so that /readyz is never a tick behind.
type Conditions struct {
	ReadsStores bool // the restore is under way
	IsJoining   bool // the node is not a member yet
	IsHeldBack  bool // it does not try to become one, for a cause that gossip knows
	IsFetching  bool // it is a member, and is getting the data of its peers

	RejectsLimits bool // it cannot apply the cluster's limits
	AwaitsJWTKeys bool // it has no keys, and its first request to the issuer has not ended

	Majority      bool
	RefillStopped bool // it has limits with on_partition: quorum, and they do not refill for lack of a majority
	HasVote       bool
	NeverVotes    bool // gossip.vote is false
	HasStrict     bool // there are strict limits
}

// Reason is what a node that is not ready waits for.
type Reason uint8

// The reasons.
const (
	Nothing       Reason = iota // the node is ready
	Exit                        // its stop to end
	Stores                      // the restore
	Admission                   // the end of what keeps it from joining, such as a wrong address or too few voters
	Peers                       // a cluster to join
	PeerData                    // the initial sync
	Limits                      // limits that it can apply
	RefillClock                 // the cluster's clocks
	JWTKeys                     // its JWT issuer
	Majority                    // the return of a majority
	Voters                      // a majority, during the start of a node that never votes
	FirstMajority               // a majority, during the start of any other node
	StrictState                 // a copy of the state of strict limits
	Vote                        // a vote
)

// WaitsFor returns the first reason for which the node is not ready, or Nothing.
func (s Status) WaitsFor(c Conditions) Reason {
	switch {
	case s.Reached(Leaving):
		return Exit
	case c.ReadsStores:
		return Stores
	case c.IsJoining && c.IsHeldBack:
		return Admission
	case c.IsJoining:
		return Peers
	case c.IsFetching, s.data == Loading && s.CaughtUp(), s.data == Stalled:
		return PeerData
	case c.RejectsLimits:
		return Limits
	case !s.CaughtUp():
		return RefillClock
	case c.AwaitsJWTKeys:
		return JWTKeys
	case c.RefillStopped && s.IsSettled():
		return Majority
	case s.Reached(Serving):
		return Nothing
	}
	return c.missingVote()
}

func (c Conditions) missingVote() Reason {
	switch {
	case c.NeverVotes:
		return Voters
	case !c.Majority:
		return FirstMajority
	case c.HasStrict && c.HasVote:
		return StrictState
	}
	return Vote
}

var states = [...]api.State{
	Nothing: api.Ready, Exit: api.Leaving, Stores: api.Restoring, Limits: api.OtherLimits, Majority: api.NoMajority,
	Admission: api.Joining, Peers: api.Joining, Voters: api.Joining, FirstMajority: api.Joining, Vote: api.Joining,
	PeerData: api.Syncing, RefillClock: api.Syncing, JWTKeys: api.Syncing, StrictState: api.Syncing,
}

// State returns the state under which the API reports a reason.
func (r Reason) State() api.State { return states[r] }
