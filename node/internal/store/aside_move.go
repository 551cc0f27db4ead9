package store

import (
	"cmp"
	"time"

	"github.com/openclaw/edge/crdt"
)

// The functions in this file move a bucket between an active and an inactive series. Callers hold
// the lock of the key's shard.

// revive merges a copy of an inactive bucket into the active limit that takes it over, which is the
// parameter to. It returns the row if that has changed.
func (s *Store) revive(h *holders, sh *shard, to *Limit, r record) (changed row) {
	b := r.Clone()
	own := to.For(r.key)
	was := formerNaming(h, &r, to)
	switch owner := h.owners[r.name]; {
	case r.isQuota():
		if r.until > keptUntil(to) { // the new window starts at the same time but ends earlier, so keep the usage longer in case of a revert
			r.rename(to)
			s.noteSeries(seriesKeyOf(to, nil), r.note)
		}
	case owner != nil: // a lockout
		if s.wasReset(h, sh, &r) {
			return row{}
		}
		if to.Policy != r.clock {
			b = movedLock(to, r.Bucket, time.UnixMilli(r.until).Sub(s.now()))
		}
	case s.CaughtUp(): // a token bucket, whose capacity may have changed
		formerCapacity := b.Used() // if it is unknown, none of the usage counts as debt
		if r.capacity != 0 {
			formerCapacity = crdt.Milli(r.capacity - 1)
		}
		debt := max(0, b.Used()-formerCapacity)
		own.CarryDebt(&b, formerCapacity)
		if r.was != nil && r.was.Sliding > 0 && to.Sliding > 0 && r.was.Sliding != to.Sliding { // as in Limit.Adopt, the cells have the rest
			b.Forgive(debt)
		}
		s.refillAdapted(&b, &r, to)
		b.Mark = min(b.Mark, to.Reading()) // a former window shorter than a minute had a clock that ran ahead
		b.Touched = min(b.Touched, to.Reading())
	}
	if changesOwners(was, to, r.key) {
		handOver(h, &b, r.key, was, to, false)
	}
	if merged, learned := s.mergeLocked(sh, own, r.key, &b, fromStore); learned {
		return merged
	}
	return row{}
}

// movedLock converts a lockout and its announced retry time to the refill clock of another limit.
// The parameter left is the time until the lockout has ended and its escalation steps are forgotten.
func movedLock(to *Limit, old *crdt.Bucket, left time.Duration) crdt.Bucket {
	r := to.Reading()
	moved := crdt.NewBucket(r)
	steps, remembered := old.Steps(old.Mark)
	if locked := left - max(0, remembered-old.LockedFor(&to.Definition, old.Mark)); locked > 0 {
		moved.Lock(&to.Definition, r, locked)
	}
	if steps > 0 && left > 0 {
		moved.SetSteps(r, steps, left)
	}
	retry, waiting := old.Retry()
	sinceMark := max(remembered, old.LockedFor(&to.Definition, old.Mark)) - left
	if wait := time.Duration(retry-old.Mark) - sinceMark; retry != 0 && wait > 0 {
		moved.NoteRetry(&to.Definition, r, wait)
		if !waiting {
			moved.EndWait()
		}
	}
	return moved
}

// setAside merges a copy of a bucket into an inactive series. It returns the row if that has changed.
func (s *Store) setAside(h *holders, sh *shard, r record) (changed row) {
	b := s.findAside(h, sh, r.window, r.key, func(in *series) bool { return in.clock == r.clock && in.variant == r.variant })
	if b.entry != nil && r.Touched < b.ErasedBefore() {
		return row{}
	}
	if b.entry != nil && b.Touched < r.ErasedBefore() {
		b = s.erase(b)
	}
	learned := true
	if b.entry == nil {
		if s.active.Load().bySeries[s.update(r.seriesKey, nil).id] != nil { // that series is active, so use its never-active counterpart
			r.parked = true
		}
		in := s.update(r.seriesKey, nil)
		b = sh.insert(s.hash(r.key), in.counts, newEntry(r.key, in.id, segmentOf(r.name, r.key), *r.Bucket))
	} else {
		known := s.recordOf(b)
		r.parked = known.parked
		r.merge(known.note)
		learned, _ = b.Join(r.Bucket)
	}
	if b.entry == nil { // the shard is full
		return row{}
	}
	s.annotate(b, &r)
	if !learned {
		return row{}
	}
	s.resave(b)
	return b
}

// merge combines the notes of two copies of a bucket.
func (n *note) merge(o note) {
	n.until = max(n.until, o.until)
	n.capacity = max(n.capacity, o.capacity)
	n.keyNames = cmp.Or(n.keyNames, o.keyNames)
	n.was = cmp.Or(n.was, o.was)
	if n.since != 0 && (o.since == 0 || o.since > n.since) { // keep the later edit. A copy with since == 0 was still in use, so it counts as the latest
		n.since, n.stoppedAt = o.since, o.stoppedAt
	}
}

// findAside returns a key's bucket in the first inactive series of window w that match accepts. A
// nil match accepts all.
func (s *Store) findAside(h *holders, sh *shard, w window, key string, match func(*series) bool) (b row) {
	b.shard = sh
	s.catalog.has(w, func(in *series) bool {
		if h.bySeries[in.id] == nil && (match == nil || match(in)) {
			b = sh.find(s.hash(key), in.id, key)
		}
		return b.entry != nil
	})
	return b
}

// annotate marks a row as set aside, and stores r.note, which says since and until when the bucket
// is kept.
func (s *Store) annotate(b row, r *record) {
	if !b.is(setAside) {
		s.asideCount(r.Bucket).Add(1)
		if b.shard.notes == nil {
			b.shard.notes = map[uint32]note{}
		}
	}
	if !b.is(setAside) || b.shard.notes[b.pos] != r.note {
		b.flags |= setAside
		b.shard.notes[b.pos] = r.note
		s.resave(b)
		s.resaveSegment(int(b.segment) - 1) // the stored copy may have another note, or none
		if r.isQuota() {
			s.noteSeries(r.seriesKey, r.note)
		}
	}
}

// noteSeries sets the note of a series, unless its present note keeps its buckets for longer.
func (s *Store) noteSeries(key seriesKey, n note) {
	s.update(key, func(in *series) {
		if n.until > in.note.until || n.until == in.note.until && n.since > in.note.since {
			in.note = n
		}
	})
}
