package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/dropped"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/limit"
)

// lockout returns how long a key is still locked out of a limit, and the position of its last lockout in the limit's list, counted from 1.
// That is 0 if none is remembered, or there is no list.
func (n *Limiter) lockout(l *Limit, key string) (left time.Duration, step int) {
	if l.Locks == nil || l.Shadow || l.Unlimited {
		return 0, 0
	}
	b := n.store.Open(l.Locks, l.Shown(key), store.Find)
	defer b.Close()
	if b.Bucket == nil {
		return 0, 0
	} else if len(l.LockoutMore) > 0 {
		step, _ = b.Steps(l.Locks.Reading())
	}
	return lockoutLeft(&b), min(step, 1+len(l.LockoutMore))
}

// lockoutLeft reads the bucket of a lockout. That ends two ticks early, so that a client that has waited as long as Retry-After says is not denied
// by a clock that has yet to tick.
func lockoutLeft(b *store.Handle) time.Duration {
	if left := b.LockedFor(&b.Limit.Definition, b.Limit.Reading()); left > limit.TwoTicks {
		return left
	}
	return 0
}

// A lockout must not deny a client that returns when Retry-After says. So the bucket of a lockout also records the latest such time, and until then,
// denials start no lockout unless a request has been allowed in between. Locking until the tokens are there was rejected: one request that is too
// large for the rest of a monthly quota would lock out all smaller ones for the month.

// retrySlack covers the rounding of Retry-After to whole seconds.
const retrySlack = time.Second

// locks tells whether the outcome of an ask can start a lockout.
func (a *Ask) locks() bool {
	l := a.Limit
	return l.Locks != nil && !l.Shadow && !l.Unlimited && !a.Report && a.usesBucket() && !a.Shared && a.hasBucket
}

// isExhausted tells whether an ask was denied for lack of tokens. In a partition, the rest of a quota may only be withheld.
func (a *Ask) isExhausted() bool { return !a.Allowed && a.want() > a.Level+a.Limit.Withheld }

// waitForLockout makes an ask wait for the end of its lockout.
func (a *Ask) waitForLockout() {
	if a.Level >= a.want() {
		a.RetryAfter, a.ResetAfter = 0, 0
	}
	a.Level, a.RetryAfter, a.ResetAfter = 0, max(a.RetryAfter, a.LockedFor), max(a.ResetAfter, a.LockedFor)
}

// updateLockouts records the final outcome of a request in the lockouts of its limits. Only a denial as rate_limited starts one.
func (n *Limiter) updateLockouts(asks []Ask, allowed bool) {
	if allowed {
		for i := range asks {
			if a := &asks[i]; a.locks() {
				n.endWait(a.Limit, a.Key)
			}
		}
		return
	}
	if t := Tightest(asks); t == nil || t.Blocked || t.TooLarge || t.Undecided {
		return
	}
	wait := longestWait(asks)
	for i := range asks {
		if a := &asks[i]; a.locks() && a.LockedFor == 0 && a.isExhausted() {
			n.startLockout(a, wait)
		}
	}
	if wait = longestWait(asks); wait == api.Never {
		return
	}
	for i := range asks { // also where another limit has denied, unless the bucket is full: that cannot be exhausted before a request is allowed
		if a := &asks[i]; a.locks() && (!a.Allowed || a.Level+a.Limit.Withheld < a.Limit.Effective()) {
			n.noteRetry(a, wait)
		}
	}
}

// longestWait returns the Retry-After of a denied request, without its random part.
func longestWait(asks []Ask) (wait time.Duration) {
	for i := range asks {
		if a := &asks[i]; !a.Allowed {
			wait = max(wait, a.ResetAfter)
		}
	}
	return wait
}

// startLockout locks the key of an ask, unless a client is waiting for it. wait is how long the request would have to wait without a lockout.
func (n *Limiter) startLockout(a *Ask, wait time.Duration) {
	l := a.Limit
	r := l.Locks.Reading()
	b := n.store.Open(l.Locks, l.Shown(a.Key), store.Create)
	defer b.Close()
	if b.Bucket == nil {
		n.cfg.Dropped.Record(dropped.BucketNoMemory, "limit", l.Name)
		return
	}
	retry, waiting := b.Retry()
	switch left, promised := b.LockedFor(&l.Locks.Definition, r), time.Duration(retry-r); {
	case left > limit.TwoTicks: // a concurrent request has started it
		a.LockedFor = left
	case waiting && promised > -retrySlack:
		return
	default:
		steps, _ := b.Steps(r)
		a.LockedFor = l.LockoutAfter(steps)
		// A quota can allow small requests while a large one waits for the next window. Their lockout must not outlast that wait.
		if l.Quota().Window != crdt.NoWindow && a.LockedFor < l.Period() && promised > limit.TwoTicks && wait < promised+retrySlack && promised < wait+retrySlack {
			a.LockedFor = min(a.LockedFor, wait)
		}
		b.Lock(&l.Locks.Definition, r, a.LockedFor)
		if len(l.LockoutMore) > 0 {
			b.AddStep(r, a.LockedFor)
		}
	}
	a.waitForLockout()
}

// noteRetry records that a client waits for the key of an ask. Repeated denials differ by a tick or two, which is not worth sending to peers.
func (n *Limiter) noteRetry(a *Ask, wait time.Duration) {
	locks := a.Limit.Locks
	r := locks.Reading()
	b := n.store.Open(locks, a.Limit.Shown(a.Key), store.Create)
	defer b.Close()
	if b.Bucket == nil {
		return
	}
	if retry, waiting := b.Retry(); !waiting || wait > time.Duration(retry-r)+limit.TwoTicks {
		b.NoteRetry(&locks.Definition, r, wait)
	}
}

// endWait lets the next denial of a key start a lockout.
func (n *Limiter) endWait(l *Limit, key string) {
	b := n.store.Open(l.Locks, l.Shown(key), store.Find)
	defer b.Close()
	if b.Bucket != nil {
		b.EndWait()
	}
}
