package limiter

import (
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/plan"
	"github.com/openclaw/edge/node/refill"
)

// maxDeadSlots is how many slots that nobody writes to any more a bucket may keep before the
// key's owner starts a new generation.
const maxDeadSlots = 32

// maxStrictSlots is that number for a strict limit. It is high, because a coordinator that starts a generation just as it is replaced would
// discard the takes of its successor.
const maxStrictSlots = 1024

// sweep goes over one shard. It evicts expired buckets, also of one segment of those that are set aside. It reduces debts that are too large, and starts new
// generations of buckets with too many dead slots. While a member is not reachable, no bucket expires: that member may have taken from it.
func (n *Limiter) sweep(i int) {
	if !n.caughtUp.Load() {
		return // plans and limits may be yet to come
	}
	v := n.cfg.View()
	all := n.refill.State.Load().ReachesAll(v)
	coordinates, _ := n.Coordinates()
	s := &n.table.shards[i]
	n.sweepAside(i)
	visit := func(b row) {
		force := n.force.Load()
		l := limitOf(force, b.entry)
		if l == nil {
			if !n.editing.Load() && limitOf(n.force.Load(), b.entry) == nil {
				n.retire(n.force.Load(), b)
			}
			return
		}
		r := l.Reading()
		if b.customer.Flags&plan.WasErased != 0 && n.isErased(l.Erasure(b.key), l, &b.Bucket) {
			n.erase(b, l)
			return
		}
		if all && l.Expired(&b.Bucket, r) && !n.editing.Load() {
			if l.Window != crdt.NoWindow {
				n.outlast(&asideBucket{asideID: asideID{limit: l.Name, key: b.key, window: windowOf(&b.Bucket), policy: l.Policy}, Bucket: b.Bucket})
			}
			n.table.evict(b, l)
			s.tallyOf(l.Index).evictedFull++
			return
		}
		quiet := b.dirty != dirtyBucket && r-b.Touched >= crdt.Instant(n.cfg.Quiet) // until then, concurrent credits may still leave a surplus
		if (l.Held.Load() > int64(l.MaxBuckets)*7/8 || l.HasTooManySteps()) && quiet && mayForget(l, &b.Bucket, r, 0) {
			n.changed.note(b.segmentBit()) // after a restart, a stored copy might be refilled at a lower rate
			n.table.evict(b, l)            // before memory runs out: makeRoom looks for one to evict in a single shard only
			s.tallyOf(l.Index).evictedMemory++
			return
		}
		if b.Used() > l.Capacity && l.Window == crdt.NoWindow {
			b.Advance(&l.Definition, r)
			if b.Forgive(n.maxUsedNow(l)) {
				b.touch(dirtyBucket)
			}
		}
		if len(b.Slots()) > fewSlots && n.cameToRest(r-b.Touched) && n.owns(v, b.key) {
			b.touch(dirtyBucket)
		}
		if len(b.Slots()) > maxDeadSlots && n.regenerates(v, l, b.entry, coordinates) {
			b.Regenerate(&l.Definition, r)
			b.touch(dirtyBucket)
		}
		n.dropFullBackup(b, l)
	}
	for from, more := uint32(0), true; more; from += stride {
		more = s.walk(from, visit)
	}
}

// cameToRest tells whether this is the first sweep after takes from a bucket have stopped. Until then, nodes sent single slots of it. Now the key's owner
// sends the whole bucket once, so that all nodes have the same.
func (n *Limiter) cameToRest(untouched crdt.Instant) bool {
	since := untouched - crdt.Instant(n.cfg.Quiet)
	return since >= 0 && since <= crdt.Instant((shards+1)*sweepEvery)
}

// forgiveFor is how long after a partition the debts that it made are forgiven.
const forgiveFor = int64(time.Minute)

// maxUsedNow returns the most that may be used of a bucket now. Sweep forgives what is above it. Under open, each side of a partition
// refilled in full. So when it is over, a hot key owes what the other sides took, for as long as the partition lasted. What is beyond a
// lease of that is forgiven, and with it honest debts: nobody can tell them apart.
func (n *Limiter) maxUsedNow(l *Limit) crdt.Milli {
	now, whole, partitioned := n.refill.Local.Load(), n.allReachedSince.Load(), n.partitionedAt.Load()
	switch healing := l.Policy == crdt.Open && partitioned != 0 && now-partitioned <= forgiveFor; {
	case whole == 0 || !healing && now-whole < int64(n.cfg.Quiet):
		return math.MaxInt64 // another node may know of a larger plan
	case !healing:
		return l.MostUsed()
	}
	others := crdt.Milli(max(1, len(n.cfg.View().Members)-n.refill.State.Load().Absent()-1))
	return min(l.MostUsed(), l.Capacity+others*(l.Capacity+l.Rate.Fill(0, crdt.Instant(n.cfg.Lease))))
}

// noteAllReached records since when this node has been restored and synced, and has reached every member. If it has not for a lease, that
// counts as a partition. A start or a shorter gap leaves no debt that maxUsedNow would have to forgive.
func (n *Limiter) noteAllReached(v *gossip.View, a *refill.Authority, restored bool) {
	now, started := max(1, n.refill.Local.Load()), v.Phase == gossip.Synced && restored
	if started && a.Reachable > 0 && a.ReachesAll(v) {
		n.allReachedSince.CompareAndSwap(0, now)
		n.apartSince.Store(0)
		return
	}
	n.allReachedSince.Store(0)
	if started && !n.apartSince.CompareAndSwap(0, now) && now-n.apartSince.Load() >= int64(n.cfg.Lease) {
		n.partitionedAt.Store(now)
	}
}

// regenerates tells whether this node starts a new generation of a bucket with many slots.
func (n *Limiter) regenerates(v *gossip.View, l *Limit, e *entry, coordinates bool) bool {
	if l.Strict {
		return coordinates && len(e.Slots()) > maxStrictSlots
	}
	return n.mayRegenerate(v, e)
}

// mayRegenerate tells whether too many of the bucket's slots are dead, every member has been
// reachable for two leases, and this node owns the key by rendezvous hashing. A new generation discards
// the takes that its node has not heard of. Just after a start or a partition, these are more than the takes of one network delay.
func (n *Limiter) mayRegenerate(v *gossip.View, e *entry) bool {
	if since := n.allReachedSince.Load(); since == 0 || n.refill.Local.Load()-since < 2*int64(n.cfg.Lease) {
		return false
	}
	dead := len(e.Slots()) // but for one of each member: a writer that forgot the bucket opens another slot
	for _, m := range n.refill.State.Load().Expected(v) {
		if slices.ContainsFunc(e.Slots(), func(s crdt.Slot) bool { return uint64(s.Writer) == m.Writer }) {
			dead--
		}
	}
	return dead > maxDeadSlots && n.owns(v, e.key)
}

// owns tells whether this node is the owner of a key among the members that are expected to run.
func (n *Limiter) owns(v *gossip.View, key string) bool {
	return owner(&gossip.View{Members: n.refill.State.Load().Expected(v)}, key) == n.cfg.Node
}

// owner is the member that answers for a key. Nodes of the first release choose by this hash, too. With two owners, each would begin a
// generation, and takes between the two would be lost. (So it is not crdt.Rendezvous.)
func owner(v *gossip.View, key string) string {
	best, name := uint64(0), ""
	for i := range v.Members {
		if score := crdt.HashKey(v.Members[i].Node, key); name == "" || score > best {
			best, name = score, v.Members[i].Node
		}
	}
	return name
}
