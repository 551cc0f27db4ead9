package store

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/replica/delta"
)

// A delta has the buckets that have changed, and a tombstone for each that was evicted. Merging a
// bucket with a copy from before its eviction would count usage that was refilled long ago. So a
// restore takes a bucket only from the writer's newest value that has the bucket or its tombstone.
//
// Tombstones are the key of an empty bucket of the limit tombstoneName:
//
//	┌───────────────────────────┬───────────────────────────┬─────
//	│ bucketID, big endian (8)  │ bucketID, big endian (8)  │ …
//	└───────────────────────────┴───────────────────────────┴─────
const (
	tombstoneName  = "!evicted" // no config file can name a limit so
	tombstoneBytes = 8

	noteName = "!note" // like tombstoneName, for delta.Request.Note

	// maxTombstones is how many a shard keeps for one delta. After more evictions, as in a flood of
	// keys, their segments are written whole.
	maxTombstones = 2048
)

// bucketID is a hash of an active bucket's limit, key and window. Its upper bits are the bucket's
// segment.
type bucketID uint64

func idOf(name, key string, b *crdt.Bucket) bucketID {
	return bucketID(crdt.Mix(xxhash.Sum64String(name), xxhash.Sum64String(key)) ^ uint64(windowOf(b)))
}

func (id bucketID) segment() int { return int(id / segmentSpan) }

// changes is what a shard has for the deltas of one family. The shard's lock guards it.
type changes struct {
	delta.Marks
	tombstones []bucketID // of the present delta
	evicted    []bucketID // since that was started
	isInUse    bool       // a delta has been started; a table that is never saved needs no tombstones

	gone        []bucketID // the tombstones for the journal
	isJournaled bool       // isInUse for the journal
}

func (s *Store) changesOf(b row) *changes { return &s.changes[b.shard.number][familyOf(b.entry)] }

// mark puts a bucket into the next delta, and into the journal.
func (s *Store) mark(b row) { s.changesOf(b).Add(b.pos) }

// markDirty is mark for a bucket in shard.dirty, which can stay there for several deltas. It marks
// each change once.
func (s *Store) markDirty(b row) {
	if !b.is(marked) {
		b.flags |= marked
		s.mark(b)
	}
}

// markBucket is mark for the present bucket of a key, if it has one.
func (s *Store) markBucket(name, key string) {
	l := s.InForce().Find(name)
	if l == nil {
		return
	}
	b := s.lockRow(l, key)
	defer b.shard.mu.Unlock()
	if b.entry != nil {
		s.mark(b)
	}
}

// bury makes the next snapshot remove the stored copies of a bucket, which must not be set aside.
// name is that of its limit.
func (s *Store) bury(b row, name string) {
	if b.is(buried) {
		return
	}
	b.flags |= buried
	c := s.changesOf(b)
	if len(c.evicted) == maxTombstones || !c.isInUse {
		s.resaveSegment(int(b.segment) - 1)
		return
	}
	c.evicted = append(c.evicted, idOf(name, b.key(), &b.Bucket))
	var sets segmentSets
	sets.add(b.entry)
	s.markUnsaved(sets)
}

// Deltas returns the deltas of a collection.
func Deltas(c *Collection) delta.Collection { return deltas{c} }

type deltas struct{ *Collection }

// eachShard calls visit under the lock of each shard, after it has marked the changes that gossip
// has not drained yet.
func (d deltas) eachShard(visit func(*shard, *changes)) {
	for i := range d.store.shards {
		d.visitShard(i, visit)
	}
}

func (d deltas) visitShard(i int, visit func(*shard, *changes)) {
	sh := &d.store.shards[i]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for _, pos := range sh.dirty {
		d.store.markDirty(sh.row(pos))
	}
	visit(sh, &d.store.changes[i][d.family])
}

func (d deltas) Next() (size int, whole uint64) {
	if d.reservations != nil {
		size = typicalRecord * d.reservations.Next(delta.Snapshots, int(d.family), d.store.markBucket)
	}
	d.eachShard(func(_ *shard, c *changes) {
		c.isInUse = true
		c.tombstones, c.evicted = c.evicted, nil
		size += d.sizes.Of(c.Next(delta.Snapshots)) + tombstoneBytes*len(c.tombstones)
	})
	whole = d.store.whole[d.family].Swap(0)
	d.store.unsaved[d.family].Or(whole)
	return size, whole
}

func (d deltas) Save(ctx context.Context, requests []delta.Request, maxBytes int, emit func(request int, batch []byte) error) error {
	sets := make([]uint64, len(requests))
	for k := range requests {
		sets[k] = requests[k].Segments
	}
	p := d.newPacking(sets, maxBytes, emit)
	p.isDelta = true
	var tombstones []bucketID
	d.eachShard(func(_ *shard, c *changes) { tombstones = append(tombstones, c.tombstones...) })
	for k, set := range sets { // tombstones come first, so that they do not hide a bucket that was created again
		p.add(k, new(carrierOf(noteName, requests[k].Note)), 0)
		own := slices.DeleteFunc(slices.Clone(tombstones), func(id bucketID) bool { return set>>id.segment()&1 == 0 })
		for some := range slices.Chunk(own, crdt.MaxKey/tombstoneBytes) {
			p.add(k, new(tombstoneOf(some...)), 0)
		}
	}
	return p.run(ctx, d.walkMarked, func(b row) {
		if l := d.store.holder(b); !d.copyRow(b) && l != nil { // it has expired, and is about to be evicted
			d.addCopy(b, tombstoneOf(idOf(l.Name, b.key(), &b.Bucket)))
		}
	})
}

func tombstoneOf(ids ...bucketID) record {
	var key []byte
	for _, id := range ids {
		key = binary.BigEndian.AppendUint64(key, uint64(id))
	}
	return carrierOf(tombstoneName, key)
}

// walkMarked is a walker for the buckets of the present delta and those that have changed since.
func (d deltas) walkMarked(visit func(row), goOn func() bool) {
	for i := range d.store.shards {
		var positions []uint32
		d.visitShard(i, func(_ *shard, c *changes) { positions = c.Items(d.track) })
		for some := range slices.Chunk(positions, stride) {
			d.visit(&d.store.shards[i], some, visit)
			if !goOn() {
				return
			}
		}
	}
}

// visit calls f for the buckets at up to stride positions of a shard.
func (c *Collection) visit(s *shard, positions []uint32, f func(row)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries := make([]*entry, 0, stride)
	for _, pos := range positions {
		entries = append(entries, s.at(pos))
	}
	c.loaded += prefetchEntries(entries)
	for _, pos := range positions {
		if b := s.row(pos); b.live() {
			f(b)
		}
	}
}

func (d deltas) NewReader() delta.Reader {
	r := new(chainReader)
	for i := range r.newest {
		r.newest[i] = map[bucketID]uint64{}
	}
	return func(v delta.Value, load func() error) ([]byte, error) {
		r.Value = v
		r.noteOfValue = nil
		d.chain = r
		defer func() { d.chain = nil }()
		err := load()
		return r.noteOfValue, err
	}
}

// chainReader selects the buckets and records to load from the bases and deltas of one writer. It
// is nil for a batch that belongs to no chain.
type chainReader struct {
	delta.Value        // the one that is being loaded
	noteOfValue []byte // its delta.Request.Note

	// newest has the sequence number of the newest delta with each bucket or its tombstone, and with
	// each hash of a record's ID. It is divided by bucketID.segment, so that the part that a base
	// needs fits into the CPU's cache.
	newest [limit.Segments]map[bucketID]uint64
}

// admits reports whether an entry is a bucket that has to be loaded.
func (r *chainReader) admits(in *crdt.Entry) bool {
	switch {
	case r == nil:
		return in.Limit != tombstoneName && in.Limit != noteName
	case in.Limit == noteName:
		r.noteOfValue = slices.Clone(in.Key)
		return false
	case in.Limit == tombstoneName:
		for key := in.Key; len(key) >= tombstoneBytes; key = key[tombstoneBytes:] {
			r.note(bucketID(binary.BigEndian.Uint64(key)))
		}
		return false
	}
	id := idOf(in.Limit, keyOf(in), &in.Bucket)
	isAside := hasNote(in) // such a bucket is removed by writing its segment whole
	return r.wants(id.segment()) && (isAside || r.isNewest(id))
}

// wants reports whether the items of a segment are taken from the present value.
func (r *chainReader) wants(segment int) bool {
	return r == nil || !r.IsDelta || r.Segments>>segment&1 == 1
}

// isNewest reports whether no newer delta has an item of the present value. If so, the item hides
// its older copies.
func (r *chainReader) isNewest(id bucketID) bool {
	if r == nil {
		return true
	}
	if r.newest[id.segment()][id] > r.Sequence {
		return false
	}
	if r.IsDelta {
		r.note(id)
	}
	return true
}

func (r *chainReader) note(id bucketID) {
	newest := r.newest[id.segment()]
	newest[id] = max(newest[id], r.Sequence)
}
