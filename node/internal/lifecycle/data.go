package lifecycle

import "github.com/openclaw/edge/gossip/protocol"

// Data says whether a node has the data that its verdicts need. Unlike a phase, it can go back: a node that has found no source loads again when one
// appears.
//
//	             gives verdicts   can be ready
//	Loading      no               no
//	Stalled      yes              no, or a rollout would stop the member that has the data
//	NoSource     yes              yes
//	HasData      yes              yes
type Data uint8

// The values of Data.
const (
	Loading  Data = iota // it is reading its disk; or it has no data of its own, and a store or a peer is delivering it
	Stalled              // its disk or a reachable member has data that it lacks, but nothing arrives
	NoSource             // it has no data of its own, and cannot reach the stores or members that may have some
	HasData              // its disk had a complete copy, or a source has finished
)

// A Gap is a source of data that a node has gone on without. It needs no record of its own, because it follows from facts that last:
//
//   - The snapshots of a node without HasData are no copy, so after a restart it needs the same sources again.
//   - What such a node offers to its peers is no copy either, so they need those sources too.
//
// It ends once any reachable member has read the source, or the source is no longer in the config or among the members.
type Gap uint8

// The values of Gap.
const (
	NoGap Gap = iota
	UnreadStore
	UnreadMembers // and no shared store has stood in for them
	UnmetVoters   // empty nodes cannot tell a new cluster from one whose only copy is on a voter that they have never met
)

// Gap returns the source that the node lacked at the last Machine.Load.
func (s Status) Gap() Gap { return s.gap }

// Stored is how far a node is with its disk and its shared stores.
type Stored struct {
	ReadsDisk   bool // the snapshots, the journal or the Raft log
	IsDiskStuck bool
	HasCopy     bool // the disk has been read, and has the result of a completed load
	ReadsShared bool
	LacksStore  bool // the primary store, or another one that is known to have values, has not been read
	IsShared    bool // the primary store is a shared one
	HasValues   bool // it is, and has delivered data
}

// Others is what a node can expect from other nodes.
type Others struct {
	Source      protocol.Source
	IsSearching bool // a cluster may exist which has not found this node yet, as when the node that all others join has lost its disk
	HasMetAll   bool // the node reaches a majority and all members. A join address that stays silent is then taken for a spare one
	LacksVoters bool // fewer voters than gossip.voters have ever been members
}

// awaitsVoters reports whether a voter that has not joined yet may have data that no store has.
func awaitsVoters(s Stored, p Others) bool { return p.LacksVoters && !s.IsShared }

// Data returns the result of the last Machine.Load.
func (s Status) Data() Data { return s.data }

// IsComplete reports whether the node will never wait for a peer or a shared store again.
func (s Status) IsComplete() bool { return s.isComplete }

// Load updates Status.Data and Status.Gap from the state of the node's sources.
func (m *Machine) Load(s Stored, p Others) {
	peers := p.Source
	hasReadAll := !s.ReadsDisk && !s.ReadsShared && !s.LacksStore && peers == protocol.NotNeeded
	hasReadAll = hasReadAll && !awaitsVoters(s, p)
	if s.HasCopy || peers == protocol.Delivered || hasReadAll && !p.IsSearching {
		m.status.isComplete = true
	}
	switch {
	case s.IsDiskStuck:
		m.status.data = Stalled
	case s.ReadsDisk:
		m.status.data = Loading
	case m.status.isComplete, hasReadAll:
		m.status.data = HasData
	case s.ReadsShared, peers == protocol.Searching, peers == protocol.Delivering:
		m.status.data = Loading
	case peers == protocol.Stalled:
		m.status.data = Stalled
	default:
		m.status.data = NoSource
	}
	m.status.gap = NoGap
	if m.status.data != HasData {
		m.status.gap = gapOf(s, p)
	}
}

func gapOf(s Stored, p Others) Gap {
	switch {
	case s.LacksStore:
		return UnreadStore
	case p.Source == protocol.Stalled, p.Source == protocol.Unreachable && !s.HasValues && !p.HasMetAll:
		return UnreadMembers
	case awaitsVoters(s, p):
		return UnmetVoters
	}
	return NoGap
}

// Offers returns what the node has for peers that ask it for data.
func (s Status) Offers(stored Stored, others Others) protocol.Data {
	switch {
	case stored.ReadsDisk:
		return protocol.ReadingData
	case stored.HasCopy, s.isComplete:
		return protocol.OwnData
	case stored.ReadsShared:
		return protocol.ReadingData
	case stored.LacksStore, awaitsVoters(stored, others):
		return protocol.UnreadData
	case stored.HasValues:
		return protocol.StoredData
	}
	return protocol.NoData
}
