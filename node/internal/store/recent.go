package store

import (
	"context"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/replica/delta"
)

// A batch for the journal differs from a delta in two ways. Its records are in batches of their
// own, as in the other entries of the journal. And its tombstones remove only what the journal has
// loaded before them, so that replaying a flood of keys needs no more memory than the flood did.

// maxBeside is the number of records that ends a batch for the journal, so that both fit into one
// of its entries.
const maxBeside = 256

// recentChanges implements delta.Recent for a family of buckets.
type recentChanges struct {
	deltas             // with buffers of its own
	loads  *Collection // the one that Replay's callback loads into
	rows   replayedRows
}

// replayedRows has the row.id of each bucket that the journal has loaded.
type replayedRows map[bucketID]uint32

func (d deltas) Recent() delta.Recent {
	own := &Collection{store: d.store, family: d.family, Cut: d.Cut, reservations: d.reservations, saver: saver{track: delta.Journal}}
	return &recentChanges{deltas: deltas{own}, loads: d.Collection, rows: replayedRows{}}
}

// journalEviction adds a tombstone to the next batch for the journal. It causes no write by itself.
func (s *Store) journalEviction(b row, l *Limit) {
	if c := s.changesOf(b); c.isJournaled && !l.Strict && len(c.gone) < maxTombstones {
		c.gone = append(c.gone, idOf(l.Name, b.key(), &b.Bucket))
	}
}

func (r *recentChanges) Next() bool {
	r.rows = nil
	count := 0
	if r.reservations != nil {
		count = r.reservations.Next(delta.Journal, int(r.family), r.store.markBucket)
	}
	r.eachShard(func(_ *shard, c *changes) {
		c.isJournaled = true
		count += c.Next(delta.Journal)
	})
	return count > 0
}

func (r *recentChanges) Save(maxBytes int, emit func(batch []byte, records [][]byte) error) error {
	p := r.newPacking([]uint64{math.MaxUint64}, maxBytes, nil)
	p.isDelta = true
	p.emit = func(_ int, batch []byte) error {
		records, _ := packRecords(p.beside)
		p.beside = nil
		return emit(batch, records)
	}
	var tombstones []bucketID
	r.eachShard(func(_ *shard, c *changes) {
		tombstones = append(tombstones, c.gone...)
		c.gone = nil
	})
	for some := range slices.Chunk(tombstones, crdt.MaxKey/tombstoneBytes) { // first, because a bucket may have been created again
		p.add(0, new(tombstoneOf(some...)), 0)
	}
	return p.run(context.Background(), r.walkMarked, func(b row) { r.copyRow(b) })
}

// addBeside is addWithRecords for the journal.
func (p *packing) addBeside(bucket *record, records []*reservations.Reservation) {
	if bucket != nil {
		p.add(0, bucket, 0)
	}
	p.beside = append(p.beside, records...)
	if len(p.beside) >= maxBeside {
		p.flush(0)
	}
}

func (r *recentChanges) Replay(load func() error) error {
	r.loads.replayed = r.rows
	defer func() { r.loads.replayed = nil }()
	return load()
}

// replay is Load for one entry of a batch from the journal.
func (c *Collection) replay(in *crdt.Entry, made time.Time, clock crdt.Readings) {
	if in.Limit == tombstoneName {
		for key := in.Key; len(key) >= tombstoneBytes; key = key[tombstoneBytes:] {
			c.evictReplayed(bucketID(binary.BigEndian.Uint64(key)))
		}
		return
	}
	c.store.handOverCopy(in, c.loader.Edition, c.loader.Set)
	c.load(in, made, clock, fromStore)
	l := c.store.InForce().Find(in.Limit)
	if l == nil {
		return
	}
	b := c.store.lockRow(l, keyOf(in))
	defer b.unlock()
	if b.entry != nil {
		c.replayed[idOf(l.Name, b.key(), &b.Bucket)] = b.id()
	}
}

// evictReplayed applies a tombstone. It spares a bucket that could not have been evicted early,
// because an administrative write may have journaled it between the eviction and its tombstone.
func (c *Collection) evictReplayed(id bucketID) {
	at, isLoaded := c.replayed[id]
	if !isLoaded {
		return
	}
	delete(c.replayed, id)
	c.visit(&c.store.shards[at>>localBits], []uint32{at & posMask}, func(b row) {
		l := c.store.holder(b)
		isSame := l != nil && familyOf(b.entry) == c.family && idOf(l.Name, b.key(), &b.Bucket) == id
		if isSame && b.Gen == l.First && b.ToppedUp() == 0 {
			c.store.evict(b, l.First, l.Counts)
		}
	})
}
