package model

import (
	"slices"
	"time"
)

// HasRekeyedPart reports whether a customer has an open reservation on a limit whose key setting
// has changed since it was made.
func (m *Model) HasRekeyedPart(c Customer) bool {
	return slices.ContainsFunc(m.Reservations, func(res Reservation) bool {
		return slices.ContainsFunc(res.Parts, func(p Part) bool {
			l := m.Config.Limit(p.Bucket.Limit)
			return l != nil && p.Limit.isKeyOf(p.Bucket.Key, c) != l.isKeyOf(p.Bucket.Key, c) && m.Tolerates(RekeyedPart)
		})
	})
}

// deferred is a charge or a refund for a reservation whose limit was removed from the config. It is
// applied if the limit returns in time.
type deferred struct {
	Part
	tokens int64
}

// expireDeferred ends the wait for a missing limit a minute before the reservation is forgotten,
// and changes the usage that is set aside instead.
func (m *Model) expireDeferred() {
	all := m.deferred
	m.deferred = nil
	for _, d := range all {
		if m.Now.Sub(d.expires) < settleWithin-time.Minute {
			m.deferred = append(m.deferred, d)
		} else {
			m.adjustAside(asideID{d.Bucket, d.counted}, d.Part, d.tokens)
		}
	}
}

func (m *Model) applyDeferred(l Limit) {
	all := m.deferred
	m.deferred = nil
	for _, d := range all {
		switch {
		case d.Bucket.Limit != l.Name:
			m.deferred = append(m.deferred, d)
		case l.UsesRefillClock(): // see MayHaveKeptRates
			m.pay(d)
		default:
			m.due = append(slices.Clip(m.due), d)
		}
	}
}

// Started records that nodes have started, and are ready now. A charge that has waited for its
// quota counts in the window of that moment.
func (m *Model) Started(now time.Time) {
	m.startedAt = now
	if len(m.due) > 0 {
		m.Advance(now)
		m.applyDue()
	}
}

func (m *Model) applyDue() {
	for _, d := range m.due {
		m.pay(d)
	}
	m.due = nil
}

func (m *Model) pay(d deferred) {
	if to := m.chargedPart(d.Part); to.Bucket.Key != d.Bucket.Key {
		excess := max(0, d.tokens)
		if d.late {
			excess = max(0, d.tokens-d.Estimate)
		}
		m.adjustPart(to, excess)
		d.tokens -= excess
	}
	switch {
	case m.WindowEnded(d.Part) && d.tokens < 0:
		m.adjustPrevious(d.Part, d.tokens)
	case m.WindowEnded(d.Part) && d.late:
		m.adjustPrevious(d.Part, min(d.tokens, d.Estimate))
		m.adjustPart(d.Part, max(0, d.tokens-d.Estimate))
	default:
		m.adjustPart(d.Part, d.tokens)
	}
}

// bucketOf returns the bucket that settling p, one limit's share of a reservation, would change
// under the present config. It returns nil if the limit no longer has a bucket for p's key.
func (m *Model) bucketOf(p Part) *Bucket {
	l := m.Config.Limit(p.Bucket.Limit)
	if l == nil || l.InFlight != p.Limit.InFlight || l.Sized != p.Limit.Sized {
		return nil
	}
	if m.buckets[p.Bucket] == nil {
		if keys, ok := l.keysFor(p.Bucket.Key, p.keys); ok {
			m.buckets[p.Bucket] = &Bucket{BucketID: p.Bucket, Keys: keys}
		}
	}
	return m.buckets[p.Bucket]
}

// LacksBucket reports whether the present config has no bucket for a part of a reservation: its
// limit is missing, or has another kind or key.
func (m *Model) LacksBucket(p Part) bool { return m.bucketOf(p) == nil }

// adjustWithoutBucket is adjustPart for a part that lacks a bucket. It changes the set-aside usage
// of the window that contains the given time. If the limit is missing, the change is deferred until
// the limit returns.
func (m *Model) adjustWithoutBucket(p Part, tokens int64, at time.Time) {
	l := m.Config.Limit(p.Bucket.Limit)
	if l == nil {
		m.deferred = append(slices.Clip(m.deferred), deferred{Part: p, tokens: tokens})
		return
	}
	id := asideID{p.Bucket, l.locationAt(at)}
	if _, exists := m.aside[id]; !exists && tokens > 0 && !l.InFlight { // the key's first usage in this window
		b := Bucket{BucketID: p.Bucket, Keys: p.keys, requested: true}
		m.aside[id] = aside{Bucket: b, limit: *l, size: l.Size, since: m.Now, ends: l.windowEnd(at), keepsPrevious: l.KeepsPrevious()}
	}
	if a, ok := m.aside[id]; ok && tokens > 0 && at.Equal(m.Now) {
		m.chargeAside(&a, *l, tokens)
		m.aside[id] = a
		return
	}
	m.adjustAside(id, p, tokens)
}

// chargeAside charges set-aside usage like any other bucket of l, the limit's present definition.
// No request can reach that usage, so it has no plan or override, and needs no room for a bucket.
func (m *Model) chargeAside(a *aside, l Limit, tokens int64) {
	l.Key = nil
	l.MaxBuckets = 0
	view := *m
	view.Config = Config{Limits: []Limit{l}}
	view.buckets = nil
	if l.UsesRefillClock() && a.Used > 0 && m.Now.After(a.since) && m.Tolerates(EditedBucket) {
		a.mayHaveRefilled(a.size.Rate) // as in refillReturned
	}
	view.adjust(&a.Bucket, tokens)
}

// adjustAside charges or refunds a part in usage that is set aside, if there is any.
func (m *Model) adjustAside(id asideID, p Part, tokens int64) {
	a, ok := m.aside[id]
	switch {
	case !ok:
		return
	case tokens < 0 && a.limit.Sliding > 0:
		m.refundSliding(&a.Bucket, a.limit.Sliding, -tokens*Token, p.Made)
	default:
		a.Used = max(0, a.Used+tokens*Token)
		m.noteWrite(&a.Bucket, tokens)
	}
	m.aside[id] = a
}
