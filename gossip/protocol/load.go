package protocol

// Data says where a node's data has come from, apart from its peers.
type Data uint8

// The values of Data. A node goes from ReadingData to one of the others. It may go on from NoData when a store responds after all.
const (
	OwnData     Data = iota // it has read a complete copy from its own disk, or its first load has ended
	ReadingData             // it is reading its disk, or it has no copy there and is reading shared stores
	StoredData              // it had no copy, and has read one from the shared stores
	NoData                  // it had no copy, and the stores are empty or could not be read
)

// Source says what a node can expect from its peers during its first load.
type Source uint8

// The values of Source. Only Delivered is final.
const (
	Searching   Source = iota // the node has just started, and does not know yet whether it can reach a member
	Delivering                // a reachable member has or is reading data that the node lacks, and the transfer advances
	Stalled                   // such a member is reachable, but the transfer does not advance
	Unreachable               // no reachable member has anything that the node lacks, but unreachable members or seeds may have
	NotNeeded                 // no member has anything that the node lacks
	Delivered                 // the node has received everything from a member that had the cluster's data
)

// Load is the progress of a node's first load from its peers.
type Load struct {
	Source Source
	From   string // the member that is asked, while Source is Delivering or Stalled
	Items  uint64 // how many items have arrived
	Total  uint64 // about how many there are; 0: unknown
}
