package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

// Package webhook derives its events from the buckets of quotas, and records in them what it has delivered. See crdt.Marker.

// EachQuotaBucket visits the buckets of all quotas, in all windows that they keep, except overflow buckets. l has the numbers of the key's
// customer. visit runs under a shard's lock: it must be quick, must not call the limiter, and must neither change nor keep the bucket.
func (n *Limiter) EachQuotaBucket(visit func(l *Limit, key string, b *crdt.Bucket)) {
	n.table.walk(true, func(b row) {
		if !b.IsQuota() || limit.IsOverflow(b.key) {
			return
		}
		if l := limitOf(n.force.Load(), b.entry); l != nil && l.Window != crdt.NoWindow && !l.Stale(&b.Bucket) {
			visit(l, b.key, &b.Bucket)
		}
	})
}

// CopyBucket returns a copy of a key's bucket in the window of l, and the limit with its customer's numbers. The limit is nil if there is no bucket.
func (n *Limiter) CopyBucket(l *Limit, key string) (*Limit, crdt.Bucket) {
	b := n.table.find(l, key)
	defer b.unlock()
	if b.entry == nil || l.Stale(&b.Bucket) || n.isErased(l.Erasure(key), l, &b.Bucket) {
		return nil, crdt.Bucket{}
	}
	l, _ = b.of(l)
	return l, b.Clone()
}

// Mark raises a marker in a key's bucket, unless the bucket is gone or its ResetAt is no longer resetAt.
func (n *Limiter) Mark(l *Limit, key string, resetAt int64, m crdt.Marker, value int64) {
	b := n.table.find(l, key)
	defer b.unlock()
	if b.entry != nil && !l.Stale(&b.Bucket) && b.ResetAt() == resetAt {
		b.SetMark(m, value)
		b.touch(dirtyBucket)
	}
}

// ReachedAllFor returns for how long this node has had all stored data and has reached every member, or 0 if it does not now.
func (n *Limiter) ReachedAllFor() time.Duration {
	since := n.allReachedSince.Load()
	if since == 0 {
		return 0
	}
	return time.Duration(max(1, n.refill.Local.Load()-since))
}
