package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/limit"
)

// ResetKey clears a key's usage of a limit, its lockout and the steps of earlier ones. Top-ups stay. Of a limit that callers size, it clears the buckets of all rates.
func (n *Limiter) ResetKey(l *Limit, key string) {
	n.reset(l, key)
	if l.Sized() {
		for _, rate := range n.ratesOf(l, key) {
			other := l.Clamped(limit.Size{Capacity: l.Capacity, Rate: rate})
			n.reset(other, other.SizedKey(l.Shown(key)))
		}
	}
	ResetLockout(n, l, key)
}

// ResetLockout is ResetKey without the usage. It is for use within this module.
func ResetLockout(n *Limiter, l *Limit, key string) { n.endLockout(l, key, true) }

// EndLockouts ends the lockouts of asks, and keeps their usage and their steps. The error is that of GiveBack.
//
// For a strict limit it fetches the coordinator's buckets, and shares them again afterwards. Unlike an operation of its own, that also works with
// a coordinator of an older release.
func (n *Limiter) EndLockouts(asks []Ask) error {
	if !n.Share(asks, nil) {
		return errUndecided
	}
	for i := range asks {
		n.endLockout(asks[i].Limit, asks[i].Key, false)
	}
	if !n.Share(asks, nil) {
		return errUndecided
	}
	return nil
}

// endLockout ends a key's lockout, if it has one. With forget, its next one is the first, and can start at once.
func (n *Limiter) endLockout(l *Limit, key string, forget bool) {
	if l.Locks == nil {
		return
	}
	b := n.store.Open(l.Locks, l.Shown(key), store.Find)
	defer b.Close()
	if b.Bucket == nil {
		return
	}
	b.Unlock(&l.Locks.Definition, l.Locks.Reading())
	if forget {
		b.EndWait()
		b.ClearSteps(&l.Locks.Definition, l.Locks.Reading())
	}
}

// ratesOf returns the rates at which a key may have buckets of a limit that callers size. If they use very many sizes, that takes a walk.
func (n *Limiter) ratesOf(l *Limit, key string) (rates []crdt.Rate) {
	if l.KnowsAllRates() {
		return l.Rates()
	}
	n.store.Keys(l, 0, func(other string) bool {
		if l.Shown(other) == l.Shown(key) {
			rates = append(rates, l.For(other).Rate)
		}
		return true
	})
	return rates
}

// reservedAtMost is longer than any reservation stays open.
const reservedAtMost = time.Hour + time.Minute

// reset clears a bucket, and records when. It does that even if nothing is used, as an open reservation could still refund later usage.
func (n *Limiter) reset(l *Limit, key string) {
	now, mode := n.ChangeTime().UnixMilli(), store.Find
	if n.freedBy != nil && !l.InFlight {
		if _, reserved := n.freedBy(l, key, 1); reserved { // its bucket may have been evicted
			mode = store.Admit
		}
	}
	b := n.store.Open(l, key, mode)
	defer b.Close()
	l = b.Limit
	if b.Bucket == nil {
		return
	}
	b.ResetBackup()
	b.Advance(&l.Definition, l.Reading())
	b.Reset(&l.Definition, l.Reading())
	b.Discard() // a peer may have evicted an idle bucket, and the surplus would pay for its takes from a new one
	b.NoteReset(now)
	if mode == store.Admit && l.Window == crdt.NoWindow {
		b.NoteRetry(&l.Definition, l.Reading(), reservedAtMost) // or older peers would let the bucket expire with its record of the reset
	}
}

// EstimateTime returns a time in Unix milliseconds for an estimate that is about to be taken: at least the given one, and after the bucket's last reset.
func (n *Limiter) EstimateTime(l *Limit, key string, least int64) int64 {
	at, now := max(least, n.ResetAt(l, key)+1), n.Now().UnixMilli()
	for at > now && at < now+1000 { // a later one comes from a wrong clock
		if last := n.lastEstimate.Load(); at <= last || n.lastEstimate.CompareAndSwap(last, at) {
			break
		}
	}
	return at
}

// ChangeTime returns the time of a reset or a config change that is made now. Now only moves once per tick, so this may be a little later: it is
// not before the EstimateTime of an earlier estimate.
func (n *Limiter) ChangeTime() time.Time {
	now := n.Now()
	if last := time.UnixMilli(n.lastEstimate.Load()); last.After(now) && last.Sub(now) < time.Second {
		return last
	}
	return now
}

// ResetAt returns when a bucket was last reset in the limit's window, in Unix milliseconds, or 0.
func (n *Limiter) ResetAt(l *Limit, key string) int64 {
	b := n.store.Open(l, key, store.Find)
	defer b.Close()
	if b.Bucket == nil {
		return 0
	}
	return b.ResetAt()
}
