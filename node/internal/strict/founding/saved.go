package founding

import "slices"

// Saved is the state that a node syncs to its disk before it reports it to peers. Its slices are
// never changed in place.
type Saved struct {
	// Self is this node as a voter, with a random Raft ID. The node takes a new ID if it loses any
	// proposal, vote or entry that it has acknowledged under the old one.
	Self Voter
	// Log is the log whose initial state this node has, with the voters at the time when it joined.
	Log Log
	// Seals holds the proposals that this node has accepted since it joined Log, ordered by ballot.
	// Each of them may have become a log.
	Seals []Log
	// Met has the logs of other clusters that have yet to be merged with Log.
	Met []Log

	Retired bool // the replica belongs to an earlier ID, so it is only a source of data
	Left    bool // this node has left the cluster, and has not joined a log since
}

// Runs reports whether the node may run its replica.
func (s *Saved) Runs() bool { return s.Log.Exists() && !s.Retired && len(s.Seals) == 0 }

// Seal returns the last proposal that the node has accepted, if any.
func (s *Saved) Seal() Log {
	if len(s.Seals) == 0 {
		return Log{}
	}
	return s.Seals[len(s.Seals)-1]
}

// ballot returns the highest ballot that the node has accepted.
func (s *Saved) ballot() Ballot {
	if len(s.Seals) > 0 {
		return s.Seal().Ballot
	}
	return s.Log.Ballot
}

// Accept records that the node has accepted a proposal for a new log, which is called sealing. That
// is final: the node never votes in a log with a lower ballot again.
func (s *Saved) Accept(proposal Log) {
	repeated := func(earlier Log) bool {
		return proposal.Covers(earlier) && slices.Equal(earlier.Voters, proposal.Voters)
	}
	s.Seals = append(without(s.Seals, repeated), proposal)
}

// CanJoin reports whether l is, or succeeds, the node's current log and every proposal that the
// node has accepted.
func (s *Saved) CanJoin(l Log) bool {
	return l.Exists() && l.Covers(s.Log) && l.coversAll(s.Seals)
}

// Join records that the node has synced the initial state of a log. It returns the log's initial
// voters if the node is one of them. Otherwise the node takes newID, and is a learner.
func (s *Saved) Join(l Log, newID uint64) (voters []Voter) {
	if s.isInitialVoter(l) {
		voters = s.Seal().Voters
	} else {
		s.Self.ID = newID
	}
	*s = Saved{Self: s.Self, Log: l, Met: without(s.Met, l.isRelated)}
	return voters
}

// isInitialVoter reports whether the node is an initial voter of a log that it has yet to join.
func (s *Saved) isInitialVoter(l Log) bool {
	seal := s.Seal()
	return seal.Ballot == l.Ballot && slices.Contains(seal.Voters, s.Self)
}

// Retire gives up the node's ID, so that it counts toward no majority until it has joined a log again.
func (s *Saved) Retire(newID uint64) {
	s.Self.ID = newID
	s.Retired = s.Log.Exists()
}

// Meet records the logs of other clusters that a peer knows, and reports whether any was new.
func (s *Saved) Meet(peer *Status) (changed bool) {
	if !s.Log.Exists() {
		return false
	}
	for _, l := range append([]Log{peer.Current()}, peer.Met...) {
		if l.Used && !l.isRelated(s.Log) && !slices.ContainsFunc(s.Met, l.isRelated) {
			s.Met = append(slices.Clip(s.Met), l)
			changed = true
		}
	}
	return changed
}
