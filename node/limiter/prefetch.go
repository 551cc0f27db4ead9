package limiter

import (
	"unsafe"

	"github.com/openclaw/edge/crdt"
)

// In a large table, finding a bucket is three cache misses in a row, and half the cost of merging it. The misses of several buckets
// overlap only if no lock is taken between them. So Join reads a few entries ahead, and looks them all up before it merges any.
const aheadEntries = 8

// readAhead returns the next entries of the batch, also if an error follows them.
func (b *Buckets) readAhead() ([]crdt.Entry, error) {
	for i := range b.ahead {
		e, err := b.reader.Next()
		if e == nil {
			return b.ahead[:i], err
		}
		b.ahead[i] = *e
	}
	return b.ahead[:], nil
}

// prefetch loads the buckets of entries into the CPU's cache.
func (b *Buckets) prefetch(entries []crdt.Entry) {
	if len(entries) < 2 {
		return
	}
	t, l := b.n.table, b.n.force.Load().Of(entries[0].Limit, entries[0].Policy)
	var hashes [aheadEntries]uint64
	var limits [aheadEntries]uint16
	var locked uint64
	for i := range entries {
		if e := &entries[i]; i > 0 && e.Limit != entries[i-1].Limit {
			l = b.n.force.Load().Of(e.Limit, e.Policy)
		}
		if l != nil {
			limits[i] = l.ID
		}
		hashes[i] = t.hash(keyOf(&entries[i]))
		locked |= 1 << shardNumber(hashes[i])
	}
	t.lock(locked)
	for i := range entries {
		t.shard(hashes[i]).find(hashes[i], limits[i], keyOf(&entries[i]))
	}
	t.unlock(locked)
}

// keyOf returns an entry's key without copying it. It is part of the batch, so it must not be kept: shard.insert makes a copy.
func keyOf(e *crdt.Entry) string { return unsafe.String(unsafe.SliceData(e.Key), len(e.Key)) }
