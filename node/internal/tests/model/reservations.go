package model

import (
	"slices"
	"time"
)

const (
	expiryDelay  = 2 * time.Second // an estimate is refunded within this time after its ttl
	settleWithin = 5 * time.Minute // a reservation can still be settled for this long after its ttl
)

// Reservation is an estimate that has not been settled.
type Reservation struct {
	ID    string
	Parts []Part

	// The reservation expires at some moment between these two times. The model makes no prediction
	// in between.
	ExpiresFrom, ExpiredBy time.Time
	Expired                bool
}

// Lost reports whether all parts were erased, so that no node has the reservation.
func (r Reservation) Lost() bool {
	return !slices.ContainsFunc(r.Parts, func(p Part) bool { return !p.Erased })
}

// Part is one limit's share of a reservation.
type Part struct {
	Limit    Limit // as it was when the reservation was made
	Bucket   BucketID
	Estimate int64
	Made     time.Time
	Erased   bool // its customer was erased, so a settlement does not count it
	cleared  bool // a reset has cleared the estimate, so only usage above the estimate counts
	late     bool // it is settled after its estimate was refunded
	unnamed  bool // after a restore, the name of its amount is unknown, so the estimate counts as the usage
	taken    bool // the estimate was taken from the bucket; false for an exempt address, a concurrency limit, or an empty shadow token bucket

	unsure  Limitation // the limitation because of which the field taken is only a guess, or ""
	keys    Keys
	expires time.Time // the ExpiredBy of its reservation
	counted location  // the kind of counter and the window from which the estimate was taken

	expiredFrom time.Time // set while the part is refunded because it has expired: the earliest time of that
	followers   int       // how many of the following parts are later quotas of the same chain
}

// usage returns the part's entry in the amounts of a settlement.
func (p Part) usage(used map[string]int64) int64 {
	if p.unnamed {
		return p.Estimate
	}
	return used[p.Limit.Counts]
}

// own returns the part as if the key's own bucket had paid it, and not an overflow bucket.
func (p Part) own() Part {
	p.Bucket.Overflow = false
	return p
}

// chargedPart returns the part with the bucket that gets its usage above the estimate. As for a
// charge, that is the key's own bucket, in the form that the present config gives the key.
func (m *Model) chargedPart(p Part) Part {
	p = p.own()
	if l := m.Config.Limit(p.Bucket.Limit); l != nil && p.taken {
		p.Bucket.Key, p.keys = l.rekey(p.Bucket.Key, p.keys)
	}
	return p
}

// Reserve records the reservation of an allowed decision. In a group, limits that count requests
// get no part, because their tokens are never refunded.
func (m *Model) Reserve(id string, r Request, d Decision, ttl time.Duration) {
	res := Reservation{ID: id, ExpiresFrom: m.Now.Add(ttl), ExpiredBy: m.Now.Add(ttl + expiryDelay)}
	for _, l := range m.Config.Resolve(r.Target) {
		if r.lacksKey(l) && (l.Name == r.Target || l.InFlight || l.Counts != "") {
			res.Parts = append(res.Parts, Part{Limit: l, Made: m.Now}) // a shadow limit that was skipped has no bucket
		}
	}
	for _, v := range d.Verdicts {
		if l := v.Limit; l.Name == r.Target || l.InFlight || l.Counts != "" {
			quotas := ByQuota([]Verdict{v})
			for i, q := range quotas {
				p := m.partOf(q)
				p.expires = res.ExpiredBy
				p.followers = len(quotas) - 1 - i
				res.Parts = append(res.Parts, p)
			}
		}
	}
	m.Reservations = append(m.Reservations, res)
}

func (m *Model) partOf(v Verdict) Part {
	l := v.Limit
	p := Part{Limit: l, Bucket: v.Bucket.BucketID, Estimate: v.Cost, Made: m.Now, keys: v.Bucket.Keys, counted: l.locationAt(m.Now)}
	p.taken = v.counts() && (!v.Bucket.Overflow || v.Cost == 0 || v.takes())
	p.Bucket.Overflow = v.Bucket.Overflow && v.Cost > 0 && p.taken
	switch {
	case v.Unsure && l.Shadow && l.UsesRefillClock():
		p.unsure = ShadowVerdict
	case v.Bucket.Unknown && m.MayBeFull(l):
		p.unsure = Eviction
	}
	return p
}

// Settle replaces the estimates of the i-th reservation by the usage. The map used has an entry for
// each part's Limit.Counts.
func (m *Model) Settle(i int, used map[string]int64) {
	res := m.Reservations[i]
	m.Reservations = slices.Delete(m.Reservations, i, i+1)
	usage, before := m.usageByPart(res, used)
	for j, n := range usage {
		p := res.Parts[j]
		if to := m.chargedPart(p); to.Bucket != p.Bucket {
			m.adjustPart(to, max(0, n-p.Estimate))
			n = min(n, p.Estimate)
		}
		switch {
		case p.cleared && before[j] < 0: // a quota of a chain that held no estimate may still pay in its ended window
			m.adjustPart(p, max(0, n-p.Estimate))
		case m.WindowEnded(p): // usage up to the estimate counts in the part's own window, and the excess in the current one
			within := min(n, p.Estimate)
			if before[j] >= 0 {
				within = before[j]
			}
			m.adjustPart(p, n-within)
			if !res.Expired {
				within -= p.Estimate
			}
			m.adjustPrevious(p, within)
		case res.Expired && !m.cancelDeferredRefund(p):
			p.late = true
			m.adjustPart(p, n)
		default:
			m.adjustPart(p, n-p.Estimate)
		}
	}
}

// Renew reserves the rest of each estimate under a new id, and settles the i-th reservation.
// It is never denied. The new reservation lasts between one and two ttl.
func (m *Model) Renew(i int, used map[string]int64, id string, ttl time.Duration) {
	next := Reservation{ID: id, ExpiresFrom: m.Now.Add(ttl - time.Second), ExpiredBy: m.Now.Add(2*ttl + expiryDelay)}
	old := &m.Reservations[i]
	old.Parts = slices.Clone(old.Parts)
	rest := m.restByPart(*old, used)
	for j, p := range old.Parts {
		if !p.Limit.InFlight {
			p.Estimate = rest[j]
		}
		l := m.Config.Limit(p.Limit.Name)
		aside := m.staysAside(p)
		hasNoDebt := m.isHeldWithoutDebt(p) || p.Bucket.Overflow && !m.WindowEnded(p)
		switch {
		case aside && old.Expired:
			if !p.cleared {
				m.adjustPrevious(p, p.Estimate)
			}
		case aside, l == nil && !old.Expired, !old.Expired && hasNoDebt:
			old.Parts[j].Estimate -= p.Estimate // leave the renewed amount in its bucket, which is unreachable or cannot count it twice
		case l == nil && m.cancelDeferredRefund(old.Parts[j]): // the renewed amount is still in its bucket
			old.Parts[j].Estimate -= p.Estimate
			m.adjustPart(old.Parts[j], -old.Parts[j].Estimate)
		case l == nil:
			if !p.cleared {
				late := p
				late.late = true
				m.adjustPart(late, p.Estimate)
			}
		default:
			p = m.chargeRest(p.own())
		}
		if l != nil && !aside {
			p.Made = m.Now
			p.counted = l.locationAt(m.Now)
			p.cleared = false
		}
		p.expires = next.ExpiredBy
		next.Parts = append(next.Parts, p)
	}
	m.Reservations = append(m.Reservations, next) // first, because the rest is an estimate, and must not decide which quota pays
	m.Settle(i, used)
}

// isHeldWithoutDebt reports whether a part's estimate still counts in a ban, or in a shadow limit
// that refills. Such a limit records no debt.
func (m *Model) isHeldWithoutDebt(p Part) bool {
	l := m.Config.Limit(p.Limit.Name)
	if l == nil {
		return false
	}
	hasNoDebt := l.IsBan() || l.Shadow && l.UsesRefillClock()
	return hasNoDebt && !p.cleared && !m.WindowEnded(p)
}

// staysAside reports whether an edit of its limit, and not the end of a window, has taken a part
// out of the current bucket.
func (m *Model) staysAside(p Part) bool {
	l := m.Config.Limit(p.Bucket.Limit)
	if l == nil || !p.taken {
		return false
	}
	return p.counted != l.locationAt(m.Now) && p.counted.byMinute() != l.locationAt(p.Made).byMinute()
}

// Reserved returns the sum of a bucket's open estimates in the current window, in tokens.
func (m *Model) Reserved(b *Bucket) (tokens int64) {
	for _, res := range m.Reservations {
		tokens += m.heldBy(res, b)
	}
	return tokens
}

func (m *Model) heldBy(res Reservation, b *Bucket) (tokens int64) {
	for _, p := range res.Parts {
		isOpen := !res.Expired && !p.Erased && !p.cleared
		isCounted := p.taken || p.Limit.InFlight && p.counted.inFlight // a slot does not become a token if it is renewed after an edit
		if p.Bucket == b.BucketID && isOpen && isCounted && !m.WindowEnded(p) {
			tokens += p.Estimate
		}
	}
	return tokens
}

// WindowEnded reports whether a part was taken from an earlier window, or from usage that an edit
// has set aside.
func (m *Model) WindowEnded(p Part) bool {
	l := m.Config.Limit(p.Bucket.Limit)
	return l != nil && (p.counted != l.locationAt(m.Now) || l.Carries() && l.ResetsBetween(p.Made, m.Now))
}

// clearParts records that the estimates in a key's current bucket are gone.
func (m *Model) clearParts(id BucketID) {
	present := m.Config.Limit(id.Limit).locationAt(m.Now)
	for _, all := range [][]Reservation{m.Reservations, m.takes} {
		for i, res := range all {
			parts := slices.Clone(res.Parts)
			for j, p := range parts {
				isInBucket := p.Bucket.anyRate() == id.anyRate() && p.Bucket.Overflow == id.Overflow
				parts[j].cleared = p.cleared || isInBucket && p.counted == present
			}
			all[i].Parts = parts
		}
	}
}

func (m *Model) adjustPart(p Part, tokens int64) {
	if p.unsure != "" && tokens != 0 && !p.Erased && !m.LacksBucket(p) {
		m.Forget(m.bucketOf(p), p.unsure) // this includes a bucket that an edit has created since the reservation
	}
	if !p.taken {
		return
	}
	b := m.bucketOf(p)
	if b == nil {
		m.adjustWithoutBucket(p, tokens, m.Now)
		return
	}
	if window := m.Config.Limit(b.Limit).Sliding; tokens < 0 && window > 0 {
		m.refundSliding(b, window, -tokens*Token, p.Made)
		return
	}
	if tokens < 0 || !m.Config.Limit(b.Limit).exempts(b.Keys) { // the address may have become exempt while its estimate was held
		m.adjust(b, tokens)
	}
}

// adjustPrevious is adjustPart for a part of the previous window, or of a window that is set aside.
// Other windows are not kept.
func (m *Model) adjustPrevious(p Part, tokens int64) {
	l, id := m.Config.Limit(p.Bucket.Limit), asideID{p.Bucket, p.counted}
	if !p.taken {
		return
	}
	if tokens < 0 && l != nil && l.Carries() {
		m.reduceInherited(p, -tokens)
	}
	if !l.KeepsPrevious() || !l.shows(p.counted, m.Now) {
		m.adjustAside(id, p, tokens)
		return
	}
	if b := m.bucketOf(p); b != nil {
		if p.unsure != "" || m.MayBeFull(*l) && b.Previous <= Token {
			m.Forget(b, Eviction)
		}
		b.Previous = max(0, b.Previous+tokens*Token)
	} else {
		m.adjustWithoutBucket(p, tokens, l.lastOfPrevious(m.Now))
	}
}

// reduceInherited refunds the estimate of a short window that has ended. That reduces only the
// overshoot that the current window has inherited (reference/http-reservations.md).
func (m *Model) reduceInherited(p Part, tokens int64) {
	l, b := m.Config.Limit(p.Bucket.Limit), m.bucketOf(p)
	if b == nil || p.counted != l.locationAt(m.Now) || b.Used+b.Margin == 0 {
		return
	}
	reduced := func(used int64) int64 { return max(min(used, b.sinceWindow), used-tokens*Token) }
	least, most := max(0, b.Used-b.Margin), b.Used+b.Margin
	wasEdited := !b.windowEditedAt.IsZero() && !l.ResetsBetween(b.windowEditedAt, m.Now)
	isSimultaneous := m.Holds == nil && b.reducedAt.Equal(m.Now)
	mayBeDropped := !l.ResetsBetween(b.writtenAt, m.Now) && (isSimultaneous || !l.ResetsBetween(m.startedAt, m.Now))
	// An expiry in an earlier window could not reduce that window's own takes, which have been
	// inherited since.
	mayBeEarlier := l.ResetsBetween(p.Made, b.chargedAt) && !p.expiredFrom.IsZero() && l.ResetsBetween(p.expiredFrom, m.Now)
	switch {
	case wasEdited && m.Tolerates(InheritedRefund):
		b.setBounds(max(0, least-tokens*Token), most)
	case mayBeDropped && m.Tolerates(InheritedRefund), mayBeEarlier && m.Tolerates(RefundDelay):
		b.setBounds(reduced(least), most)
	default:
		b.setBounds(reduced(least), reduced(most))
	}
	b.reducedAt = m.Now
}

// eraseParts discards a bucket's share of all reservations.
func (m *Model) eraseParts(id BucketID) {
	for i, res := range m.Reservations {
		parts := slices.Clone(res.Parts)
		for j, p := range parts {
			if p.own().Bucket == id {
				parts[j].Erased, parts[j].taken = true, false
			}
		}
		m.Reservations[i].Parts = parts
	}
}

// cancelDeferredRefund reports whether the refund of an expired part was still waiting for its
// limit to return, so that the estimate is still counted.
func (m *Model) cancelDeferredRefund(p Part) bool {
	i := slices.IndexFunc(m.deferred, func(d deferred) bool {
		return d.Bucket == p.Bucket && d.Made.Equal(p.Made) && d.tokens == -p.Estimate
	})
	if i >= 0 {
		m.deferred = slices.Concat(m.deferred[:i], m.deferred[i+1:])
	}
	return i >= 0
}

// expire gives back the estimates whose ttl has ended, and forgets the reservations that can no
// longer be settled.
func (m *Model) expire() {
	for i, res := range m.Reservations {
		if res.Expired || m.Now.Before(res.ExpiredBy) {
			continue
		}
		m.Reservations[i].Expired = true
		for _, p := range res.Parts {
			p.expiredFrom = res.ExpiresFrom
			m.expirePart(p)
		}
	}
	m.Reservations = slices.DeleteFunc(m.Reservations, func(res Reservation) bool {
		return res.Expired && m.Now.After(res.ExpiresFrom.Add(settleWithin))
	})
}

// expirePart refunds the estimate of a part whose reservation has expired.
func (m *Model) expirePart(p Part) {
	switch {
	case p.cleared:
	case m.WindowEnded(p):
		m.adjustPrevious(p, -p.Estimate)
	default:
		m.adjustPart(p, -p.Estimate)
	}
}
