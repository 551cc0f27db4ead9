package core

import (
	"context"
	"io"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable/backup"
	"github.com/openclaw/edge/node/internal/frontend/httpapi"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// readBackup implements httpapi.Config.ReadBackup. Once the file is too large to hold, its batches
// are only counted, to tell how much it needs.
func (n *Node) readBackup(in io.Reader) (httpapi.Restore, error) {
	var batches []backup.Batch
	var data, size int64
	estimate, needOf := memory.NewEstimate(n.memory.Room), n.restoreNeeds()
	h, err := backup.Read(in, func(h backup.Header, b backup.Batch) {
		need := needOf(h, b)
		need.Working += int64(len(b.Data))
		data += need.Data
		size += int64(len(b.Data))
		batches = append(batches, b)
		if estimate.Add(need) != nil { // the need only grows, so Check fails too
			batches = nil
		}
	})
	if err != nil {
		return nil, err
	}
	if err := estimate.Check(memory.Need{Data: data, Working: memory.SnapshotBuffers(size)}); err != nil {
		return nil, err
	}
	return func(ctx context.Context) (api.Restored, error) { return n.restoreBackup(ctx, h, batches) }, nil
}

// restoreNeeds returns a function that compares each batch of one backup with the node's data.
func (n *Node) restoreNeeds() func(backup.Header, backup.Batch) memory.Need {
	buckets := &n.Limiter.Buckets().Collection
	ratings := n.Ratings.RestoreNeeds()
	return func(h backup.Header, b backup.Batch) memory.Need {
		switch b.Kind {
		case recordsKind:
			return account.RestoreNeed(n.customers, b.Data)
		case bucketsKind, slidingKind:
			return store.RestoreNeed(buckets, b.Data, h.Time, h.ReadingsAt(n.Now()))
		case ratingsKind:
			return ratings(b.Data)
		case reservationsKind, account.KeysKind:
			return n.Reservations.RestoreNeed(b.Data)
		}
		return memory.Need{} // inspectBackup rejects it
	}
}
