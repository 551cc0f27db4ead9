package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/store"
)

// Segments is the number of segments into which persistent stores divide the buckets.
const Segments = limit.Segments

// Buckets exposes all buckets of a Limiter as a replicated collection (see node/internal/replica), for
// gossip and the persistent stores.
type Buckets struct {
	store.Collection
	limiter *Limiter
}

// Buckets returns the limiter's buckets as a replicated collection.
func (n *Limiter) Buckets() *Buckets {
	return &Buckets{Collection: n.store.Collection(n.limits, n.hear), limiter: n}
}

// SlidingBuckets returns the buckets of sliding windows as a separate collection for the persistent
// stores. Gossip does not use it, and sends these buckets together with all others.
func (n *Limiter) SlidingBuckets() *Buckets {
	b := n.Buckets()
	b.Collection.SelectCells()
	return b
}

// Load merges a batch that Save made.
func (b *Buckets) Load(batch []byte, made time.Time, clock crdt.Readings) error {
	n := b.limiter
	if !n.CaughtUp() {
		n.following.Add(1)
		n.limits.Loading(batch)
		n.following.Add(-1)
	}
	return b.Collection.Load(batch, made, clock)
}

// hear handles a set of limits received from a peer. While this node is starting, it applies the
// set immediately, because the buckets that follow in the same batch depend on it.
func (n *Limiter) hear(set *crdt.Set) {
	if n.CaughtUp() {
		n.limits.Offer(set)
	} else {
		n.following.Add(1)
		n.limits.Follow(set)
		n.following.Add(-1)
	}
}

// Readings returns the present readings of the refill clock.
func (n *Limiter) Readings() crdt.Readings { return n.refill.Readings() }

// PurgeErased removes the buckets that erased customers have not used since their erasure, in all
// windows and of removed limits too.
func (n *Limiter) PurgeErased() { n.store.PurgeErased() }

// Erasure returns the latest erasure of the customers in a key. It also works for a limit that is
// not active.
func (n *Limiter) Erasure(limit, key string) ledger.Erasure { return n.store.Erasure(limit, key) }

// KeepsWindow reports whether the node still keeps the usage of a quota's window, either in active
// buckets or in buckets that are kept in case a config edit is reverted. The window's top-ups must
// not expire while that usage is kept.
func (n *Limiter) KeepsWindow(name string, window uint32) bool {
	return n.store.KeepsWindow(name, window)
}

// ReachedAllFor returns for how long this node has continuously had all stored data loaded and
// every member reachable. It returns 0 if that is not the case now.
func (n *Limiter) ReachedAllFor() time.Duration { return n.store.ReachedAllFor() }

type bucketOf struct {
	limit *Limit
	key   string
}

// pack encodes the given buckets in batches of at most size bytes, and skips those that do not exist.
func (n *Limiter) pack(size int, buckets ...bucketOf) (batches [][]byte) {
	var p crdt.Packer
	p.Reset(n.Edition())
	for _, of := range buckets {
		b := n.store.Open(of.limit, of.key, store.Find)
		for b.Bucket != nil && !b.Pack(&p, size) {
			batches = append(batches, p.Take(nil))
		}
		b.Close()
	}
	if last := p.Take(nil); len(last) > 0 {
		batches = append(batches, last)
	}
	return batches
}
