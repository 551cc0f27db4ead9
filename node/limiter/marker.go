package limiter

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/limit"
)

// Package webhook derives its events from the buckets of quotas, and records in them what it has delivered. See crdt.Marker.

// EachQuotaBucket visits the buckets of all quotas, in all windows that they keep, except overflow buckets. l has the numbers of the key's
// customer. visit runs under a shard's lock: it must be quick, must not call the limiter, and must neither change nor keep the bucket.
func (n *Limiter) EachQuotaBucket(visit func(l *Limit, key string, b *crdt.Bucket)) {
	n.store.Each(true, func(b *store.Handle) {
		if b.IsQuota() && !limit.IsOverflow(b.Key()) {
			visit(b.Limit, b.Key(), b.Bucket)
		}
	})
}

// CopyBucket returns a copy of a key's bucket in the window of l, and the limit with its customer's numbers. The limit is nil if there is no bucket.
func (n *Limiter) CopyBucket(l *Limit, key string) (*Limit, crdt.Bucket) {
	b := n.store.Open(l, key, store.Find)
	defer b.Close()
	if b.Bucket == nil || b.IsErased() {
		return nil, crdt.Bucket{}
	}
	return b.Limit, b.Clone()
}

// Mark raises a marker in a key's bucket, unless the bucket is gone or its EpochAt is no longer resetAt.
func (n *Limiter) Mark(l *Limit, key string, resetAt int64, m crdt.Marker, value int64) {
	b := n.store.Open(l, key, store.Find)
	defer b.Close()
	if b.Bucket != nil && b.EpochAt() == resetAt {
		b.SetMark(m, value)
	}
}

// StartEpoch makes all thresholds of a key's quota apply again. It is for use within this module.
func StartEpoch(n *Limiter, l *Limit, key string) {
	b := n.store.Open(l, key, store.Find)
	defer b.Close()
	if b.Bucket != nil {
		b.StartEpoch(n.ChangeTime().UnixMilli())
	}
}
