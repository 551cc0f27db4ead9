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

// Stored is how far a node is with its disk and its shared stores.
type Stored struct {
	ReadsDisk   bool // the snapshots, the journal or the Raft log
	IsDiskStuck bool
	HasCopy     bool // the disk has been read, and has the result of a completed load
	ReadsShared bool
	LacksStore  bool // the primary store, or another one that is known to have values, has not been read
	HasValues   bool // the primary store is a shared one, and has delivered data
}

// Data returns the result of the last Machine.Load.
func (s Status) Data() Data { return s.data }

// IsComplete reports whether the node will never wait for a peer or a shared store again.
func (s Status) IsComplete() bool { return s.isComplete }

// Load updates Status.Data from the state of the node's sources. isSearching says that a cluster may exist which has not found this node yet, as
// when the node that all others join has lost its disk.
func (m *Machine) Load(s Stored, peers protocol.Source, isSearching bool) {
	hasReadAll := !s.ReadsDisk && !s.ReadsShared && !s.LacksStore && peers == protocol.NotNeeded
	if s.HasCopy || peers == protocol.Delivered || hasReadAll && !isSearching {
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
}

// Offers returns what the node has for peers that ask it for data.
func (s Status) Offers(stored Stored) protocol.Data {
	switch {
	case stored.ReadsDisk:
		return protocol.ReadingData
	case stored.HasCopy, s.isComplete:
		return protocol.OwnData
	case stored.ReadsShared:
		return protocol.ReadingData
	case stored.HasValues && !stored.LacksStore:
		return protocol.StoredData
	}
	return protocol.NoData
}
