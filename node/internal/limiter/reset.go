package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/store"
)

// ResetKey clears a key's usage of a limit, its lockout and its count of earlier lockouts. Top-ups
// are kept, and so is the usage of a prepaid balance. For a caller-sized limit, it clears the key's
// buckets of all rates.
func (n *Limiter) ResetKey(l *Limit, key string) {
	n.start.Use()
	n.reset(l, key)
	if l.Sized() {
		for _, rate := range n.ratesOf(l, key) {
			other := l.Clamped(limit.Size{Capacity: l.Capacity, Rate: rate})
			n.reset(other, other.SizedKey(l.Shown(key)))
		}
	}
	n.ResetLockout(l, key)
}

// IsPrepaid is api.Used.IsPrepaid for a bucket. A reset is rejected by it where it arrives, and
// checks it again where it is applied, because the usage may be higher there.
func IsPrepaid(b *Bucket) bool {
	if b.Limit.Window != crdt.Lifetime {
		return false
	}
	u := api.Used{Used: b.Used.Tokens(), Capacity: b.Limit.Base().Tokens(), ToppedUp: b.ToppedUp.Tokens()}
	u.Window = "lifetime"
	u.Unlimited = b.Limit.Unlimited
	return u.IsPrepaid()
}

// ResetLockout clears a key's lockout and its count of earlier lockouts, but keeps its usage.
func (n *Limiter) ResetLockout(l *Limit, key string) {
	n.store.DropLockoutAside(l, l.Shown(key))
	n.endLockout(l, key, true)
}

// EndLockouts ends the lockouts of asks, but keeps their usage and their counts of earlier
// lockouts. Like GiveBack, it returns an error if the coordinator of a strict limit does not
// confirm the change.
//
// For a strict limit, it calls Share first to fetch the leader's buckets, and again to send back
// the result.
func (n *Limiter) EndLockouts(asks []Ask) error {
	n.start.Use()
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

// endLockout ends a key's lockout, if it has one. If forget is true, it also clears the lockout
// count and the recorded retry time, so that the next lockout has the first duration and can start
// immediately.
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

// ratesOf returns the rates at which a key may have buckets in a caller-sized limit. If callers
// have used more sizes than the limit caches, it has to scan all of the limit's keys.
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

// reset clears a bucket's usage, and records the time of the reset. It records the time even if
// nothing is used, because an open reservation could otherwise refund usage from after the reset.
func (n *Limiter) reset(l *Limit, key string) {
	now := n.ChangeTime().UnixMilli()
	mode := store.Find
	if n.store.DropLockoutAside(l, l.Shown(key)) { // peers need the time of the reset to drop their copies
		mode = store.Admit
	}
	if n.freedBy != nil && !l.InFlight {
		if _, reserved := n.freedBy(l, key, 1); reserved { // the bucket may have been evicted, so create it to hold the reset time
			mode = store.Admit
		}
	}
	b := n.store.Open(l, key, mode)
	defer b.Close()
	l = b.Limit
	if b.Bucket == nil || IsPrepaid(&Bucket{Limit: l, Used: b.Used(), ToppedUp: max(l.ToppedUp(), b.ToppedUp())}) {
		return
	}
	b.ResetBackup()
	b.Advance(&l.Definition, l.Reading())
	b.Reset(&l.Definition, l.Reading())
	b.Discard() // drop negative usage: it would pay for the takes of a peer that has evicted this bucket and started a new one
	b.NoteReset(now)
	if mode == store.Admit && l.Window == crdt.NoWindow {
		b.NoteRetry(&l.Definition, l.Reading(), reservedAtMost) // a pending retry time keeps peers from expiring the bucket and its reset time
	}
}

// EstimateTime returns the timestamp, in Unix milliseconds, for a reservation's estimate that is
// about to be taken. The timestamp is no earlier than the parameter least, and later than the
// bucket's last reset. If it is slightly ahead of the clock, it is remembered, so that ChangeTime
// does not return an earlier time.
func (n *Limiter) EstimateTime(l *Limit, key string, least int64) int64 {
	at := max(least, n.ResetAt(l, key)+1)
	now := n.Now().UnixMilli()
	for at > now && at < now+1000 { // a time that is a second or more ahead comes from a wrong clock
		last := n.lastEstimate.Load()
		if at <= last || n.lastEstimate.CompareAndSwap(last, at) {
			break
		}
	}
	return at
}

// ChangeTime returns the timestamp for a reset or a config change that happens now. Limiter.Now
// only advances once per tick, so the result may be slightly later than Now, to ensure that it is
// not before the EstimateTime of any earlier estimate.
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
