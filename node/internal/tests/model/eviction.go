package model

// At max_buckets, a node may evict a bucket with at most one token used, and serves a key without a
// bucket from an overflow bucket. Which keys that affects depends on a random hash. So the model
// calls Model.Holds to learn which of the permitted choices the node has made, and computes all
// amounts itself. The generated tests use so few keys that each has an overflow bucket to itself.

// Crowded reports whether a limit has ever had requests for more keys than max_buckets.
func (m *Model) Crowded(l Limit) bool {
	if m.crowded[l.Name] || l.MaxBuckets == 0 {
		return m.crowded[l.Name]
	}
	n := 0
	for id, a := range m.aside {
		if id.Limit == l.Name && a.requested && l.shows(id.location, m.Now) {
			n++
		}
	}
	for id, b := range m.buckets {
		if id.Limit == l.Name && b.requested {
			n++
		}
	}
	m.crowded[l.Name] = n > l.MaxBuckets
	return m.crowded[l.Name]
}

// MayBeFull reports whether a limit may have no room for another bucket.
func (m *Model) MayBeFull(l Limit) bool { return l.MaxBuckets > 0 && m.Crowded(l) }

// mayBeAbsent reports whether a node is permitted to have no bucket for a key after a request for it.
func (m *Model) mayBeAbsent(b *Bucket) bool {
	mayBeNearlyUnused := b.Unknown || b.Used <= Token+b.Margin
	return !b.Overflow && m.MayBeFull(*m.Config.Limit(b.Limit)) && !m.hasAccount(b) && mayBeNearlyUnused
}

func (m *Model) overflowOf(b *Bucket) *Bucket {
	id := b.BucketID
	id.Overflow = true
	if m.buckets[id] == nil {
		m.buckets[id] = &Bucket{BucketID: id, Keys: b.Keys}
	}
	return m.buckets[id]
}

// servedBy returns the bucket that has served a take or a charge of b's key: b, or its overflow bucket.
func (m *Model) servedBy(b *Bucket) *Bucket {
	b.requested = true
	m.FollowEvictions()
	switch {
	case !m.mayBeAbsent(b):
	case m.Holds == nil:
		m.Forget(b, Eviction)
	case b.Unknown:
		m.Forget(m.overflowOf(b), Eviction)
	case !m.Holds(b):
		m.Tally.Reached[OverflowUsed]++
		return m.overflowOf(b)
	}
	return b
}

// chargeRest charges the estimate that a renewal reserves again, and returns the updated part. If
// the charge goes to the overflow bucket, the part's estimate is reduced to what fits there.
func (m *Model) chargeRest(p Part) Part {
	b := m.bucketOf(p)
	if p.taken && p.Estimate > 0 && b != nil && !m.Config.Limit(b.Limit).exempts(b.Keys) {
		if b = m.servedBy(b); b.Overflow {
			p.Bucket = b.BucketID
			p.Estimate = min(p.Estimate, max(0, m.maxUsed(b)-b.Used)/Token)
		}
	}
	m.adjustPart(p, p.Estimate)
	return p
}

// FollowEvictions updates the used buckets that a node was permitted to evict. With one node, the
// model clears those that the node no longer holds. In a larger cluster, it cannot tell which are
// gone, so their usage becomes unknown.
func (m *Model) FollowEvictions() {
	isSingleNode := m.Holds != nil
	for _, b := range m.buckets {
		isUnused := b.Used+b.Margin == 0
		if isUnused || !m.mayBeAbsent(b) {
			continue
		}
		if !isSingleNode {
			m.Forget(b, Eviction)
			continue
		}
		if !m.Holds(b) && m.Tolerates(Eviction) {
			b.Used = 0
			b.Margin = 0
			b.evicted = true
		}
	}
}

// MayHaveEvicted records that the takes of one request have evicted buckets. Model.Holds only shows
// the state after the request, so the model cannot know which buckets each take found.
func (m *Model) MayHaveEvicted(requests []Request) {
	for _, v := range m.Predict(requests...).Verdicts {
		m.buckets[v.Bucket.BucketID].requested = true
	}
	for _, b := range m.Buckets() {
		if b.requested && m.mayBeAbsent(b) {
			b.evicted = true
			m.Forget(b, Eviction)
		}
	}
}

// MayUndoEvictions records that a node has read a snapshot or a backup, which may bring back the
// usage of an evicted bucket.
func (m *Model) MayUndoEvictions() {
	for _, b := range m.buckets {
		if b.evicted {
			m.Forget(b, Eviction)
		}
	}
}
