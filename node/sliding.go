package node

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/replica"
)

// slidingKindOf returns the replica.Kind under which stores and backups hold the buckets of sliding windows. It shares the prefix of the other
// buckets, because each prefix costs every starting node a call of KV, and many nodes that start together have few calls each.
func slidingKindOf(l *limiter.Limiter) replica.Kind {
	return replica.Kind{
		ID: slidingKind, Bits: 1, Collection: storedOnly{limiter.SlidingBuckets(l)},
		Segments: limiter.Segments, Names: "s%02d", Prefix: "rating_bucket", Since: peerapi.SlidingSince,
	}
}

// storedOnly is a collection of buckets that is saved to stores but offers nothing to gossip, because gossip sends these buckets as part of another
// replica.Kind.
type storedOnly struct{ *limiter.Buckets }

func (storedOnly) Drain(ids []uint32, _ bool) []uint32                   { return ids }
func (storedOnly) Scan(_ uint32, ids []uint32, _ int) ([]uint32, uint32) { return ids, 0 }
func (storedOnly) Sums(crdt.Readings, func(uint32, uint64, uint64))      {}

// bucketsOf returns the collection of a replica.Kind if it holds buckets, and otherwise nil.
func bucketsOf(kind replica.Kind) *limiter.Buckets {
	switch c := kind.Collection.(type) {
	case *limiter.Buckets:
		return c
	case storedOnly:
		return c.Buckets
	}
	return nil
}
