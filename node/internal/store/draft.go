package store

import (
	"maps"
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan"
)

// Draft holds the buckets in the working copy of the leader of strict limits. A Store with a Draft
// shares the table, its locks and its counters with the node's Store, but opens a private copy of
// each bucket. So nothing that it changes is read, gossiped or saved until the result of Pack has
// been committed and merged.
//
// The zero value is empty. A Draft and its Store are for one goroutine at a time.
type Draft struct {
	store   *Store
	buckets map[draftKey]*draftBucket
	opened  []*draftBucket // since the last Pack
}

type draftKey struct {
	series uint32
	key    string
}

type draftBucket struct {
	entry
	limit    *Limit // nil if the bucket is set aside
	setAside record // its series and note, if it is set aside
	merged   state  // the state of the table's bucket when it was last merged into this copy
	isOpened bool
	packedAs uint64 // the number of the last Pack that had the bucket
}

// WithDraft returns a view of the store that keeps its changes in d. Only opening buckets and
// taking from them goes through the draft.
func (s *Store) WithDraft(d *Draft) *Store {
	d.store, d.buckets = &Store{table: s.table, draft: d}, map[draftKey]*draftBucket{}
	return d.store
}

// DraftWriter returns the writer ID under which the node with ID w takes from a Draft. A draft
// needs slots of its own, because the node may change its ordinary slot in the same bucket meanwhile.
func DraftWriter(w crdt.Writer) crdt.Writer { return w ^ 1 }

// view returns the bucket to work on, given a key's row in the table. Caller holds the shard's lock.
func (s *Store) view(b row, l *Limit, key string) row {
	if s.draft == nil {
		return b
	}
	return s.draft.open(b, l, key)
}

// open returns a row whose entry is the draft's private copy of the bucket b, after merging b's
// latest state into that copy. l is nil for a bucket that belongs to no active limit.
func (d *Draft) open(b row, l *Limit, key string) row {
	if b.entry == nil && l != nil && d.buckets[draftKey{l.Series, key}] != nil { // the table has evicted it as unused
		b = d.store.create(b.shard, l, key, Admit)
	}
	if b.entry == nil {
		return b
	}
	if l != nil {
		l = d.store.resolve(b, l)
	}
	own := d.buckets[draftKey{b.series, key}]
	switch {
	case own == nil:
		// The private copy is marked as dirty below, so that row.touch never adds it to the changes
		// that gossip sends.
		own = &draftBucket{entry: newEntry(key, b.series, int(b.segment)-1, b.Clone())}
		own.dirty = dirtyBucket
		d.buckets[draftKey{own.series, own.key()}] = own
	case l != nil && b.customer.Flags&plan.WasErased != 0 && d.store.isErased(l.Erasure(key), l, &own.Bucket):
		own.Bucket = b.Clone() // the customer was erased, and PurgeErased does not remove the draft's copy
	case own.merged != stateOf(&b.Bucket):
		own.merge(l, b.Clone())
	}
	own.limit, own.merged = l, stateOf(&b.Bucket)
	if l == nil {
		own.setAside = d.store.recordOf(b)
	}
	if !own.isOpened {
		own.isOpened = true
		d.opened = append(d.opened, own)
	}
	return row{&own.entry, b.shard, b.pos}
}

func (b *draftBucket) merge(l *Limit, committed crdt.Bucket) {
	if l != nil && l.Window == crdt.NoWindow {
		at := max(b.Mark, committed.Mark)
		b.Advance(&l.Definition, at)
		committed.Advance(&l.Definition, at)
	}
	b.Join(&committed)
}

// slotIn returns the slot that the draft writes to. A private copy is released after each commit,
// and forgets which slot was its own. Opening a new one each time would make the bucket grow, so
// the draft continues its slot with the highest serial.
func (d *Draft) slotIn(b *crdt.Bucket) crdt.SlotID {
	id := crdt.SlotID{Writer: DraftWriter(d.store.cfg.Writer)}
	for _, s := range b.Slots() {
		if s.Writer == id.Writer && s.N > 0 && !s.IsNote() {
			id.Serial = max(id.Serial, s.Serial)
		}
	}
	if id.Serial == 0 {
		id.Serial = d.store.serial.Load()
	}
	return id
}

// Pack returns all buckets that were opened since the last call. The draft keeps them until Release
// is called with this number or a higher one.
func (d *Draft) Pack(number uint64) []byte {
	var packer crdt.Packer
	packer.Reset(d.store.InForce().Set.Edition)
	for _, b := range d.opened {
		b.isOpened, b.packedAs = false, number
		switch l := b.limit; {
		case l == nil:
			b.setAside.Bucket = &b.Bucket
			b.setAside.pack(&packer, math.MaxInt32)
		case !l.Stale(&b.Bucket):
			if l.Strict && !b.Folds() && len(b.Slots()) > maxStrictSlots {
				b.Regenerate(&l.Definition, l.Reading())
			}
			d.store.prepare(row{entry: &b.entry}, l)
			packer.Add(&l.Definition, b.key(), &b.Bucket, l.Reading(), math.MaxInt32)
		}
	}
	clear(d.opened)
	d.opened = d.opened[:0]
	return packer.Take(nil)
}

// Release forgets the private copies that were last packed with this number or a lower one. The
// table must already have their changes.
func (d *Draft) Release(number uint64) {
	maps.DeleteFunc(d.buckets, func(_ draftKey, b *draftBucket) bool { return !b.isOpened && b.packedAs <= number })
}
