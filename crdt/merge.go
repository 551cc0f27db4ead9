package crdt

// Expired reports whether a node may delete a bucket at the refill-clock reading r. A token bucket
// expires when it is full, has not been touched for the limit's idle time, and holds no metadata
// that is still needed (see reserved_slots.go). A quota's bucket expires when its window ends, no
// matter how long it has been idle.
func (d *Definition) Expired(b *Bucket, r Instant) bool {
	if d.Window != NoWindow {
		return d.Stale(b)
	}
	return d.Idle != 0 && r-b.Touched >= d.Idle && b.Full(d, r) && !d.retains(b, r)
}

// MergeAt returns the refill-clock reading at which to merge a peer's bucket. r is the local
// reading, and mark is the reading up to which the peer has refilled the bucket. The result is the
// later of the two, but at most maxAhead after r.
func MergeAt(r, mark, maxAhead Instant) Instant { return max(r, min(mark, r+maxAhead)) }

// Merge merges theirs, a peer's copy of a bucket, into mine, this node's copy. mine is nil if this
// node has no copy.
//
// Both copies are first refilled up to the refill-clock reading in the parameter at, as Join
// requires. An expired copy is not joined, because the other node may have deleted the bucket and
// started a new one, and the join would then have the takes of both copies but the refill of only
// one. The expiry of both copies is checked at the later of the two readings that they have been
// refilled to (Bucket.Mark).
//
// If replace is true, the caller must store theirs in place of mine. learnt and lacks have the same
// meaning as for Join.
func (d *Definition) Merge(mine, theirs *Bucket, at Instant) (replace, learnt, lacks bool) {
	theirs.Advance(d, at)
	later := theirs.Mark
	if mine != nil {
		later = max(later, mine.Mark)
	}
	switch {
	case d.Expired(theirs, later):
		return false, false, false
	case mine == nil || d.Expired(mine, later):
		return true, true, false
	}
	mine.Advance(d, at)
	learnt, lacks = mine.Join(theirs)
	return false, learnt, lacks
}
