package limiter

import (
	"math"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/store"
)

// BucketKeys returns the keys that have a bucket in the limit's window, without overflow buckets.
// The parameter most limits their number. The parameter from is a cursor: 0 to start, or the result
// next of an earlier call. That result is 0 after the last key. A bucket that exists during the
// whole listing is returned exactly once, because it keeps its position in the table.
func (n *Limiter) BucketKeys(l *Limit, from uint32, most int) (keys []string, next uint32) {
	next = n.store.Keys(l, from, func(key string) bool {
		if !limit.IsOverflow(key) {
			keys = append(keys, key)
		}
		return len(keys) <= most
	})
	return keys[:min(most, len(keys))], next
}

// has reports whether a key has a bucket in the window of l.
func (n *Limiter) has(l *Limit, key string) bool {
	b := n.store.Open(l, key, store.Find)
	defer b.Close()
	return b.Bucket != nil
}

// IdleGrantees returns the keys that have top-ups but no bucket in the limit's window.
func (n *Limiter) IdleGrantees(l *Limit) []string {
	if n.registry.Customers == nil {
		return nil
	}
	return slices.DeleteFunc(n.registry.Customers.GrantedKeys(l.Name, l.First), func(key string) bool { return n.has(l, key) })
}

// IdleLockouts returns the keys that have a lockout record for l, but no bucket in l itself.
func (n *Limiter) IdleLockouts(l *Limit) []string {
	if l.Locks == nil || !l.IsPresent() {
		return nil
	}
	keys, _ := n.BucketKeys(l.Locks, 0, math.MaxInt)
	return slices.DeleteFunc(keys, func(key string) bool { return n.has(l, key) })
}

// anyWindow reports whether match returns true for the current or previous window of any limit that
// is keyed by the given key name alone, such as org.
func (n *Limiter) anyWindow(key string, match func(*Limit) bool) bool {
	return slices.ContainsFunc(n.store.InForce().All, func(l *Limit) bool {
		if len(l.Keys) != 1 || !strings.EqualFold(l.Keys[0], key) {
			return false
		}
		return match(l) || l.Previous() != nil && match(l.Previous())
	})
}

// HasBucket reports whether a customer has a bucket in the current or previous window of any limit
// that is keyed by the given key name alone, such as org. The value must be normalized, as it is in
// responses.
func (n *Limiter) HasBucket(key, value string) bool {
	return n.anyWindow(key, func(l *Limit) bool { return n.has(l, value) })
}

// EachHiddenCustomer calls visit with the values of a key name that HasBucket cannot look up: those
// in the buckets of limits with several parts or caller-supplied sizes, and in lockouts. It reads
// all these buckets.
func (n *Limiter) EachHiddenCustomer(name string, visit func(value string)) {
	for _, l := range n.store.InForce().All {
		at := slices.IndexFunc(l.Keys, func(other string) bool { return strings.EqualFold(other, name) })
		if at < 0 {
			continue
		}
		hiding := []*Limit{l.Locks}
		if len(l.Keys) > 1 || l.Sized() {
			hiding = append(hiding, l, l.Previous())
		}
		for _, held := range slices.DeleteFunc(hiding, func(held *Limit) bool { return held == nil }) {
			var room [key.MaxParts]string
			n.store.Keys(held, 0, func(bucket string) bool {
				if parts := key.Split(len(l.Keys), held.Shown(bucket), room[:0]); at < len(parts) {
					visit(parts[at])
				}
				return true
			})
		}
	}
}

// KnowsCustomer is like HasBucket, but is also true for a customer that has or had an account, or
// that has a top-up in one of the limits that HasBucket checks.
func (n *Limiter) KnowsCustomer(key, value string) bool {
	customers := n.registry.Customers
	if found := n.HasBucket(key, value); found || customers == nil {
		return found
	}
	a := customers.Account(key, value) // Account also matches by the value's hash, hence the check of the name
	hasAccount := a.Changed() > 0 && strings.HasSuffix(a.Name, "="+value)
	return hasAccount || n.anyWindow(key, func(l *Limit) bool { return customers.Granted(l.Name, value, l.First) > 0 })
}

// LacksKeys reports whether BucketKeys misses usage of a quota's window, because it was evicted or
// is in overflow buckets.
func LacksKeys(n *Limiter, l *Limit) bool { return n.store.LacksKeys(l) }
