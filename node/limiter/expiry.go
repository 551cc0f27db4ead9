package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limit"
)

// endOverrides is Limit.EndOverrides for a bucket that is about to be merged, and may be nil. A node that is starting leaves that to the bucket's
// first use, as the override may have been renewed. Peers have to hear of what it forgives: their copies had other takes when they adapted them.
func (n *Limiter) endOverrides(l *Limit, key string, b *crdt.Bucket) (forgave bool) {
	return b != nil && n.caughtUp.Load() && l.EndOverrides(key, b, l.Reading())
}

// noticeExpiry adapts a token bucket to an override that has just ended. It must come before any refill, after which the bucket counts as
// adapted. Caller holds the shard's lock.
func (e *entry) noticeExpiry(l *Limit) {
	if l.Window == crdt.NoWindow {
		e.of(l)
	}
}

// waitPastOverride corrects the wait of a denial, if the customer's override ends before the wait does. The caller holds no lock.
func (n *Limiter) waitPastOverride(d *Decision, key string) {
	l := d.Limit
	end, next := l.AfterOverride(key)
	if next == nil {
		return
	}
	left := max(0, n.clock.Until(end))
	if d.ResetAfter <= left {
		return
	}
	used := n.usedAt(d, key, left)
	if l.Window == crdt.NoWindow { // the expiry makes no debt
		used = min(used, next.Capacity+max(0, used-l.Capacity))
	}
	then := Decision{Limit: next, Cost: d.Cost, Level: next.Effective() - next.Withheld - used}
	left += limit.TwoTicks
	if next.Unlimited || then.Level >= d.want() {
		d.ResetAfter, d.RetryAfter = left, left
		return
	}
	switch n.Waits(&then); {
	case then.ResetAfter == api.Never:
		d.ResetAfter, d.RetryAfter = api.Never, api.Never
	case next.RefillRate() != crdt.Rate{}: // it refills from the expiry on
		d.ResetAfter = left + min(then.ResetAfter, api.Never-left)
		d.RetryAfter = d.ResetAfter
	default:
		d.ResetAfter, d.RetryAfter = max(left, then.ResetAfter), max(left, then.RetryAfter)
	}
}

// usedAt returns what will be used of a denied request's bucket after a while, if nothing is taken meanwhile. It reads the bucket, because a
// denial by a capacity of 0 has not.
func (n *Limiter) usedAt(d *Decision, key string, after time.Duration) crdt.Milli {
	l := d.Limit
	switch resets := after >= n.clock.Until(l.End()); {
	case l.InFlight:
		return l.Capacity - d.Level
	case l.Window != crdt.NoWindow && resets:
		return 0
	case l.Steps() && !resets:
		after = 0
	case l.Steps():
		after = max(after, l.Period())
	}
	b := n.table.find(l, key)
	defer b.unlock()
	if b.entry == nil {
		return 0
	}
	return b.UsedAt(&l.Definition, l.Reading()+crdt.Instant(after))
}
