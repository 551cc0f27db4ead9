// Package durable makes administrative writes and copies of strict state survive a crash before they are acknowledged.
package durable

import "context"

// Batch is a part of a write, as the Save method of a replicated collection encodes it.
type Batch struct {
	Kind uint8  // the collection's replica.Kind.ID
	Data []byte // at most MaxBatch bytes
}

// MaxBatch is the size of the largest Batch.
const MaxBatch = 256 << 10

// Receipt says where a write is.
type Receipt struct {
	Nodes  int  // that have confirmed it, this one included
	Synced bool // to this node's data directory
}

// Commit makes a write durable that has been applied in memory. Peers and a restart load its batches in order. The error is an *api.Refusal
// with status 503: the node has a data directory, and neither that nor a peer took the write.
type Commit func(ctx context.Context, batches []Batch) (Receipt, error)
