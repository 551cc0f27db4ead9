package store

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// Inspect decodes a batch of a backup, adds it to the contents, and estimates what
// Collection.Restore would add to the heap.
func Inspect(c *Collection, batch []byte, made time.Time, theirs crdt.Readings, all *Contents) (need memory.Need, err error) {
	r := restoring{c, made, theirs, c.store.cfg.Refill.Readings()}
	in := new(crdt.Entry)
	err = eachEntry(&c.loader, batch, func(read *crdt.Entry) {
		c.inspect(read, all)
		*in = *read // reconcile may move the slots to c.newSlots, which the reader must not reuse
		if r.isFirstOfQuota(in) {
			need.Data += newQuotaBytes(in)
		} else if l, ok := r.prepare(in); ok && in.Bucket.WithinBounds(in.Bucket.IsQuota(), maxStrictReading) {
			need.Data += r.growth(l, in)
		}
	})
	return need, err
}

// isFirstOfQuota reports whether a bucket will be added to a quota that has none yet, as in a
// restore into an empty node. Its size then needs neither a conversion nor a search.
func (r *restoring) isFirstOfQuota(in *crdt.Entry) bool {
	l := r.store.InForce().Of(in.Limit, in.Policy)
	if l == nil || l.Window == crdt.NoWindow || l.Held.Load() > 0 {
		return false
	}
	return !l.Stale(&in.Bucket) && !hasNote(in) && !r.skips(l, in)
}

// growth merges a prepared bucket into a copy of the live one, and returns the difference in bytes.
func (r *restoring) growth(l *Limit, in *crdt.Entry) int64 {
	var live Handle
	merged := entry{keyLen: uint8(len(in.Key))}
	switch gen := in.Bucket.Gen; {
	case l != nil && r.holds(l.Holding(gen), in):
		if l.Window != crdt.NoWindow && !r.store.has(l.Holding(gen), keyOf(in)) {
			return newQuotaBytes(in)
		}
		r.reconcile(l.Holding(gen), in, r.made, crdt.Owed{})
		live = r.store.Open(l.Holding(gen), keyOf(in), Find)
	case l != nil && l.Holding(gen) == nil && l.HeldAt(gen, r.made): // its window has ended
		return 0
	default:
		merged.flags = setAside
		sh := r.store.lockShard(keyOf(in))
		live.row = r.store.findAside(r.store.active.Load(), sh, window{in.Limit, windowOf(&in.Bucket)}, keyOf(in), nil)
		if live.row.entry != nil { // nothing takes from it here, so it hardly grows
			live.Close()
			return 0
		}
	}
	defer live.Close()
	if live.Bucket == nil {
		merged.Bucket = in.Bucket.Clone()
		return merged.bytes()
	}
	merged.Bucket = live.Clone()
	before := merged.bytes()
	merged.Join(&in.Bucket)
	return max(0, merged.bytes()-before)
}

func (s *Store) has(l *Limit, key string) bool {
	b := s.lockRow(l, key)
	defer b.unlock()
	return b.entry != nil
}

// newQuotaBytes returns the heap for a quota's bucket whose key has no live one. It keeps at most
// its own slots, and gains those that record the restore, so no trial merge is needed.
func newQuotaBytes(in *crdt.Entry) int64 {
	slots := len(in.Bucket.Slots()) + restoreSlots
	if in.Bucket.ToppedUp() > 0 {
		slots++
	}
	bare := entry{keyLen: uint8(len(in.Key))}
	return bare.bytes() + int64(slots)*slotBytes
}
