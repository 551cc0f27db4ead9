package limiter

import "github.com/openclaw/edge/node/limit"

// BucketKeys returns up to most keys that have a bucket of the limit in its window, without overflow buckets. from is 0, or the next of an earlier call.
// next is 0 after the last key. A bucket that exists throughout is listed exactly once, as it keeps its place in the table.
func (n *Limiter) BucketKeys(l *Limit, from uint32, most int) (keys []string, next uint32) {
	place := from & placeMask
	for i := from >> localBits; i < shards; i, place = i+1, 0 {
		for more := true; more; place += stride {
			more = n.table.shards[i].walk(place, func(b row) {
				switch {
				case next != 0 || b.limit != l.ID || limit.IsOverflow(b.key) || l.Stale(&b.Bucket):
				case len(keys) == most:
					next = b.id()
				default:
					keys = append(keys, b.key)
				}
			})
			if next != 0 {
				return keys, next
			}
		}
	}
	return keys, 0
}
