package protocol

import "log/slog"

// A non-voter is a member that counts for no majority, so removing it is always safe, and so is its
// return. It is removed as if it had left. If it is still running, it joins again when it learns of
// that.
//
// The writer ID encodes whether a run of a node votes: for a non-voter, its upper half is the
// complement of the hash of the node's name. A separate message could arrive late or never, which
// would make a dead non-voter count as a missing member.

// NonVoterWriter returns the Config.Writer of a run that never votes.
func NonVoterWriter(node string, random uint32) uint64 {
	return uint64(^hashName(node))<<32 | uint64(random)
}

func isNonVoter(node string, writer uint64) bool {
	return writer == NonVoterWriter(node, uint32(writer))
}

// removesUs reports whether e says that others have removed this non-voter while it was running.
func (n *Node) removesUs(e Entry) bool {
	return e.State == Left && e.Writer == n.cfg.Writer && isNonVoter(e.Node, e.Writer) && n.leaveAt.IsZero()
}

// rejoin makes a removed non-voter a member again. Its peers have dropped their queues for it, so
// it requests a full sync.
func (n *Node) rejoin() {
	n.log(slog.LevelInfo, "joining again: the cluster removed this non-voting member while it was unreachable")
	n.sync.needed, n.sync.rejoined = true, true
	n.abandonSync()
	n.Join(n.now)
}
