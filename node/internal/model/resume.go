package model

import "slices"

// Vague returns the buckets whose usage a tolerance has made uncertain, and that one reading from the nodes would make certain. They include overflow
// buckets.
func (m *Model) Vague() []*Bucket {
	return slices.DeleteFunc(m.allBuckets(), func(b *Bucket) bool {
		isNarrow := b.Margin <= 2*m.SizeOf(b).Rate.Tolerance() || m.Config.Limit(b.Limit).Sliding > 0 // a reading does not show the times of takes
		return !b.Unknown && isNarrow || m.hasUnsureEstimate(b)
	})
}

func (m *Model) hasUnsureEstimate(b *Bucket) bool {
	return slices.ContainsFunc(m.Reservations, func(r Reservation) bool {
		return !r.Expired && slices.ContainsFunc(r.Parts, func(p Part) bool { return p.Bucket == b.BucketID && p.unsure != "" && p.Estimate > 0 })
	})
}

// Resume continues a vague bucket from the usage that all nodes report, so that a tolerance does not excuse what happens later.
// It reports false if the tolerance still applies.
func (m *Model) Resume(b *Bucket, used, previous int64) bool {
	tolerance := m.SizeOf(b).Rate.Tolerance()
	if m.hasShadowDebt(b, used) || m.Holds == nil && m.mayBeAbsent(b) && used <= Token+tolerance {
		return false
	}
	if m.Config.Limit(b.Limit).Sliding > 0 {
		m.resumeSliding(b, used)
		return true
	}
	if b.Unknown {
		b.Previous = previous
	}
	b.Used, b.Margin, b.Unknown = used, min(used, tolerance), false
	return true
}
