package limit

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/plan"
)

// Nobody writes anything when an override expires, so there is no single node that adapts the customer's token buckets, as there is for a
// downgrade. Each node adapts each copy that has not been refilled since the expiry. Refill merges by its maximum, so that counts once.

const (
	// expiryMargin is how long after an expiry some node may still have used the override.
	expiryMargin = time.Second

	// sweptWithin is how long it takes at most until a node has looked at all of its buckets.
	sweptWithin = 20 * time.Second
)

// EndOverrides adapts a bucket that refills to the overrides of its key that have expired since its mark: it is refilled at the override's rate
// up to the expiry, and then owes no more than before. now is the present reading of the bucket's clock. It reports whether it has forgiven usage.
// It is for use within this module.
func (l *Limit) EndOverrides(key string, b *crdt.Bucket, now crdt.Instant) (forgave bool) {
	return l.endOverrides(key, b, now, false)
}

// EndNewOverrides is EndOverrides for a copy that has been adapted to all overrides that it was used under. A second adaptation would cancel the
// debt that the first has kept. It is for use within this module.
func EndNewOverrides(l *Limit, key string, b *crdt.Bucket) (forgave bool) {
	return l.endOverrides(key, b, l.Reading(), true)
}

func (l *Limit) endOverrides(key string, b *crdt.Bucket, now crdt.Instant, adapted bool) (forgave bool) {
	if l.plans == nil || !l.plans.customers.HasExpired() || l.Rate == (crdt.Rate{}) || l.sizes != nil || l.beside || l.Stale(b) || IsOverflow(key) {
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
		was, next := base.with(l.overrideAt(parts, end-1), topUps{}), base.with(l.overrideAt(parts, end), topUps{})
		b.Advance(&was.Definition, at)
		forgave = CarryDebt(next, b, was.Capacity) || forgave
		b.Advance(&next.Definition, min(now, at+2*margin)) // beyond the margin, so that it is not adapted again
	}
	return forgave
}

// nextEnded returns the first expiry after a time, among the overrides of a key's parts that have ended; 0: there is none.
func (l *Limit) nextEnded(parts []string, after crdt.Stamp) (first crdt.Stamp) {
	for i, value := range parts {
		if o, now := l.plans.customers.Override(l.Keys[i], value, l.Name); o.Ended(now) && o.Until > after && (first == 0 || o.Until < first) {
			first = o.Until
		}
	}
	return first
}

// readingAt estimates what the refill clock read at a past time, and by how much it may have been more. If the clock has paused since, the result
// is too low, and a bucket keeps a debt rather than lose later usage.
func (l *Limit) readingAt(past crdt.Stamp, now crdt.Instant) (at, margin crdt.Instant) {
	elapsed, slack := max(0, l.plans.customers.Now().Sub(past.Time())), expiryMargin
	if elapsed < sweptWithin && !l.Strict { // a partition slows the clock down
		elapsed -= l.plans.withheld(l.Policy, elapsed)
	}
	if l.step != nil { // its clock moves by whole windows
		length := l.step.window.Length()
		elapsed, slack = min(l.End().Sub(past.Time())-1, elapsed+length-1)/length*length, 0
	}
	return now - crdt.Instant(max(0, elapsed)), crdt.Instant(slack)
}

// Expires tells whether the limit has the numbers of an override that will end. It is for use within this module.
func (l *Limit) Expires() bool { return l.expires }

// AfterOverride returns when the override that applies to a key ends, and the limit with the numbers that apply then. It returns nil if there is
// no such override. It is for use within this module.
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
	end, bought := o.Until.Time(), l.topUps
	if !end.Before(l.End()) { // top-ups end with their window
		bought = topUps{}
	}
	return end, l.plans.at(s.Plan).with(l.overrideAt(parts, o.Until), bought)
}

// noteSpeeds records which refill clocks run in real time.
func (g *Registry) noteSpeeds() {
	for p, speed := range g.authority().Speeds {
		if speed == 1 {
			g.fullSpeedAt[p].Store(g.Time.Now().UnixNano())
		}
	}
}

// withheldFrom estimates by how much a refill clock has fallen behind during the last d. A starting node has the reading of its peers, whose
// clocks have run.
func (g *Registry) withheldFrom(p crdt.Policy, d time.Duration) time.Duration {
	at := g.fullSpeedAt[p].Load()
	if at == 0 {
		return 0
	}
	slowFor := min(d, max(0, g.Time.Now().Sub(time.Unix(0, at))))
	return time.Duration(float64(slowFor) * (1 - g.authority().Speeds[p]))
}
