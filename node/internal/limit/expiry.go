package limit

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// When a customer is downgraded, the node that handles the change adjusts the customer's token
// buckets. An override expires without any write, so there is no such node. Instead, every node
// adjusts each copy of a bucket that has not been refilled since the expiry. The adjustment raises
// Bucket.Filled, the bucket's total refill. Merging keeps the larger value of that field, so the
// adjustment counts only once.

const (
	// expiryMargin is how long after an expiry some node may still have used the override.
	expiryMargin = time.Second

	// sweptWithin is the longest time that a node takes to sweep all of its buckets.
	sweptWithin = 20 * time.Second
)

// EndOverrides adjusts a token bucket for the overrides of its key that have expired since the
// bucket was last refilled. It refills the bucket at the override's rate up to the expiry, and then
// forgives usage so that the change of capacity does not increase the debt. now is the current
// reading of the bucket's refill clock. EndOverrides reports whether it forgave any usage.
func (l *Limit) EndOverrides(key string, b *crdt.Bucket, now crdt.Instant) (forgave bool) {
	return l.endOverrides(key, b, now, false)
}

// EndNewOverrides is like EndOverrides, for a bucket that has already been adjusted for all
// overrides under which it was used. It skips those, because a second adjustment would cancel the
// debt that the first one kept.
func (l *Limit) EndNewOverrides(key string, b *crdt.Bucket) (forgave bool) {
	return l.endOverrides(key, b, l.Reading(), true)
}

func (l *Limit) endOverrides(key string, b *crdt.Bucket, now crdt.Instant, adapted bool) (forgave bool) {
	if l.plans == nil || !l.plans.customers.HasExpired() {
		return false
	}
	isConfiguredTokenBucket := l.Rate != (crdt.Rate{}) && l.sizes == nil && !l.beside
	if !isConfiguredTokenBucket || l.Stale(b) || IsOverflow(key) {
		return false
	}
	var room [maxParts]string
	parts := l.appendParts(room[:0], key)
	for end := l.nextEnded(parts, 0); end != 0; end = l.nextEnded(parts, end) {
		at, margin := l.readingAt(end, now)
		if b.Mark > at+margin || adapted && b.Mark > at-margin/2 {
			continue
		}
		base := l.plans.at(l.standingOf(key, parts).Plan)
		was := base.with(l.overrideAt(parts, end-1), topUps{})
		next := base.with(l.overrideAt(parts, end), topUps{})
		b.Advance(&was.Definition, at)
		forgave = next.CarryDebt(b, was.Capacity) || forgave
		b.Advance(&next.Definition, min(now, at+2*margin)) // move b.Mark past the margin, so that the bucket is not adjusted again
	}
	return forgave
}

// nextEnded returns the earliest expiry later than after among the expired overrides of a key's
// parts, or 0 if there is none.
func (l *Limit) nextEnded(parts []string, after crdt.Stamp) (first crdt.Stamp) {
	for i, value := range parts {
		o, now := l.plans.customers.Override(l.Keys[i], value, l.Name)
		if o.Ended(now) && o.Until > after && (first == 0 || o.Until < first) {
			first = o.Until
		}
	}
	return first
}

// readingAt estimates the reading of the refill clock at a past wall-clock time. The true reading
// may be up to margin higher. If the clock has paused since then, the estimate is too low, which
// errs on the safe side: a bucket keeps a debt instead of losing later usage.
func (l *Limit) readingAt(past crdt.Stamp, now crdt.Instant) (at, margin crdt.Instant) {
	elapsed := max(0, l.plans.customers.Now().Sub(past.Time()))
	slack := expiryMargin
	if elapsed < sweptWithin && !l.Strict { // allow for a partition that has slowed the refill clock since then
		elapsed -= l.plans.withheld(l.Policy, elapsed)
	}
	if l.step != nil { // a step clock advances by whole windows
		length := l.step.window.Length()
		elapsed = min(l.End().Sub(past.Time())-1, elapsed+length-1) / length * length
		slack = 0
	}
	return now - crdt.Instant(max(0, elapsed)), crdt.Instant(slack)
}

// Expires reports whether the limit's capacity and rate come from an override that has an expiry.
func (l *Limit) Expires() bool { return l.expires }

// AfterOverride returns when the override that applies to a key expires, and the variant of the
// limit that applies from then on. next is nil if the key has no expiring override.
func (l *Limit) AfterOverride(key string) (end time.Time, next *Limit) {
	if !l.expires {
		return end, nil
	}
	var room [maxParts]string
	parts := l.appendParts(room[:0], key)
	var o ledger.Override
	s := l.standingOf(key, parts)
	if s.Flags&plan.HasOverride != 0 {
		o = l.overrideOf(parts)
	}
	if o.Until == 0 {
		return end, nil
	}
	end = o.Until.Time()
	bought := l.topUps
	if !end.Before(l.End()) { // top-ups end with their window
		bought = topUps{}
	}
	return end, l.plans.at(s.Plan).with(l.overrideAt(parts, o.Until), bought)
}
