package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/store"
)

// The level of a token bucket says how long a request has to wait. For a sliding window, that
// depends on when the takes were made, so the functions in this file read the bucket again. Their
// callers hold no lock.

// WaitsOf is like Limiter.Waits, but uses the ask's key to compute exact waits for a sliding window
// too.
func (n *Limiter) WaitsOf(a *Ask) { n.waitsOf(&a.Decision, a.Key) }

func (n *Limiter) waitsOf(d *Decision, key string) {
	n.Waits(d)
	if d.Limit.Sliding == 0 || d.ResetAfter == api.Never || d.Undecided {
		return
	}
	if d.Shared {
		key = limit.OverflowKey(key)
	}
	fits, full := n.store.SlidingWaits(d.Limit, key, d.want())
	d.fullAfter = full
	if d.Level >= d.want() {
		return
	}
	d.ResetAfter = n.withMargin(d.Limit, fits)
	if !d.Allowed {
		d.RetryAfter = d.ResetAfter
	}
}

// waitForEarlierAsks extends the wait of a denied ask if earlier asks of the same request take from
// the same sliding window. Their takes have been undone, so the bucket alone would suggest that the
// request fits sooner than it does.
func (n *Limiter) waitForEarlierAsks(a *Ask, earlier []Ask) {
	if a.Limit.Sliding == 0 || a.Allowed || a.Shared || a.RetryAfter == api.Never {
		return
	}
	var tokens int64
	for i := range earlier {
		if e := &earlier[i]; e.Allowed && e.Limit.Name == a.Limit.Name && e.Key == a.Key {
			tokens += e.Cost
		}
	}
	if tokens > 0 {
		a.RetryAfter = max(a.RetryAfter, n.SlidingWait(a.Limit, a.Key, tokens+max(1, a.Cost)))
	}
}

// SlidingWait returns how long it takes until a sliding window has had room for the given number of
// tokens. A number above the capacity stands for several takes in a row, and the result is then the
// wait for the last of them.
func (n *Limiter) SlidingWait(l *Limit, key string, tokens int64) time.Duration {
	fits, _ := n.store.SlidingWaits(l, key, crdt.Milli(tokens)*crdt.Token)
	return n.withMargin(l, fits)
}

// withMargin adds two ticks to a wait, so that the refill clock is certain to have advanced far
// enough when the wait ends. While that clock is stopped, the result is at least Config.Lease.
func (n *Limiter) withMargin(l *Limit, wait time.Duration) time.Duration {
	return n.atLeastLeaseIfStopped(l, wait+limit.TwoTicks)
}

// longestSlidingWait returns an upper bound of the time until a sliding window has room for an
// amount, given only its level.
func longestSlidingWait(l *Limit, amount, level crdt.Milli) time.Duration {
	if level >= amount {
		return 0
	}
	return max(l.Sliding, l.Rate.Time(amount-level)) + limit.TwoTicks
}

// slidingWaitPastOverride returns the wait for a denied request whose override expires first. left
// is the time until the expiry, and next is the variant of the limit that applies afterwards.
func (n *Limiter) slidingWaitPastOverride(d *Decision, key string, next *Limit, left time.Duration) time.Duration {
	if d.want() > next.Capacity {
		return api.Never
	}
	_, b := n.CopyBucket(d.Limit, key)
	debt := b.UsedAt(&crdt.Definition{Rate: d.Limit.Rate}, d.Limit.Reading()+crdt.Instant(left)) - d.Limit.Capacity // see limit.CarryDebt
	untilRepaid := left + next.Rate.Time(max(0, debt)+d.want()-next.Capacity)
	b.Forgive(0) // clear the copy's debt, so that SlidingWaits only considers when earlier takes leave the window
	untilLeft, _ := b.SlidingWaits(&next.Definition, next.Reading(), d.want())
	return n.withMargin(next, max(untilRepaid, untilLeft))
}

// refundTake gives back a take that was made at a time in Unix milliseconds. It gives back nothing
// if the key has been reset since.
func refundTake(b *store.Handle, amount crdt.Milli, takenAt int64) crdt.Milli {
	if b.ResetAt() > takenAt {
		return 0
	}
	return b.CreditTake(&b.Limit.Definition, b.Limit.Reading(), crdt.PastTake{At: time.UnixMilli(takenAt), Amount: amount}, b.OwnSlot())
}

// TimeOfTake returns the time that a take from a limit would have now. For a sliding window, that
// is more precise than Limiter.Now.
func (n *Limiter) TimeOfTake(l *Limit) time.Time {
	if l.Sliding == 0 {
		return n.Now()
	}
	now, _ := n.clock.Precise()
	return now
}
