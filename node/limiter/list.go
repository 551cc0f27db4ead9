package limiter

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/limit"
)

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

// IdleGrantees returns the keys that have grants in the limit's window, and no bucket there.
func (n *Limiter) IdleGrantees(l *Limit) []string {
	if n.registry.Customers == nil {
		return nil
	}
	return slices.DeleteFunc(n.registry.Customers.GrantedKeys(l.Name, l.First), func(key string) bool {
		b := n.table.find(l, key)
		defer b.unlock()
		return b.entry != nil && !l.Stale(&b.Bucket)
	})
}

// HasBucket tells whether a limit that counts by this key alone has a bucket for a value, in the current or the previous window. The value is
// one as responses show it.
func (n *Limiter) HasBucket(key, value string) bool {
	for _, l := range n.force.Load().All {
		if len(l.Keys) != 1 || !strings.EqualFold(l.Keys[0], key) {
			continue
		}
		for _, window := range []*Limit{l, l.Previous()} {
			if window == nil {
				continue
			}
			b := n.table.find(window, value)
			found := b.entry != nil
			if b.unlock(); found {
				return true
			}
		}
	}
	return false
}

// KnowsCustomer is like HasBucket, but also true for a customer that has or had an account, or has a top-up in such a limit.
func (n *Limiter) KnowsCustomer(key, value string) bool {
	customers := n.registry.Customers
	if found := n.HasBucket(key, value); found || customers == nil {
		return found
	}
	if a := customers.Account(key, value); a.Changed() > 0 && strings.HasSuffix(a.Name, "="+value) { // an account is also found by the hash of its value
		return true
	}
	granted := func(l *Limit) bool { return l != nil && customers.Granted(l.Name, value, l.First) > 0 }
	return slices.ContainsFunc(n.force.Load().All, func(l *Limit) bool {
		return len(l.Keys) == 1 && strings.EqualFold(l.Keys[0], key) && (granted(l) || granted(l.Previous()))
	})
}
