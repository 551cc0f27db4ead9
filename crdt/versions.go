package crdt

// The first gossip version that enforces each limit setting. TaggedSince precedes them, and
// node/internal/peerapi has those of other features.
const (
	hostKeySince   = 4  // the request's host as a key source
	identitySince  = 8  // claims, client addresses in conditions, and IPv4 networks as keys
	slidingSince   = 9  // sliding windows
	countWhenSince = 11 // Definition.CountWhen
)
