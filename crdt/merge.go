package crdt

// Expired tells whether a node may forget a bucket at reading r: nothing is used of it, and nobody has touched it for the
// limit's idle time. A bucket of a quota expires with its window, however long nobody asks for it.
func (d *Definition) Expired(b *Bucket, r Instant) bool {
	if d.Window != NoWindow {
		return d.Stale(b)
	}
	return d.Idle != 0 && r-b.Touched >= d.Idle && b.Full(d, r) && !d.retains(b, r)
}

// MergeAt is the reading at which a node whose clock shows r merges what another node marked: the later of both, but no more
// than maxAhead beyond r.
func MergeAt(r, mark, maxAhead Instant) Instant { return max(r, min(mark, r+maxAhead)) }

// Merge merges another node's copy of a bucket, theirs, into this node's, mine; nil if this node has none.
//
// Both are refilled up to the reading at first, as Join asks for. An expired copy is not joined: the other node may have
// forgotten the bucket and begun a new one. Joined, the two would have the takes of both, but the refill of only one. Each copy
// is judged by the later mark of both.
//
// replace: the caller has to put theirs in the place of mine. learnt and lacks are those of Join.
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
