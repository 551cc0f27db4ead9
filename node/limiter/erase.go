package limiter

import (
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
)

// usedBefore tells whether a bucket was last used no later than a time of day, given the present reading of the refill clock.
func (n *Limiter) usedBefore(at time.Time, b *crdt.Bucket, r crdt.Instant) bool {
	return !at.IsZero() && !n.Now().Add(-time.Duration(r-b.Touched)).After(at)
}

// erase removes a bucket from memory, and from the next snapshot.
func (n *Limiter) erase(b row, l *Limit) {
	n.changed.note(b.segmentBit())
	n.table.evict(b, l)
}

// PurgeErased removes the buckets that erased customers have not used since their erasure, in all windows and of removed limits too.
func (n *Limiter) PurgeErased() {
	customers, force, keyNames := n.registry.Customers, n.force.Load(), n.KeyNames()
	if customers == nil || !customers.HasErased() {
		return
	}
	n.table.walk(false, func(b row) {
		l := knownLimitOf(force, b.entry)
		if l == nil {
			return
		}
		at := l.ErasedAt(b.key)
		if l.Removed && l.Key == "" { // only a store has told of it, so its parts may have any name
			key, _, _ := strings.Cut(b.key, "\x00")
			for part := range strings.SplitSeq(key, "|") {
				for _, name := range keyNames {
					if erased := customers.ErasedAt(name, part); erased > 0 && erased.Time().After(at) {
						at = erased.Time()
					}
				}
			}
		}
		if n.usedBefore(at, &b.Bucket, l.Reading()) {
			n.erase(b, l)
		}
	})
}
