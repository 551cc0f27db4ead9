// Package durable makes administrative writes and copies of strict state survive a crash before
// they are acknowledged. Its journal also holds the usage since the last snapshot.
package durable

import "context"

// Batch is a part of a write, as the Save method of a replicated collection encodes it.
type Batch struct {
	Kind uint8  // the collection's replica.Kind.ID
	Data []byte // at most MaxBatch bytes
}

// MaxBatch is the size of the largest Batch.
const MaxBatch = 256 << 10

// Receipt reports where a write was stored.
type Receipt struct {
	Nodes   int  // number of nodes that have confirmed the write, including this one
	Synced  bool // whether the write was synced to this node's data directory
	Lacking bool // some member that may vote has not confirmed the write
}

// Commit makes a write durable after it has been applied in memory. Peers, and this node after a
// restart, load its batches in order. The error is an *api.Refusal with status 503 if no majority
// of the voters has the write, unless ctx is from WithoutMajority. So it is if the node has a data
// directory, and neither that nor a peer stored the write.
type Commit func(ctx context.Context, batches []Batch) (Receipt, error)
