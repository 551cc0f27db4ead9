package store

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/dropped"
	"github.com/openclaw/edge/node/limit"
)

// A bucket that no active limit holds is set aside: it stays in the table and in the stores, so that a revert finds it again. place decides its
// fate, whether it comes from an edit, a sweep, a store or a peer. The functions of this file need the lock of the key's shard.

const (
	asideFor = 30 * 24 * time.Hour // after the edit
	maxAside = 1 << 20             // buckets of quotas, and as many others. Keys with a top-up are kept beyond it
)

// recordOf returns an inactive bucket with its note, or else with that of its series.
func (s *Store) recordOf(b row) record {
	in := s.catalog.get(b.series)
	r := record{in.seriesKey, b.key(), &b.Bucket, note{since: ended, until: ended}}
	if b.aside {
		r.note = b.shard.notes[b.place]
	}
	if r.since == ended && s.isRecent(&in.note) {
		r.note = in.note
	} else if l := s.InForce().Find(r.name); l != nil && !b.aside {
		r.policy = l.Policy
	}
	return r
}

// isOver reports whether the limit that held a bucket would have forgotten it by now.
func (s *Store) isOver(n *note) bool { return n.until != 0 && s.now().UnixMilli() >= n.until }

// isRecent reports whether a note keeps its bucket.
func (s *Store) isRecent(n *note) bool {
	return n.since != 0 && !s.isOver(n) && s.now().UnixMilli()-n.since <= asideFor.Milliseconds()
}

// hasLapsed reports whether a bucket can no longer come back. Usage stays for as long as its top-up, which would otherwise be spent twice: even
// after its window has ended, a longer one with the same start brings the top-up back. A starting node may not know the top-ups yet.
func (s *Store) hasLapsed(r *record) bool {
	isEmpty := r.first == 0 && r.Used()+r.InWindow() == 0 && !r.HasSteps() && !r.RetainedAt(s.now()) && !holdsRefund(r)
	return isEmpty || r.first != windowOf(r.Bucket) || r.since != 0 && !s.isRecent(&r.note) && (r.first == 0 || s.CaughtUp() && !s.hasGrant(r))
}

// holdsRefund reports whether a token bucket that is set aside has been credited. Such buckets are not replicated, so without this one, the
// copies on other nodes would bring the refunded tokens back.
func holdsRefund(r *record) bool {
	return r.since != 0 && slices.ContainsFunc(r.Slots(), func(s crdt.Slot) bool { return s.Writer != 0 && s.P > 0 })
}

func (s *Store) hasGrant(r *record) bool {
	return r.first != 0 && s.cfg.Customers != nil && s.cfg.Customers.Granted(r.name, r.key, r.first) > 0
}

// claimant returns the limit in which an inactive bucket counts, or nil. Its key must be one that the limit can build: with hash: true, raw keys
// stay aside.
func (s *Store) claimant(h *holders, r *record) *Limit {
	l := h.holding(r.name, r.clock, r.first)
	switch owner := h.owners[r.name]; {
	case owner != nil && r.variant == meaningOf(owner): // also with another on_partition, which a quota's usage survives
		l = owner.Locks
	case owner != nil && r.variant != 0:
		return nil
	case l != nil && r.first != 0 && r.variant != keyOfLimit(l, nil).variant && !s.hasGrant(r) && cmp.Or(r.since, s.now().UnixMilli()) < l.Start().UnixMilli():
		return nil // that window has the same generation, but starts after the edit
	}
	if l == nil || isOutdated(l, r.key) {
		return nil
	}
	return l
}

// isOutdated reports whether a limit would count a key under another one.
func isOutdated(l *Limit, key string) bool { return !l.AsGiven && l.Stored(key) != key }

// place drops an inactive bucket, returns it to the limit that claims it, or keeps it aside. b is its row, or has only the shard if it is a copy.
// It returns the row that has learnt something, if any.
func (s *Store) place(h *holders, b row, r record) (learnt row) {
	to, starting := s.claimant(h, &r), !s.CaughtUp()
	noRoom := to == nil && (b.entry == nil || !b.aside) && s.asideCount(r.Bucket).Load() >= maxAside && !s.hasGrant(&r) && (r.first == 0 || !starting) &&
		(b.entry != nil || s.findAside(h, b.shard, r.window, r.key, nil).entry == nil)
	if lapsed := s.hasLapsed(&r) || noRoom; lapsed || s.isRecordErased(h, &r) {
		s.resaveSegment(segmentOf(r.name, r.key))
		if lapsed && !s.isOver(&r.note) && r.Used()+r.ToppedUp() > 0 {
			s.cfg.Dropped.Record(dropped.BucketLimitRemoved, "limit", r.name)
		}
		if l := h.Find(r.name); l != nil && b.entry != nil && r.since == ended {
			b.shard.count(l, EvictedFull)
		}
		return s.erase(b)
	}
	if b.entry != nil && to == nil && h.bySeries[b.series] == nil {
		s.annotate(b, &r)
		return row{}
	}
	r.Bucket = new(r.Clone())
	s.erase(b)
	// A starting node has yet to hear of resets, plans and top-ups. It serves what it can, and keeps a copy for FinishStart.
	if to != nil && (!starting || r.since == 0 && to.Policy == r.policy || !isLocks(to) && (r.since == 0 || s.isRecent(&r.note))) {
		learnt = s.revive(h, b.shard, to, r)
		if !starting || r.first != 0 && r.since != 0 {
			return learnt
		}
	}
	return s.setAside(h, b.shard, r)
}

// revive merges a copy of an inactive bucket into the series of its claimant.
func (s *Store) revive(h *holders, sh *shard, to *Limit, r record) (learnt row) {
	b, own := r.Clone(), to.For(r.key)
	switch owner := h.owners[r.name]; {
	case r.first != 0:
		if r.until > keptUntil(to) {
			s.noteSeries(keyOfLimit(to, nil), r.note)
		}
	case owner != nil:
		if usage := sh.find(s.hash(r.key), owner.Series, r.key); usage.entry != nil && r.since != 0 && usage.ResetAt() > r.since {
			return row{} // the key was reset while the limit had no lockout
		} else if to.Policy != r.clock {
			b = movedLock(to, r.Bucket, time.UnixMilli(r.until).Sub(s.now()))
		}
	case s.CaughtUp():
		limit.CarryDebt(own, &b, crdt.Milli(cmp.Or(r.capacity, int64(b.Used())+1)-1))
		b.Mark, b.Touched = min(b.Mark, to.Reading()), min(b.Touched, to.Reading()) // the clock of a short window is ahead
	}
	if b, changed := s.mergeLocked(sh, own, r.key, &b, fromStore); changed {
		return b
	}
	return row{}
}

// movedLock returns a lockout and its steps on the clock of other Locks. left is the time until both are over.
func movedLock(to *Limit, old *crdt.Bucket, left time.Duration) crdt.Bucket {
	r := to.Reading()
	moved := crdt.NewBucket(r)
	steps, remembered := old.Steps(old.Mark)
	if locked := left - max(0, remembered-old.LockedFor(&to.Definition, old.Mark)); locked > 0 {
		moved.Lock(&to.Definition, r, locked)
	}
	if steps > 0 {
		moved.SetSteps(r, steps, left)
	}
	return moved
}

// setAside merges a copy of a bucket into an inactive series.
func (s *Store) setAside(h *holders, sh *shard, r record) (learnt row) {
	b := s.findAside(h, sh, r.window, r.key, func(in *series) bool { return in.clock == r.clock && in.variant == r.variant })
	if b.entry != nil && r.Touched < b.ErasedBefore() {
		return row{}
	}
	if b.entry != nil && b.Touched < r.ErasedBefore() {
		b = s.erase(b)
	}
	changed := true
	if b.entry == nil {
		r.parked = r.parked || s.active.Load().bySeries[s.update(r.seriesKey, nil).id] != nil
		in := s.update(r.seriesKey, nil)
		b = sh.insert(s.hash(r.key), in.counts, newEntry(r.key, in.id, segmentOf(r.name, r.key), *r.Bucket))
	} else {
		known := s.recordOf(b)
		r.parked = known.parked
		changed, _ = b.Join(r.Bucket)
		r.until, r.capacity, r.keyNames, r.was = max(r.until, known.until), max(r.capacity, known.capacity), cmp.Or(r.keyNames, known.keyNames), cmp.Or(r.was, known.was)
		if r.since != 0 && (known.since == 0 || known.since > r.since) { // a copy without a note was in use most recently
			r.since, r.stoppedAt = known.since, known.stoppedAt
		}
	}
	if b.entry != nil {
		s.annotate(b, &r)
		if changed {
			s.resave(b)
			return b
		}
	}
	return row{}
}

// findAside returns a key's bucket in the first inactive series of a window that matches. match may be nil.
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

// annotate gives a row the note of a record.
func (s *Store) annotate(b row, r *record) {
	if !b.aside {
		s.asideCount(r.Bucket).Add(1)
		if b.shard.notes == nil {
			b.shard.notes = map[uint32]note{}
		}
	}
	if !b.aside || b.shard.notes[b.place] != r.note {
		b.aside, b.shard.notes[b.place] = true, r.note
		s.resave(b)
		if r.first != 0 {
			s.noteSeries(r.seriesKey, r.note)
		}
	}
}

// noteSeries makes a note that of a series, unless its own keeps buckets for longer.
func (s *Store) noteSeries(key seriesKey, n note) {
	s.update(key, func(in *series) {
		if n.until > in.note.until || n.until == in.note.until && n.since > in.note.since {
			in.note = n
		}
	})
}

// OpenAside is Open for a quota's bucket that is set aside. first is the first generation of its window. The handle has no Limit.
// holds selects among the windows of that minute by the second in which they start, unless it is nil or the key has a top-up.
func (s *Store) OpenAside(name string, first uint32, key string, holds func(second int) bool) Handle {
	w, h := window{name, first}, s.active.Load()
	all := holds == nil || s.hasGrant(&record{seriesKey: seriesKey{window: w}, key: key})
	b := s.findAside(cmp.Or(h.before, h), s.lockShard(key), w, key, func(in *series) bool { return all || holds(int(in.variant)) })
	if b.entry == nil || first == 0 {
		return Handle{row: b}
	}
	b = s.view(b, nil, key)
	return Handle{Bucket: &b.Bucket, store: s, row: b, opened: stateOf(&b.Bucket)}
}

// OpenAsideTokenBucket is OpenAside for a token bucket on a refill clock.
func (s *Store) OpenAsideTokenBucket(name string, clock crdt.Policy, key string) Handle {
	h := s.active.Load()
	b := s.findAside(cmp.Or(h.before, h), s.lockShard(key), window{name: name}, key, func(in *series) bool { return in.clock == clock && in.variant == 0 })
	if b.entry == nil {
		return Handle{row: b}
	}
	b = s.view(b, nil, key)
	return Handle{Bucket: &b.Bucket, store: s, row: b, opened: stateOf(&b.Bucket)}
}
