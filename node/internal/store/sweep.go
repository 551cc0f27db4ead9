package store

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// SweepEvery is the interval between calls of Sweep. All shards are swept in about 13 s.
const SweepEvery = 200 * time.Millisecond

// reach records when this node has reached all members. Times are readings of refill.Clock.Local.
type reach struct {
	caughtUpAt    atomic.Int64 // when Begin was called
	allSince      atomic.Int64 // since when all members are reachable; 0 while starting, or while one is not
	apartSince    atomic.Int64 // since when a member is unreachable; 0 while starting, or while all are reachable
	partitionedAt atomic.Int64 // the last moment of a partition; 0: there was none
	mergedSince   atomic.Int64 // see NoteMerged; 0 while the buckets may lack usage
	trimAt        int64        // the earliest time for the next pass of Trim; guarded by Store.editing
	lastSeries    uint32       // the newest series ID at the last sweep that reached all members; guarded by Store.editing
}

// sweep is one call of Sweep.
type sweep struct {
	*Store
	view        *gossip.View
	reachesAll  bool
	coordinates bool // this node is the leader of strict limits
}

// Sweep visits the buckets of one shard. It evicts those that have expired or lapsed, reduces debts
// that are too large, and compacts buckets with too many slots of ended processes.
//
// While a member is unreachable, no active bucket expires, because that member may have taken from
// it. The buckets of the windows that were current when it went missing are kept too, because this
// node's time of day may be wrong, and those windows may not have ended.
func (s *Store) Sweep(i int, coordinates bool) {
	s.settleLosses()
	if !s.CaughtUp() || s.isRestoring.Load() || !s.editing.TryLock() {
		return // the table is being loaded, or plans or limits are still changing
	}
	defer s.editing.Unlock()
	w := sweep{Store: s, view: s.cfg.View(), coordinates: coordinates}
	w.reachesAll = s.cfg.Refill.State.Load().ReachesAll(w.view)
	if i == 0 {
		last := s.releaseSeries()
		if w.reachesAll {
			s.reach.lastSeries = last
		}
	}
	for from, more := uint32(0), true; more; from += stride {
		more = s.shards[i].walk(from, w.visit)
	}
	s.shards[i].shrink()
}

func (w *sweep) visit(b row) {
	l := w.holder(b)
	if l == nil {
		isSafe := w.reachesAll || b.is(setAside) || b.series > w.reach.lastSeries
		if isSafe && w.cfg.Time.Known() {
			w.holdPlace(b)
			w.review(b)
		}
		return
	}
	l = w.resolve(b, l)
	r := l.Reading()
	if !w.removes(b, l, r) {
		w.maintain(b, l, r)
	}
}

// removes removes an active bucket that is no longer needed, and reports whether it did.
func (w *sweep) removes(b row, l *Limit, r crdt.Instant) bool {
	isCrowded := l.Held.Load() > int64(l.MaxBuckets)*7/8 || l.HasTooManySteps() || w.Budget().IsFull(memory.Buckets(l.Name)) && !b.is(holdsPlace)
	hasExpired := w.reachesAll && !b.is(holdsPlace) && w.hasExpired(l, &b.Bucket)
	switch {
	case b.customer.Flags&plan.WasErased != 0 && w.isErased(l.Erasure(b.key()), l, &b.Bucket):
		w.erase(b)
	case hasExpired && w.awaitsPeers(b, l):
		b.Advance(&l.Definition, r)
		w.bury(b, l.Name) // the stored copies lack that refill
		return false
	case hasExpired:
		w.bury(b, l.Name)
		w.journalEviction(b, l)
		w.evict(b, l.First, l.Counts)
		b.shard.count(l, EvictedFull)
	case b.key() == limit.LossKey:
		return false
	case isCrowded && w.isQuiet(b, r) && w.mayDrop(l, &b.Bucket, r, 0):
		// Remove unused buckets before the limit is full, because evictOne searches only one shard.
		w.evictEarly(b, l)
	default:
		return false
	}
	return true
}

// isQuiet reports whether the takes and credits that other nodes made at the time of a bucket's
// last use have arrived. A credit may still leave a surplus.
func (s *Store) isQuiet(b row, r crdt.Instant) bool {
	return b.dirty != dirtyBucket && r-b.Touched >= crdt.Instant(s.cfg.Quiet)
}

// awaitsPeers reports whether an expired token bucket has to stay for one more sweep, after its
// refill has been recorded.
//
// A bucket is refilled when it is used, at the rate that applies then. So the node that lowers a
// customer's rate first refills the bucket, and sends it to its peers. It cannot do that once it
// has evicted the bucket, so by then each peer must have swept its own copy, and recorded that it
// is full.
func (w *sweep) awaitsPeers(b row, l *Limit) bool {
	return len(w.view.Members) > 1 && l.Window == crdt.NoWindow && !isLocks(l) && !l.Expired(&b.Bucket, b.Mark)
}

// maintain caps the debt of a bucket that stays, and compacts it or sends it to peers if that is due.
func (w *sweep) maintain(b row, l *Limit, r crdt.Instant) {
	if b.Used() > l.Capacity && l.Window == crdt.NoWindow && !isLocks(l) {
		b.Advance(&l.Definition, r)
		if b.Forgive(w.maxUsedNow(l)) || b.Used() > l.Capacity && w.checksDebts() {
			b.touch(dirtyBucket)
		}
	}
	// A sliding window is too large to send whole after each pause, and its cells are equal on all
	// nodes without that.
	mayDiffer := len(b.Slots()) > fewSlots && l.Sliding == 0
	if mayDiffer && w.cameToRest(r-b.Touched) && owner(w.cfg.Refill.State.Load().Expected(w.view), b.key()) == w.cfg.Node {
		b.touch(dirtyBucket)
	}
	if len(b.Slots()) > maxDeadSlots && w.regenerates(w.view, l, b.entry, w.coordinates) && b.Regenerate(&l.Definition, r) {
		b.touch(dirtyBucket)
	}
	if len(b.shard.backup) > 0 && (l.Backup == nil || w.backupLevel(b, l) >= l.Backup.Capacity) {
		delete(b.shard.backup, b.pos)
	}
}

// cameToRest reports whether this is the first sweep after the takes from a bucket have stopped.
// During the takes, nodes have sent only single slots. So one node (see the function owner) now
// sends the whole bucket once, to make all copies equal.
func (s *Store) cameToRest(untouched crdt.Instant) bool {
	since := untouched - crdt.Instant(s.cfg.Quiet)
	return since >= 0 && since <= crdt.Instant((Shards+1)*SweepEvery)
}

// checkDebtsFor is for how long after it has caught up a node checks its debts. That covers several
// sweeps, because peers may get its limits late.
const checkDebtsFor = int64(time.Minute)

// checksDebts reports whether token buckets that are in debt are sent to peers. A starting node
// accepts buckets from peers with older limits. If its own have a lower capacity, those peers then
// forgive the excess, but do not send the result. They do reply to a copy that lacks it; see
// Store.echo.
//
// The peers cannot send all that they adapt instead: a node that has yet to apply the edit would
// adapt such a bucket again, and forgive its debt too.
func (s *Store) checksDebts() bool {
	return s.cfg.Refill.Local.Load()-s.reach.caughtUpAt.Load() <= checkDebtsFor
}

// forgiveFor is for how long after a partition the debts that it has caused are forgiven.
const forgiveFor = int64(time.Minute)

// maxUsedNow returns the usage above which Sweep forgives the debt of a token bucket.
//
// Under on_partition: open, each side of a partition refills in full. When the sides meet, a busy
// key owes all that the other sides took, and would be denied for as long as the partition lasted.
// So for a while, its debt is capped at one capacity and one lease of refill for each other member.
// That also forgives debts from charges, which cannot be told apart.
func (s *Store) maxUsedNow(l *Limit) crdt.Milli {
	now := s.cfg.Refill.Local.Load()
	allSince := s.reach.allSince.Load()
	partitionedAt := s.reach.partitionedAt.Load()
	healing := l.Policy == crdt.Open && partitionedAt != 0 && now-partitionedAt <= forgiveFor
	switch {
	case allSince == 0 || !healing && now-allSince < int64(s.cfg.Quiet):
		return math.MaxInt64 // forgive nothing yet, because another node may know of a plan with a larger capacity
	case !healing:
		return l.MostUsed()
	}
	others := crdt.Milli(max(1, len(s.cfg.View().Members)-s.cfg.Refill.State.Load().Absent()-1))
	return min(l.MostUsed(), l.Capacity+others*(l.Capacity+l.Rate.Fill(0, crdt.Instant(s.cfg.Lease))))
}

// NoteReach records since when this node has been restored and synced, and has reached every
// member. A member that is unreachable for a lease counts as a partition. A start or a shorter gap
// leaves no debt that maxUsedNow would have to forgive.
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

// ReachedAllFor returns for how long this node has had all stored data and has reached every
// member, or 0 if it does not now.
func (s *Store) ReachedAllFor() time.Duration {
	since := s.reach.allSince.Load()
	if since == 0 {
		return 0
	}
	return time.Duration(max(1, s.cfg.Refill.Local.Load()-since))
}
