package limiter

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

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
		n.endLockout(l, key)
		n.endWait(l, key)
	}
}

// EndLockouts ends the lockouts of asks, and keeps their usage. The error is that of GiveBack.
//
// For a strict limit it fetches the coordinator's buckets, and shares them again afterwards. Unlike an operation of its own, that also works with
// a coordinator of an older release.
func (n *Limiter) EndLockouts(asks []Ask) error {
	if !n.Share(asks, nil) {
		return errUndecided
	}
	for i := range asks {
		if l := asks[i].Limit; l.Locks != nil {
			n.endLockout(l, asks[i].Key)
		}
	}
	if !n.Share(asks, nil) {
		return errUndecided
	}
	return nil
}

func (n *Limiter) endLockout(l *Limit, key string) {
	b := n.table.find(l.Locks, l.Shown(key))
	defer b.unlock()
	if b.entry != nil && b.Reset(&l.Locks.Definition, l.Locks.Reading()) {
		b.touch(dirtyBucket)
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
