package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/store"
)

// lockout returns how long a key is still locked out of a limit, and the position of its last
// lockout in the limit's list of durations, counted from
//  1. step is 0 if no lockout is remembered, or if the limit has only one duration. It withdraws a
//     void lockout.
func (n *Limiter) lockout(l *Limit, key string) (left time.Duration, step int) {
	if l.Locks == nil || l.Shadow || l.Unlimited {
		return 0, 0
	}
	b := n.store.Open(l.Locks, l.Shown(key), store.Find)
	defer b.Close()
	if b.Bucket == nil {
		return 0, 0
	}
	withdrawIfVoid(l, &b)
	if len(l.LockoutMore) > 0 {
		step, _ = b.Steps(l.Locks.Reading())
	}
	return lockoutLeft(&b), min(step, 1+len(l.LockoutMore))
}

// lockoutLeft returns the remaining time of the lockout in bucket b. It treats the last two ticks
// of the refill clock as already over, so that a client that has waited as long as Retry-After says
// is not denied by a clock that has yet to tick.
func lockoutLeft(b *store.Handle) time.Duration {
	if left := b.LockedFor(&b.Limit.Definition, b.Limit.Reading()); left > limit.TwoTicks {
		return left
	}
	return 0
}

// A node that lacks data locks keys out as usual, because a store can be down for days. But unless
// a key has a larger allowance than the limit's default, its plan may be among the missing data,
// and the lockout is provisional. It is void if a larger allowance arrives that is older than the
// lockout. A newer one has no effect, as on any other lockout.

// isVoid reports whether the lockout in bucket b would have been prevented by a plan, override or
// top-up that was missing when it began.
func isVoid(l *Limit, b *store.Handle) bool {
	began := crdt.ProvisionalSince(b.Bucket)
	return began != 0 && !l.Sized() && exceedsDefault(limit.AsOf(l, b.Key(), began))
}

// exceedsDefault reports whether a variant of a limit has a higher capacity or rate than the
// default one.
func exceedsDefault(own *Limit) bool {
	usual := own.Default()
	return own.Capacity > usual.Capacity || own.Rate.Above(usual.Rate)
}

// withdrawIfVoid ends a void lockout, together with its retry time and its step, and reports
// whether it did. Ignoring the lockout would not do: it would apply again once the plan is assigned
// anew, because an account keeps only the time of the last assignment.
func withdrawIfVoid(l *Limit, b *store.Handle) bool {
	if !isVoid(l, b) {
		return false
	}
	r := l.Locks.Reading()
	b.Lock(&l.Locks.Definition, r, time.Millisecond) // supersedes the provisional lockout, so that only one step is taken back
	b.Unlock(&l.Locks.Definition, r)
	b.EndWait()
	if count, left := b.Steps(r); count > 0 {
		b.SetSteps(r, count-1, left)
	}
	return true
}

// A lockout must not deny a client that returns when Retry-After says. So a lockout's bucket also
// records the latest retry time that was announced. Until that time, denials start no new lockout,
// unless a request has been allowed in between.
//
// The alternative, locking the key until the tokens are available, was rejected: one request that
// is too large for the rest of a monthly quota would lock out all smaller requests for the month.

// retrySlack covers the rounding of Retry-After to whole seconds.
const retrySlack = time.Second

// locks reports whether the outcome of an ask can start a lockout.
func (a *Ask) locks() bool {
	l := a.Limit
	if l.Locks == nil || l.Shadow || l.Unlimited {
		return false
	}
	return !a.Report && a.usesBucket() && !a.Shared && a.hasBucket
}

// isExhausted reports whether an ask was denied because the key has used up its tokens. It is false
// if the tokens exist but a partition withholds them.
func (a *Ask) isExhausted() bool { return !a.Allowed && a.want() > a.Level+a.Limit.Withheld }

// waitForLockout extends an ask's waits to the end of its lockout, and reports its level as 0.
func (a *Ask) waitForLockout() {
	if a.Level >= a.want() {
		a.RetryAfter, a.ResetAfter = 0, 0
	}
	a.Level = 0
	a.RetryAfter = max(a.RetryAfter, a.LockedFor)
	a.ResetAfter = max(a.ResetAfter, a.LockedFor)
}

// updateLockouts records the final outcome of a request in the lockouts of its limits. Only a
// denial as rate_limited starts one.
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
	wait = longestWait(asks) // now including the new lockouts
	if wait == api.Never {
		return
	}
	// Record the retry time even in limits that did not deny the request, so that the retry cannot
	// start a lockout there either. Skip limits whose bucket is full, because such a bucket cannot
	// become exhausted until some request has been allowed.
	for i := range asks {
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

// startLockout locks out the key of an ask, unless a client is still waiting for a retry time that
// it was given earlier. wait is how long the request would have to wait without a lockout.
func (n *Limiter) startLockout(a *Ask, wait time.Duration) {
	if n.start.IsLoading() { // the customer's plan may not have arrived
		return
	}
	l := a.Limit
	r := l.Locks.Reading()
	b := n.store.Open(l.Locks, l.Shown(a.Key), store.Create)
	defer b.Close()
	if b.Bucket == nil {
		n.cfg.Dropped.Record(dropped.BucketNoMemory, "limit", l.Name)
		return
	}
	a.LockedFor = b.LockedFor(&l.Locks.Definition, r)
	if a.LockedFor <= limit.TwoTicks { // otherwise a concurrent request has already started the lockout
		a.LockedFor = nextLockout(l, b.Bucket, r, wait)
		if a.LockedFor == 0 {
			return
		}
		b.Lock(&l.Locks.Definition, r, a.LockedFor)
		if n.start.Data().Missing != "" && !l.Sized() && !exceedsDefault(l.For(a.Key)) {
			crdt.MarkProvisional(b.Bucket, n.Now())
		}
		if len(l.LockoutMore) > 0 {
			b.AddStep(r, a.LockedFor)
		}
	}
	a.waitForLockout()
}

// nextLockout returns the length of the lockout that startLockout would start in the lockout bucket
// b at reading r, or 0.
func nextLockout(l *Limit, b *crdt.Bucket, r crdt.Instant, wait time.Duration) time.Duration {
	retry, waiting := b.Retry()
	promised := time.Duration(retry - r) // until the announced retry time; negative if it has passed
	if waiting && promised > -retrySlack {
		return 0
	}
	steps, _ := b.Steps(r)
	length := l.LockoutAfter(steps)
	// A large request may have been told to retry when the quota's next window starts. Small
	// requests can still exhaust the quota meanwhile, and the lockout that they cause must end by
	// that retry time.
	shorterThanWindow := l.Quota().Window != crdt.NoWindow && length < l.Period()
	waitWasPromised := promised > limit.TwoTicks && wait < promised+retrySlack && promised < wait+retrySlack
	if shorterThanWindow && waitWasPromised {
		return min(length, wait)
	}
	return length
}

// noteRetry records that a client was told to retry the ask's key after wait. It ignores a retry
// time within two ticks of the recorded one, because repeated denials differ by that much, and the
// change is not worth sending to peers.
func (n *Limiter) noteRetry(a *Ask, wait time.Duration) {
	if n.start.IsLoading() { // a wrong retry time would prevent lockouts after the load
		return
	}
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

// endWait records that a key's request was allowed, so that its next denial can start a lockout.
func (n *Limiter) endWait(l *Limit, key string) {
	b := n.store.Open(l.Locks, l.Shown(key), store.Find)
	defer b.Close()
	if b.Bucket != nil {
		b.EndWait()
	}
}
