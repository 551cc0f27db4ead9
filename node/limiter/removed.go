package limiter

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

// A limit may be missing for a while: from a file that somebody mends, or on an older node, which does not know it yet. What was used
// of it still counts when it is back. So its buckets stay, in memory and in the stores, for a month. Nobody takes from
// them meanwhile, and gossip does not speak of them.

const (
	removedTTL         = crdt.Instant(30 * 24 * time.Hour) // of the refill clock, after the last take
	maxRemoved         = 1 << 20                           // buckets. With more, those that are swept next go at once
	maxRemovedPerLimit = 1_000_000                         // buckets of a limit that only a store has told of
)

// mayForgetRemoved tells whether a bucket of a limit that is not in force may go.
func mayForgetRemoved(l *Limit, b *crdt.Bucket) bool {
	r := l.Reading()
	return r-b.Touched > removedTTL || l.Expired(b, r)
}

// firstQuotaGen is below the generations of all windows but a lifetime. A bucket that refills would need years of restarts to get there.
const firstQuotaGen = 1 << 20

// loadRemoved keeps a stored bucket of a limit that is not in force.
func (b *Buckets) loadRemoved(in *crdt.Entry, horizon crdt.Instant) {
	n, key := b.n, string(in.Key)
	for i := 0; ; i++ {
		l := n.removedLimit(in, i)
		switch {
		case l == nil || l.Held.Load() >= maxRemovedPerLimit:
			n.dropForMemory(in.Limit)
			return
		case !in.Bucket.WithinBounds(true, horizon):
			n.dropInvalid(l)
			return
		case l.Removed && n.keepRemoved(l, key, &in.Bucket, in.Bucket.Gen < firstQuotaGen || i == 2):
			return
		}
	}
}

// removedLimit returns the i-th limit that can hold a bucket whose limit is not in force, or nil.
func (n *Limiter) removedLimit(in *crdt.Entry, i int) (l *Limit) {
	n.mu.Lock()
	defer n.mu.Unlock()
	next, d := n.force.Load(), crdt.Definition{Name: in.Limit, Policy: in.Policy, Present: crdt.Present{Idle: removedTTL}}
	switch {
	case in.Bucket.Gen >= firstQuotaGen:
		next, l = n.registry.AddRemovedWindow(next, d, i)
	case i == 0:
		next, l = n.registry.AddRemoved(next, d)
	}
	n.force.Store(next)
	return l
}

// keepRemoved adds a bucket to a limit that is not in force. Unless it is the last chance, it returns false if the key has a bucket of another
// window there. It never merges a copy from before an erasure with one that records the erasure. adoptReturned removes other erased copies.
func (n *Limiter) keepRemoved(l *Limit, key string, b *crdt.Bucket, last bool) bool {
	at := n.table.find(l, key)
	defer at.unlock()
	if at.entry != nil && at.Touched < b.ErasedBefore() {
		n.erase(at, l)
		at.entry = nil
	}
	switch {
	case at.entry == nil:
		at.shard.insert(n.table.hash(key), l, key, *b)
	case b.Touched < at.ErasedBefore():
		n.changed.note(at.segmentBit()) // a store has the erased copy: replace it
	case last || at.Gen/crdt.Generations == b.Gen/crdt.Generations:
		at.Join(b)
	default:
		return false
	}
	return true
}

// hasReturned tells whether a limit of next was not in force before, and has buckets from an earlier time.
func hasReturned(l *Limit, old, next *limit.InForce) bool {
	was := old.At(l.ID)
	return (was == nil || was.Removed) && slices.ContainsFunc(next.CountsOf(l), func(c *limit.Counts) bool { return c.Held.Load() > 0 })
}

// adoptReturned puts limits in force of which some are back. It gives their buckets the IDs of their windows, while all takes wait: one that
// found a bucket of another window would reset it. Peers are told what is left of the buckets. What changed last was told to some that had
// removed the limit, and each node has swept others of them: so all have the same again.
func (n *Limiter) adoptReturned(returned map[int]*Limit, next *limit.InForce) {
	type moved struct {
		to     *Limit
		key    string
		bucket crdt.Bucket
	}
	const allShards = 1<<shards - 1
	n.table.lock(allShards)
	defer n.table.unlock(allShards)
	n.putInForce(next)
	for i := range n.table.shards {
		s := &n.table.shards[i]
		var all []moved // a place may be taken by a bucket that has yet to move
		for place := uint32(1); place < s.next; place++ {
			b := s.row(place)
			from := knownLimitOf(next, b.entry)
			if from == nil || returned[from.Index] == nil {
				continue
			}
			switch to := returned[from.Index].Holding(b.Gen); {
			case to == nil:
			case n.isErased(to.Erasure(b.key), to, &b.Bucket): // without the limit, the names of the key's parts were not known
				n.erase(b, from)
			case to.ID == b.limit:
				if to.Sized() {
					to.For(b.key) // adds the caller's rate to Rates, by which a reset finds the bucket
				}
				b.touch(dirtyBucket)
			case to.Window != crdt.NoWindow:
				all = append(all, moved{to, b.key, b.Clone()})
				s.remove(place)
				from.Held.Add(-1)
			}
		}
		for _, m := range all {
			hash := n.table.hash(m.key)
			b := s.find(hash, m.to.ID, m.key)
			if b.entry != nil && b.Touched < m.bucket.ErasedBefore() {
				n.erase(b, m.to)
				b.entry = nil
			}
			if b.entry == nil {
				b = s.insert(hash, m.to, m.key, m.bucket)
			} else if m.bucket.Touched >= b.ErasedBefore() {
				b.Join(&m.bucket)
			}
			if b.entry != nil {
				b.touch(dirtyBucket)
			}
		}
	}
}
