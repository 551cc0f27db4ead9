package lifecycle

import "github.com/openclaw/edge/gossip/protocol"

// Data says whether a node has the data that its verdicts need. Unlike a phase, it can go back: a
// node that has found no source loads again when one appears.
//
//	             gives verdicts   can be ready
//	Loading      no               no
//	Stalled      yes              no, or a rollout would stop the member that has the data
//	NoSource     yes              yes
//	HasData      yes              yes
type Data uint8

// The values of Data.
const (
	Loading  Data = iota // it is reading its disk; or it has no data of its own, and a store or a peer is delivering it; or its cluster is too old
	Stalled              // its disk or a reachable member has data that it lacks, but nothing arrives
	NoSource             // it has no data of its own, and cannot reach the stores or members that may have some
	HasData              // its disk had a complete copy, or a source has finished
)

// Stored is how far a node is with its disk and its shared stores.
type Stored struct {
	ReadsDisk   bool // the snapshots, the journal or the Raft log
	IsDiskStuck bool
	HasCopy     bool // the disk has been read, and has the result of a completed load
	ReadsShared bool
	Unread      string // the names of the stores that may have data, and have not been read
	HasValues   bool   // the primary store is a shared one, and has delivered data
	HasBackup   bool   // this run has restored the backup of a complete node
	IsShared    bool   // the primary store is a shared one

	Former protocol.Stores // the shared stores of this and earlier runs without a copy. The operator has given up those that are not in the config
}

// standsIn reports whether the node has another source for the data of nodes that it has never met.
func (s Stored) standsIn() bool { return s.IsShared && s.Unread == "" || s.HasBackup }

// Others is what a node can expect from other nodes.
type Others struct {
	Source      protocol.Source
	Unread      protocol.Stores // see protocol.Load.Unread
	IsSearching bool            // a cluster may exist which has not found this node yet, as when the node that all others join has lost its disk
	MissesSeeds bool            // it knows no other node, and its join addresses have not answered
	LacksVoters bool            // fewer voters than gossip.voters have ever been members
	HasSynced   bool            // the node is a member, and no sync is due
	AwaitsSync  bool            // a sync is due that brings changes which the node has missed
	HasMajority bool
	AreTooOld   bool // its cluster runs a release that it turns away, and has the data
	ReachesAll  bool // it reaches a majority and all members that have not been replaced
}

// lacksSource reports whether a store, or a node that this one has never met, may have data that no
// reachable member has.
func lacksSource(s Stored, p Others) bool {
	lacksNodes := (p.LacksVoters || p.MissesSeeds) && !s.standsIn()
	return s.Unread != "" || p.Unread != 0 || lacksNodes
}

// Data returns the result of the last Machine.Load.
func (s Status) Data() Data { return s.data }

// IsComplete reports whether the node will never wait for a peer or a shared store again.
func (s Status) IsComplete() bool { return s.isComplete }

// Load updates Status.Data and Status.Gap from the state of the node's sources.
func (m *Machine) Load(s Stored, p Others) {
	peers := p.Source
	hasReadAll := !s.ReadsDisk && !s.ReadsShared && peers == protocol.NotNeeded && !lacksSource(s, p)
	if s.HasCopy || peers == protocol.Delivered || hasReadAll && !p.IsSearching {
		m.status.isComplete = true
	}
	switch {
	case s.IsDiskStuck:
		m.status.data = Stalled
	case s.ReadsDisk, p.AreTooOld:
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
	m.status.updateGap(s, p)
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
	case lacksSource(stored, others):
		return protocol.UnreadData
	case stored.HasValues:
		return protocol.StoredData
	}
	return protocol.NoData
}
