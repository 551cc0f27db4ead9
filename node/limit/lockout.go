package limit

import (
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
)

// A limit with a lockout has a hidden second limit, Limit.Locks, whose buckets are its locked keys: see crdt.Bucket.Lock. Requests cannot name it.

// locksMark is in the name of such a limit, and in no name that a config file allows.
const locksMark = "!"

// IsLocksName tells whether buckets with this name of a limit hold lockouts.
func IsLocksName(name string) bool { return strings.Contains(name, locksMark) }

// HasTooManySteps reports whether the Locks of a limit must forget keys whose lockout has ended. Those are kept for their steps, but only in half
// of its buckets, so that there is always room for max_buckets running lockouts.
func (l *Limit) HasTooManySteps() bool { return l.keepsSteps && l.Held.Load() > int64(l.MaxBuckets)/2 }

// addLocks gives a limit with a lockout its Locks.
func (g *Registry) addLocks(l *Limit) (err error) {
	if l.Lockout == 0 {
		return nil
	}
	d := crdt.Definition{
		Name:     fmt.Sprintf("%.40s%s%016x", l.Name, locksMark, xxhash.Sum64String(l.Name)),
		Capacity: crdt.Milli(l.LockoutAfter(crdt.MaxLockoutSteps).Milliseconds()), Rate: crdt.LockRate, Policy: l.Policy, MaxBuckets: l.MaxBuckets, Key: l.Key, Strict: l.Strict,
	}
	keepsSteps := len(l.LockoutMore) > 0
	if keepsSteps {
		d.MaxBuckets *= 2 // see HasTooManySteps
	}
	if l.Locks, err = g.newLimit(d, nil, 0); err != nil {
		return err
	}
	g.setSeries(l.Locks, l)
	l.Locks.beside, l.Locks.keepsSteps = true, keepsSteps
	if g.Customers != nil { // for erasures
		l.Locks.plans = &byPlan{customers: g.Customers, limits: []*Limit{l.Locks}}
	}
	return nil
}
