package core

import (
	"cmp"
	"context"
	"io"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable/backup"
	"github.com/openclaw/edge/node/internal/frontend/httpapi"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// backupFile is a backup that has been read, and not merged yet.
type backupFile struct {
	header  backup.Header
	batches []backup.Batch
	buckets store.Contents
	damage  error // of the first batch of buckets that cannot be decoded
	growth  int64 // what a restore adds to the heap, in bytes
}

// readBackup implements httpapi.Config.ReadBackup. Once the file is too large to hold, its batches
// are only counted, to tell how much it needs.
func (n *Node) readBackup(in io.Reader) (httpapi.Restore, error) {
	f := &backupFile{buckets: store.Contents{Unused: map[string]bool{}}}
	var size int64
	estimate, needOf := memory.NewEstimate(n.memory.Room), n.restoreNeeds(f)
	h, err := backup.Read(in, func(h backup.Header, b backup.Batch) {
		need := needOf(h, b)
		need.Working += int64(len(b.Data))
		f.growth += need.Data
		size += int64(len(b.Data))
		f.batches = append(f.batches, b)
		if estimate.Add(need) != nil { // the need only grows, so Check fails too
			f.batches = nil
		}
	})
	if err != nil {
		return nil, err
	}
	if err := estimate.Check(memory.Need{Data: f.growth, Working: memory.SnapshotBuffers(size)}); err != nil {
		return nil, err
	}
	f.header = h
	return func(ctx context.Context) (api.Restored, error) { return n.restoreBackup(ctx, f) }, nil
}

// restoreNeeds returns a function that compares each batch of f with the node's data. It also sets
// f.buckets and f.damage, so that buckets are decoded only once before they are merged.
func (n *Node) restoreNeeds(f *backupFile) func(backup.Header, backup.Batch) memory.Need {
	buckets := &n.Limiter.Buckets().Collection
	ratings := n.Ratings.RestoreNeeds()
	return func(h backup.Header, b backup.Batch) memory.Need {
		switch b.Kind {
		case recordsKind:
			return account.RestoreNeed(n.customers, b.Data)
		case bucketsKind, slidingKind:
			need, err := store.Inspect(buckets, b.Data, h.Time, h.ReadingsAt(n.Now()), &f.buckets)
			f.damage = cmp.Or(f.damage, err)
			return need
		case ratingsKind:
			return ratings(b.Data)
		case reservationsKind, account.KeysKind:
			return n.Reservations.RestoreNeed(b.Data)
		}
		return memory.Need{} // inspectBackup rejects it
	}
}
