package protocol

// Version is the gossip protocol version that this node supports and announces to its peers. Nodes
// of the first release announce none, which counts as version 0. During an upgrade, nodes of
// several versions work together:
//
//   - A new kind of item is sent only to nodes whose version supports it; see State. Older nodes
//     would reject all data that follows it.
//   - The same applies to new sections, and to additions at the end of a header. From version 1 on,
//     nodes skip those that they do not know.
//
// Increase Version with every change that an older node would reject.
const Version = 14

// The first Version with each feature of this package. gossip.CallsSince precedes them, and
// node/internal/peerapi has those of other features.
const (
	sparseSince    = 4  // expects a heartbeat only every sparseRounds
	nonVotersSince = 4  // supports non-voters
	digestsSince   = 14 // compares the items of an audit one by one
)
