package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/dropped"
	"github.com/openclaw/edge/node/limit"
)

// lockedFor returns how long a key is still locked out of a limit. A lockout ends two ticks early, so that a client that has waited as long as
// Retry-After says is not denied by a clock that has yet to tick.
func (n *Limiter) lockedFor(l *Limit, key string) (left time.Duration) {
	if l.Locks == nil || l.Shadow || l.Unlimited {
		return 0
	}
	b := n.table.find(l.Locks, l.Shown(key))
	defer b.unlock()
	if b.entry != nil {
		left = b.LockedFor(&l.Locks.Definition, l.Locks.Reading())
	}
	if left <= limit.TwoTicks {
		return 0
	}
	return left
}

// startsLockout tells whether an ask was denied because its own bucket is exhausted. In a partition, the rest of a quota may only be withheld.
func (a *Ask) startsLockout() bool {
	l := a.Limit
	return l.Locks != nil && !a.Allowed && !a.Blocked && !a.Shared && a.at.entry != nil && a.want() > a.Level+l.Withheld
}

// applyLockout starts a lockout if there is none, and makes the ask wait for its end.
func (n *Limiter) applyLockout(a *Ask) {
	l := a.Limit
	if a.LockedFor == 0 {
		r := l.Locks.Reading()
		b := n.table.getOrCreate(l.Locks, r, l.Shown(a.Key))
		defer b.unlock()
		if b.entry == nil {
			n.cfg.Dropped.Record(dropped.BucketNoMemory, "limit", l.Name)
			return
		}
		if b.LockedFor(&l.Locks.Definition, r) <= limit.TwoTicks { // otherwise a concurrent request has started it
			b.Lock(&l.Locks.Definition, r, l.Lockout)
			b.touch(dirtyBucket)
		}
		a.LockedFor = l.Lockout
	}
	if a.Level >= a.want() {
		a.RetryAfter, a.ResetAfter = 0, 0
	}
	a.Level, a.RetryAfter, a.ResetAfter = 0, max(a.RetryAfter, a.LockedFor), max(a.ResetAfter, a.LockedFor)
}

// ResetKey clears a key's usage of a limit, and its lockout. Top-ups stay. Of a limit that callers size, it clears the buckets of all rates.
func (n *Limiter) ResetKey(l *Limit, key string) {
	n.reset(l, key)
	if l.Sized() {
		for _, rate := range n.ratesOf(l, key) {
			other := l.Clamped(limit.Size{Capacity: l.Capacity, Rate: rate})
			n.reset(other, other.SizedKey(l.Shown(key)))
		}
	}
	if l.Locks != nil {
		n.reset(l.Locks, l.Shown(key))
	}
}

// ratesOf returns the rates at which a key may have buckets of a limit that callers size. If they use very many sizes, that takes a walk.
func (n *Limiter) ratesOf(l *Limit, key string) (rates []crdt.Rate) {
	if l.KnowsAllRates() {
		return l.Rates()
	}
	n.table.walk(false, func(b row) {
		if b.limit == l.ID && l.Shown(b.key) == l.Shown(key) {
			rates = append(rates, l.For(b.key).Rate)
		}
	})
	return rates
}

func (n *Limiter) reset(l *Limit, key string) {
	b := n.table.find(l, key)
	defer b.unlock()
	if b.entry == nil {
		return
	}
	delete(b.shard.backup, b.place)
	if l, _ = b.of(l); b.Reset(&l.Definition, l.Reading()) {
		b.touch(dirtyBucket)
	}
}
