// Package protocol decides what the nodes of a cluster send each other. It knows which nodes are
// members, which of them hear each other, and which changes a peer lacks. It has no sockets, clock,
// locks or goroutines, and the same calls always have the same result. Package gossip gives it
// frames and the time, and carries out its Output:
//
//	n := protocol.New(config, time.Now(), savedRoster)
//	n.Join(time.Now())
//	for {
//		// n.Receive for each frame that arrived, then
//		n.Tick(time.Now())
//		send(n.Output().Messages)
//	}
//
// Every round, a node sends each peer a frame: the changes that the peer lacks, acknowledgements,
// and which members it hears, that is, whose frames arrive. What the changes mean is up to a State.
// Five rules say which peers get them:
//
//  1. Send. A change goes to every peer, whether it was made here or came from a peer. One
//     exception: what X sent us does not go to P if X and P hear each other, as X sends it to P.
//  2. Repeat. Items in a frame that was lost are sent again, in their newest state.
//  3. Relay. When a node stops hearing another one, what peers sent us in the last lease goes
//     through rule 1 again.
//  4. Sync. After its start, a node asks one peer for everything.
//  5. Audit. Every few minutes, two nodes compare checksums of all items, and repair what differs.
//
// Why no node misses a change: of all nodes that have it and that P hears, take the one that had it
// first. It did not get it from a node that P hears, so by rule 1 it sends it to P.
//
// Items are packed when they are sent, so old states are never sent. An acknowledgement also proves
// that the peer hears us, which the refill clock relies on.
//
// The roster is the list of members, a CRDT. A node keeps sending frames to every member
// indefinitely, even to a silent one. A member is removed only when it leaves or is forgotten.
//
// Alternatives: memberlist's broadcasts carry 7 kB/s for each node at its LAN defaults, and joining
// fails with a state of more than 20 MiB. Version vectors are good where peers are chosen at
// random, and heavy where every node talks to every other one.
//
// The files, from the bottom up. Each uses only those before it:
//
//	version, state                          what this node replicates
//	reader, acks, roster, sections, frame   what travels
//	inflight, window, peer, serve           what a peer lacks, and what is on its way
//	send, relay, heartbeat, flush           frames to peers: rules 1 to 3
//	digests, audit, sync                    rules 4 and 5
//	catchup                                 proving that this node has a peer's changes
//	members, nonvoter                       which nodes are members
//	load, progress                          what a node without data waits for
//	receive, view, node                     frames from peers, and time
package protocol
