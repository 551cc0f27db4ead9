package store

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// A limit exceeds max_buckets after an edit has lowered it, and after a start, which loads all
// that the stores and peers have. A new key only replaces one bucket, so Trim removes the excess.

// trimEvery is the least time between two passes of Trim, which may find nothing to evict.
const trimEvery = int64(Shards * SweepEvery)

// Trimmed is what Trim has evicted from one window of a limit.
type Trimmed struct {
	Limit        *Limit
	Unused, Used int // the buckets without usage, and with up to one token
}

// SetReserved must be called before NoteMerged. The function reports whether a key has a
// reservation whose usage is not known yet. It is called under a shard's lock.
func (s *Store) SetReserved(isReserved func(limit, key string) bool) { s.isReserved = isReserved }

// NoteMerged records whether the buckets have the usage of the cluster: the node has all stored
// data, is in the majority, and is not being synced. Only one side of a partition may trim, or a
// key could gain a token on each.
func (s *Store) NoteMerged(isMerged bool) {
	if isMerged {
		s.reach.mergedSince.CompareAndSwap(0, max(1, s.cfg.Refill.Local.Load()))
	} else {
		s.reach.mergedSince.Store(0)
	}
}

// Trim brings the limits that exceed max_buckets down to it, as far as the rule of evictOne allows.
func (s *Store) Trim() (all []Trimmed) {
	now, since := s.cfg.Refill.Local.Load(), s.reach.mergedSince.Load()
	if since == 0 || now-since < int64(s.cfg.Lease) || !s.editing.TryLock() {
		return nil
	}
	defer s.editing.Unlock()
	if now < s.reach.trimAt {
		return nil
	}
	for _, present := range s.InForce().All {
		for _, l := range []*Limit{present, present.Previous()} {
			if l == nil || !s.hasExcess(l) {
				continue
			}
			s.reach.trimAt = now + trimEvery
			t := Trimmed{Limit: l, Unused: s.trim(l, 0)}
			t.Used = s.trim(l, crdt.Token)
			if t.Unused+t.Used > 0 {
				all = append(all, t)
			}
		}
	}
	s.markLosses()
	return all
}

// hasExcess reports whether a limit has more than max_buckets buckets, apart from the mark of a loss.
func (s *Store) hasExcess(l *Limit) bool {
	excess := l.Held.Load() - int64(l.MaxBuckets)
	return excess > 1 || excess == 1 && !s.hasLossMark(l)
}

// trim evicts the excess of a limit among the buckets whose keys gain at most so much by that.
//
// Each shard loses the same part of those, because evictOne needs some in every shard. It loses
// its last ones, which are mostly the newest, so that shrink can release their chunks. Overflow
// buckets are no excess: a flood makes thousands, which could displace all others.
func (s *Store) trim(l *Limit, most crdt.Milli) (evicted int) {
	qualifies := func(b row) bool {
		r := l.Reading()
		isIdle := isCandidate(b, l, most) && !b.is(setAside) && s.isQuiet(b, r)
		return isIdle && s.mayEvict(b, l, r, most) && !s.isReserved(l.Name, b.key())
	}
	var candidates [Shards]int
	total, excess := 0, -int(l.MaxBuckets)
	s.walk(false, func(b row) {
		if b.series == l.Series && !limit.IsOverflow(b.key()) {
			excess++
		}
		if qualifies(b) {
			candidates[b.shard.number]++
			total++
		}
	})
	if excess <= 0 || total == 0 {
		return 0
	}
	var keep [Shards]int
	left := min(excess, total)
	for i, count := range candidates {
		loses := int(int64(left) * int64(count) / int64(max(1, total)))
		keep[i] = count - loses
		left -= loses
		total -= count
	}
	s.walk(false, func(b row) {
		if evicted == excess || !qualifies(b) {
			return
		}
		if keep[b.shard.number] > 0 {
			keep[b.shard.number]--
			return
		}
		s.evictEarly(b, l)
		evicted++
	})
	return evicted
}
