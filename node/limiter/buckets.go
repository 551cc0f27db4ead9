package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/limit"
)

// Segments is in how many segments stores keep buckets.
const Segments = limit.Segments

// Buckets is all buckets as a collection (node/replica), as gossip and the stores see them.
type Buckets struct {
	collection
	limiter *Limiter
}

type collection = store.Collection

// Buckets makes the collection.
func (n *Limiter) Buckets() *Buckets { return &Buckets{n.store.Collection(n.limits, n.hear), n} }

// SlidingBuckets returns the buckets of sliding windows as a collection that is only stored. Gossip sends them with all other buckets.
// It is for use within this module.
func SlidingBuckets(n *Limiter) *Buckets {
	b := n.Buckets()
	store.SelectCells(&b.collection)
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
	return b.collection.Load(batch, made, clock)
}

// hear handles a set of limits from a peer. While this node starts, it applies the set at once, as the buckets that follow in the batch need it.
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

// PurgeErased removes the buckets that erased customers have not used since their erasure, in all windows and of removed limits too.
func (n *Limiter) PurgeErased() { n.store.PurgeErased() }

// Erasure returns the latest erasure of a key's customers. The limit need not be in force.
func (n *Limiter) Erasure(limit, key string) ledger.Erasure { return n.store.Erasure(limit, key) }

// KeepsWindow reports whether the usage of a quota's window is active or set aside. Its top-ups must not expire before that usage.
func (n *Limiter) KeepsWindow(name string, window uint32) bool {
	return n.store.KeepsWindow(name, window)
}

// ReachedAllFor returns for how long this node has had all stored data and has reached every member, or 0 if it does not now.
func (n *Limiter) ReachedAllFor() time.Duration { return n.store.ReachedAllFor() }

type bucketOf struct {
	limit *Limit
	key   string
}

// pack returns the buckets that exist, in batches of at most size bytes.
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
