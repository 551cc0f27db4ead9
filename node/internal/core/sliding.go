package core

import (
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/storage"
)

// slidingKindOf returns the replica.Kind under which stores and backups hold the buckets of sliding
// windows.
func slidingKindOf(l *limiter.Limiter) replica.Kind {
	return replica.Kind{
		ID: slidingKind, Bits: 1, Collection: storage.StoredOnly{Buckets: l.SlidingBuckets()},
		Segments: limiter.Segments, Names: "s%02d", Prefix: "rating_bucket",
	}
}
