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

// addLocks gives a limit with a lockout its Locks.
func (g *Registry) addLocks(l *Limit) (err error) {
	if l.Lockout == 0 {
		return nil
	}
	d := crdt.Definition{
		Name:     fmt.Sprintf("%.40s%s%016x", l.Name, locksMark, xxhash.Sum64String(l.Name)),
		Capacity: crdt.Milli(l.Lockout.Milliseconds()), Rate: crdt.LockRate, Policy: l.Policy, MaxBuckets: l.MaxBuckets, Key: l.Key, Strict: l.Strict,
	}
	if l.Locks, err = g.newLimit(d, nil, 0); err != nil {
		return err
	}
	l.Locks.beside = true
	if g.Customers != nil { // for erasures
		l.Locks.plans = &byPlan{customers: g.Customers, limits: []*Limit{l.Locks}}
	}
	return nil
}
