package storage

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/replica"
)

// StoredOnly is a collection of buckets that is saved to stores but offers nothing to gossip,
// because gossip sends these buckets as part of another replica.Kind.
type StoredOnly struct{ *limiter.Buckets }

func (StoredOnly) Drain(ids []uint32, _ bool) []uint32                   { return ids }
func (StoredOnly) Scan(_ uint32, ids []uint32, _ int) ([]uint32, uint32) { return ids, 0 }
func (StoredOnly) Sums(crdt.Readings, func(uint32, uint64, uint64))      {}

// BucketsOf returns the collection of a replica.Kind if it holds buckets, and otherwise nil.
func BucketsOf(kind replica.Kind) *limiter.Buckets {
	switch c := kind.Collection.(type) {
	case *limiter.Buckets:
		return c
	case StoredOnly:
		return c.Buckets
	}
	return nil
}

// IsRecorded reports whether a kind holds records of package reserve: reservations or idempotency keys.
func IsRecorded(kind uint8) bool { return kind == account.ReservationsKind || kind == account.KeysKind }
