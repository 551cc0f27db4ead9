package limiter

import (
	"math"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/limit"
)

// BucketKeys returns up to most keys that have a bucket of the limit in its window, without overflow buckets. from is 0, or the next of an earlier call.
// next is 0 after the last key. A bucket that exists throughout is listed exactly once, as it keeps its place in the table.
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

// IdleGrantees returns the keys that have grants in the limit's window, and no bucket there.
func (n *Limiter) IdleGrantees(l *Limit) []string {
	if n.registry.Customers == nil {
		return nil
	}
	return slices.DeleteFunc(n.registry.Customers.GrantedKeys(l.Name, l.First), func(key string) bool { return n.has(l, key) })
}

// IdleLockouts returns the keys that have been locked out of a limit, and have no bucket there. As a method, it would be part of the public API.
func IdleLockouts(n *Limiter, l *Limit) []string {
	if l.Locks == nil || !l.IsPresent() {
		return nil
	}
	keys, _ := n.BucketKeys(l.Locks, 0, math.MaxInt)
	return slices.DeleteFunc(keys, func(key string) bool { return n.has(l, key) })
}

// anyWindow reports whether the current or the previous window of a limit matches that counts by this key alone.
func (n *Limiter) anyWindow(key string, match func(*Limit) bool) bool {
	return slices.ContainsFunc(n.store.InForce().All, func(l *Limit) bool {
		return len(l.Keys) == 1 && strings.EqualFold(l.Keys[0], key) && (match(l) || l.Previous() != nil && match(l.Previous()))
	})
}

// HasBucket tells whether a limit that counts by this key alone has a bucket for a value as responses show it, in the current or the previous window.
func (n *Limiter) HasBucket(key, value string) bool {
	return n.anyWindow(key, func(l *Limit) bool { return n.has(l, value) })
}

// KnowsCustomer is like HasBucket, but also true for a customer that has or had an account, or has a top-up in such a limit.
func (n *Limiter) KnowsCustomer(key, value string) bool {
	customers := n.registry.Customers
	if found := n.HasBucket(key, value); found || customers == nil {
		return found
	}
	a := customers.Account(key, value) // it is also found by the hash of its value
	return a.Changed() > 0 && strings.HasSuffix(a.Name, "="+value) || n.anyWindow(key, func(l *Limit) bool { return customers.Granted(l.Name, value, l.First) > 0 })
}
