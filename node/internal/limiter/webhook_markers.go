package limiter

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/store"
)

// Package webhook derives its events from the buckets of quotas. It records the events that it has
// delivered in special slots of those buckets, called markers. See crdt.Marker.

// EachQuotaBucket calls visit for the buckets of all quotas, in all windows that are kept, except
// overflow buckets. l is the variant of the limit for the key's customer. visit runs under a
// shard's lock, so it must be quick, must not call the limiter, and must neither modify nor retain
// the bucket.
func (n *Limiter) EachQuotaBucket(visit func(l *Limit, key string, b *crdt.Bucket)) {
	n.store.Each(true, func(b *store.Handle) {
		if b.IsQuota() && !limit.IsOverflow(b.Key()) {
			visit(b.Limit, b.Key(), b.Bucket)
		}
	})
}

// CopyBucket returns the variant of l for a key's customer, and a copy of the key's bucket in the
// window of l. The limit is nil if the bucket does not exist or was erased.
func (n *Limiter) CopyBucket(l *Limit, key string) (*Limit, crdt.Bucket) {
	b := n.store.Open(l, key, store.Find)
	defer b.Close()
	if b.Bucket == nil || b.IsErased() {
		return nil, crdt.Bucket{}
	}
	return b.Limit, b.Clone()
}

// Mark records a delivered webhook event by raising marker m in a key's bucket to value. It does
// nothing if the bucket is gone, or if a reset has cleared the markers since the caller read them,
// in which case the bucket's EpochAt differs from resetAt.
func (n *Limiter) Mark(l *Limit, key string, resetAt int64, m crdt.Marker, value int64) {
	b := n.store.Open(l, key, store.Find)
	defer b.Close()
	if b.Bucket != nil && b.EpochAt() == resetAt {
		b.SetMark(m, value)
	}
}

// StartEpoch clears the record of delivered webhook events in a key's quota bucket, so that every
// threshold can cause an event again.
func StartEpoch(n *Limiter, l *Limit, key string) {
	b := n.store.Open(l, key, store.Find)
	defer b.Close()
	if b.Bucket != nil {
		b.StartEpoch(n.ChangeTime().UnixMilli())
	}
}
