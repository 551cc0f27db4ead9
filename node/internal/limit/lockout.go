package limit

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/settings/counter"
)

// A limit with a lockout has a hidden second limit, Limit.Locks, with one bucket for each key that
// is locked out (see crdt.Bucket.Lock). Requests cannot refer to the hidden limit.

// IsLocksName reports whether name is the name of a hidden lockout limit.
func IsLocksName(name string) bool { return strings.Contains(name, counter.LocksMark) }

// HasTooManySteps reports whether a hidden lockout limit must evict keys whose lockout has ended.
// Such keys are kept to remember their lockout count, but may fill only half of the limit's
// buckets, so that there is always room for max_buckets running lockouts.
func (l *Limit) HasTooManySteps() bool { return l.keepsSteps && l.Held.Load() > int64(l.MaxBuckets)/2 }

// AsOf is like l.For, but ignores the plans, overrides and top-ups that were written at or after a
// time. It cannot see the values that those have replaced. l must not be caller-sized.
func AsOf(l *Limit, key string, at crdt.Stamp) *Limit {
	if l.PlanChanges() == 0 || IsOverflow(key) {
		return l.Default()
	}
	customers := l.plans.customers
	base := l.Default()
	var override ledger.Override
	var room [maxParts]string
	for i, value := range slices.Backward(l.appendParts(room[:0], key)) { // with the precedence of standingOf and overrideAt
		if o, _ := customers.Override(l.Keys[i], value, l.Name); o.At < at && !override.IsSet() {
			override = o.AsOf(at)
		}
		if assigned := customers.Account(l.Keys[i], value).Plan; assigned.At < at {
			base = l.InPlan(assigned.Value)
		}
		if base != l.Default() {
			break
		}
	}
	var bought topUps
	for _, g := range customers.GrantsOf(l.Name, key) {
		if l.Window != crdt.NoWindow && g.Window == l.First && g.At < at {
			bought.granted += g.Counts()
		}
	}
	return base.with(override, bought)
}

// addLocks creates l.Locks if the limit has a lockout.
func (g *Registry) addLocks(l *Limit) (err error) {
	if l.Lockout == 0 {
		return nil
	}
	d := crdt.Definition{
		Name:     counter.LocksName(l.Name),
		Capacity: crdt.Milli(l.LockoutAfter(crdt.MaxLockoutSteps).Milliseconds()), Rate: crdt.LockRate,
		Policy: l.Policy, MaxBuckets: l.MaxBuckets, Key: l.Key, Strict: l.Strict,
	}
	keepsSteps := len(l.LockoutMore) > 0
	if keepsSteps {
		d.MaxBuckets *= 2 // see HasTooManySteps
	}
	if l.Locks, err = g.newLimit(d, nil); err != nil {
		return err
	}
	g.setSeries(l.Locks, l)
	l.Locks.Early = 0
	l.Locks.beside = true
	l.Locks.keepsSteps = keepsSteps
	if g.Customers != nil { // needed to look up erasures of customers
		l.Locks.plans = &byPlan{customers: g.Customers, limits: []*Limit{l.Locks}, clients: l.plans.clients}
	}
	return nil
}
