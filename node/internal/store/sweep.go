package store

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/plan"
	"github.com/openclaw/edge/node/refill"
)

// SweepEvery paces the calls of Sweep: all shards in some 13 s.
const SweepEvery = 200 * time.Millisecond

// reach says when this node has reached all members. Times are readings of refill.Clock.Local.
type reach struct {
	allSince      atomic.Int64 // 0: still starting, or a member is not reached
	apartSince    atomic.Int64 // 0: still starting, or all members are reached
	partitionedAt atomic.Int64 // the last moment of a partition; 0: there was none
	lastSeries    uint32       // the newest series when a sweep last reached all; guarded by Store.editing
}

// Sweep goes over one shard. It evicts buckets that have expired or lapsed, reduces debts that are too large, and starts new generations of
// buckets with too many dead slots. While a member is not reachable, no active bucket expires: that member may have taken from it. The windows
// in which it went missing stay too, as this node's time may be wrong.
func (s *Store) Sweep(i int, coordinates bool) {
	if !s.CaughtUp() || !s.editing.TryLock() {
		return // plans and limits may be yet to come
	}
	defer s.editing.Unlock()
	v := s.cfg.View()
	all := s.cfg.Refill.State.Load().ReachesAll(v)
	if i == 0 {
		if last := s.releaseSeries(); all {
			s.reach.lastSeries = last
		}
	}
	visit := func(b row) {
		l := s.holder(b)
		if l == nil {
			if s.cfg.Time.Known() && (all || b.aside || b.series > s.reach.lastSeries) {
				s.review(b)
			}
			return
		}
		l, r := s.resolve(b, l), l.Reading()
		if b.customer.Flags&plan.WasErased != 0 && s.isErased(l.Erasure(b.key()), l, &b.Bucket) {
			s.erase(b)
			return
		}
		if all && s.hasExpired(l, &b.Bucket) {
			s.evict(b, l.First, l.Counts)
			b.shard.count(l, EvictedFull)
			return
		}
		quiet := b.dirty != dirtyBucket && r-b.Touched >= crdt.Instant(s.cfg.Quiet) // until then, concurrent credits may still leave a surplus
		if (l.Held.Load() > int64(l.MaxBuckets)*7/8 || l.HasTooManySteps()) && quiet && s.mayDrop(l, &b.Bucket, r, 0) {
			s.erase(b) // before memory runs out, as makeRoom searches one shard only. After a restart, a stored copy might be refilled at a lower rate
			b.shard.count(l, EvictedMemory)
			return
		}
		if b.Used() > l.Capacity && l.Window == crdt.NoWindow && !isLocks(l) {
			b.Advance(&l.Definition, r)
			if b.Forgive(s.maxUsedNow(l)) {
				b.touch(dirtyBucket)
			}
		}
		if len(b.Slots()) > fewSlots && s.cameToRest(r-b.Touched) && owner(s.cfg.Refill.State.Load().Expected(v), b.key()) == s.cfg.Node {
			b.touch(dirtyBucket)
		}
		if len(b.Slots()) > maxDeadSlots && s.regenerates(v, l, b.entry, coordinates) && b.Regenerate(&l.Definition, r) {
			b.touch(dirtyBucket)
		}
		if l.Backup == nil || s.backupLevel(b, l) >= l.Backup.Capacity {
			delete(b.shard.backup, b.place)
		}
	}
	for from, more := uint32(0), true; more; from += stride {
		more = s.shards[i].walk(from, visit)
	}
}

// cameToRest tells whether this is the first sweep after takes from a bucket have stopped. Until then, nodes sent single slots of it. Now the key's owner
// sends the whole bucket once, so that all nodes have the same.
func (s *Store) cameToRest(untouched crdt.Instant) bool {
	since := untouched - crdt.Instant(s.cfg.Quiet)
	return since >= 0 && since <= crdt.Instant((Shards+1)*SweepEvery)
}

// forgiveFor is how long after a partition the debts that it made are forgiven.
const forgiveFor = int64(time.Minute)

// maxUsedNow returns the most that may be used of a bucket now. Sweep forgives what is above it. Under open, each side of a partition
// refilled in full. So when it is over, a hot key owes what the other sides took, for as long as the partition lasted. What is beyond a
// lease of that is forgiven, and with it honest debts: nobody can tell them apart.
func (s *Store) maxUsedNow(l *Limit) crdt.Milli {
	now, whole, partitioned := s.cfg.Refill.Local.Load(), s.reach.allSince.Load(), s.reach.partitionedAt.Load()
	switch healing := l.Policy == crdt.Open && partitioned != 0 && now-partitioned <= forgiveFor; {
	case whole == 0 || !healing && now-whole < int64(s.cfg.Quiet):
		return math.MaxInt64 // another node may know of a larger plan
	case !healing:
		return l.MostUsed()
	}
	others := crdt.Milli(max(1, len(s.cfg.View().Members)-s.cfg.Refill.State.Load().Absent()-1))
	return min(l.MostUsed(), l.Capacity+others*(l.Capacity+l.Rate.Fill(0, crdt.Instant(s.cfg.Lease))))
}

// NoteReach records since when this node has been restored and synced, and has reached every member. If it has not for a lease, that
// counts as a partition. A start or a shorter gap leaves no debt that maxUsedNow would have to forgive.
func (s *Store) NoteReach(v *gossip.View, a *refill.Authority, restored bool) {
	now, started := max(1, s.cfg.Refill.Local.Load()), v.Phase == gossip.Synced && restored
	if started && a.Reachable > 0 && a.ReachesAll(v) {
		s.reach.allSince.CompareAndSwap(0, now)
		s.reach.apartSince.Store(0)
		return
	}
	s.reach.allSince.Store(0)
	if started && !s.reach.apartSince.CompareAndSwap(0, now) && now-s.reach.apartSince.Load() >= int64(s.cfg.Lease) {
		s.reach.partitionedAt.Store(now)
	}
}

// ReachedAllFor returns for how long this node has had all stored data and has reached every member, or 0 if it does not now.
func (s *Store) ReachedAllFor() time.Duration {
	since := s.reach.allSince.Load()
	if since == 0 {
		return 0
	}
	return time.Duration(max(1, s.cfg.Refill.Local.Load()-since))
}
