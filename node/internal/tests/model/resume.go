package model

import "slices"

// Vague returns the buckets whose usage the model no longer knows precisely because of a
// Limitation, but could learn by reading it from the real nodes. They include overflow buckets.
func (m *Model) Vague() []*Bucket {
	return slices.DeleteFunc(m.allBuckets(), func(b *Bucket) bool {
		isNarrow := b.Margin <= 2*m.SizeOf(b).Rate.Tolerance() || m.Config.Limit(b.Limit).Sliding > 0 // the reported usage lacks the times of takes
		return !b.Unknown && isNarrow || m.hasUnsureEstimate(b)
	})
}

func (m *Model) hasUnsureEstimate(b *Bucket) bool {
	return slices.ContainsFunc(m.Reservations, func(r Reservation) bool {
		return !r.Expired && slices.ContainsFunc(r.Parts, func(p Part) bool { return p.Bucket == b.BucketID && p.unsure != "" && p.Estimate > 0 })
	})
}

// Resume sets a bucket that Vague has returned to the usage that all real nodes report, so that
// later decisions are checked exactly again. It reports false, and changes nothing, if the cause of
// the uncertainty persists.
func (m *Model) Resume(b *Bucket, used, previous int64) bool {
	tolerance := m.SizeOf(b).Rate.Tolerance()
	if m.hasShadowDebt(b, used) || m.Holds == nil && m.mayBeAbsent(b) && used <= Token+tolerance {
		return false
	}
	if used > 0 && m.mayStall(b) {
		return false
	}
	if b.mayCancel && used > m.SizeOf(b).Capacity*Token { // any copy from the second after the expiry may still cancel the debt
		return false
	}
	b.mayCancel = false
	if m.Config.Limit(b.Limit).Sliding > 0 {
		m.resumeSliding(b, used)
		return true
	}
	if b.Unknown {
		b.Previous = previous
	}
	b.Used = used
	b.Margin = min(used, tolerance)
	b.Unknown = false
	return true
}

// mayStall reports whether a bucket may have yet to lose the refill that StopAll allows for. The
// log of strict limits also has the ordinary buckets of a group's take, but not their clock. After
// a crash, such a bucket does not refill until the clock is back at the time of that take.
func (m *Model) mayStall(b *Bucket) bool {
	l := m.Config.Limit(b.Limit)
	return m.Now.Before(m.stalled) && m.Config.HasStrict() && l.Rate > 0 && !l.Strict
}
