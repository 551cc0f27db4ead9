package node

// rejectsMistakes reports whether the node runs at compatibility level 2 or higher.
func (n *Node) rejectsMistakes() bool { return n.level.Load() >= 2 }
