package store

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/replica/delta"
	"github.com/openclaw/edge/persist/snapshot"
)

const (
	maxSavedSet = 32 << 10 // the largest set of limits, in bytes, that each batch includes; see noteEarlier
	packAtOnce  = 16       // how many segments one walk over the table packs; each needs memory for a batch

	// workAtOnce is how long Save works before it sleeps for twice as long. On a machine with few
	// processors, requests wait while it works. An urgent snapshot, the one at shutdown and the
	// journal do not sleep.
	workAtOnce = 150 * time.Microsecond

	// In an idle process, any sleep lasts a millisecond. If requests have another processor, Save
	// works for half of the time that it has slept, up to mostWorkAtOnce.
	mostWorkAtOnce = 600 * time.Microsecond
)

// saver has the state of Save and Load, which run on another goroutine than gossip.
type saver struct {
	track  delta.Track
	copies []rowCopy // made under a shard's lock, and encoded outside it
	sizes  delta.Sizes
	loader crdt.Unpacker
	chain  *chainReader // set while Load reads a value of a chain
	pieces []byte       // see loadPiece

	segmentBytes int // the mean size of the segments that were saved last; keys are spread evenly

	newSlots [8]crdt.Slot // holds the slots of a restored quota until the table has copied them

	replayed replayedRows // set while Load reads a batch from the journal
}

type rowCopy struct {
	record
	segment uint8
	bucket  crdt.Bucket
	room    [4]crdt.Slot // holds the slots, so that most copies need no allocation
	records []*reservations.Reservation
}

// Save packs the buckets of some segments. That includes full ones: otherwise an older snapshot,
// from before a credit, would be all that is known.
func (c *Collection) Save(ctx context.Context, which []int, maxBytes int, emit func(segment int, batch []byte) error) error {
	for some := range slices.Chunk(which, packAtOnce) {
		sets := make([]uint64, len(some))
		var all uint64
		for k, segment := range some {
			sets[k] = 1 << segment
			all |= sets[k]
		}
		p := c.newPacking(sets, maxBytes, func(k int, batch []byte) error { return emit(some[k], batch) })
		for k := range p.batches {
			p.batches[k].Grow(min(c.segmentBytes, maxBytes) * 17 / 16)
		}
		if err := p.run(ctx, c.walkSegments(all), func(b row) { c.copyRow(b) }); err != nil {
			return err
		}
		c.segmentBytes = max(0, p.bytes) / len(some)
	}
	return nil
}

// packing is one walk over the table. It fills a batch for each of several sets of segments.
type packing struct {
	*Collection
	batches  []openBatch
	isDelta  bool
	attached RecordCopies // nil without AttachRecords
	maxBytes int
	emit     func(set int, batch []byte) error
	buf      []byte
	err      error
	beside   []*reservations.Reservation // for the journal, the records that go with the open batch

	records, bytes int // so far
}

type openBatch struct {
	crdt.Packer
	segments uint64
	limits   *crdt.Set // nil once they were added
}

func (c *Collection) newPacking(sets []uint64, maxBytes int, emit func(set int, batch []byte) error) *packing {
	p := &packing{Collection: c, batches: make([]openBatch, len(sets)), maxBytes: maxBytes, emit: emit}
	for k, set := range sets {
		p.batches[k].segments = set
		p.flush(k)
	}
	return p
}

// flush emits a batch unless it is empty, and begins the next one.
func (p *packing) flush(k int) {
	b := &p.batches[k]
	p.buf = b.Take(p.buf[:0])
	if len(p.buf)+len(p.beside) > 0 && p.err == nil {
		p.bytes += len(p.buf)
		p.err = p.emit(k, p.buf)
	}
	b.limits = p.store.InForce().Set
	b.Reset(b.limits.Edition)
}

// add adds a bucket to the k-th batch, and leaves room for so many bytes behind it.
func (p *packing) add(k int, r *record, room int) {
	b := &p.batches[k]
	if b.limits != nil && len(b.limits.Bytes()) < min(maxSavedSet, p.maxBytes/4) {
		b.Set(b.limits)
	}
	b.limits = nil
	for !r.pack(&b.Packer, p.maxBytes-room) { // an empty batch accepts a bucket of any size
		p.flush(k)
	}
}

// A walker calls visit for some buckets, under their shard's lock. After each stride it calls goOn,
// with no lock held, and stops if that returns false.
type walker func(visit func(row), goOn func() bool)

// run calls copyRow for the buckets of the walk that belong into a batch, packs the copies, and
// emits all batches.
func (p *packing) run(ctx context.Context, walk walker, copyRow func(row)) error {
	var wanted uint64
	for k := range p.batches {
		wanted |= p.batches[k].segments
	}
	visit := func(b row) {
		if wanted>>(b.segment-1)&1 == 1 && familyOf(b.entry) == p.family {
			copyRow(b)
		}
	}
	if p.reservations != nil {
		p.attached = p.reservations.Copy(p.track, int(p.family), func(g Segment) bool { return wanted&g.bit() != 0 }, p.isDelta)
	}
	began, share := time.Now(), workAtOnce
	p.copyStrides(walk, visit, func() bool {
		p.addCopies()
		if worked := time.Since(began); worked > share && !p.isUrgent(ctx) {
			asleep := time.Now()
			time.Sleep(2 * (workAtOnce + worked - share))
			began = time.Now()
			if runtime.GOMAXPROCS(0) > 1 {
				share = min(max(workAtOnce, began.Sub(asleep)/2), mostWorkAtOnce)
			}
		}
		p.err = cmp.Or(p.err, ctx.Err())
		return p.err == nil
	})
	if p.attached != nil {
		for g, records := range p.attached.End() {
			p.addWithRecords(int(g%limit.Segments), nil, records)
		}
	}
	for k := range p.batches {
		p.flush(k)
	}
	p.sizes.Note(p.records, max(0, p.bytes))
	return p.err
}

func (p *packing) isUrgent(ctx context.Context) bool {
	return p.track == delta.Journal || p.store.cfg.Refill.Stopping() || snapshot.IsUrgent(ctx)
}

func (p *packing) addCopies() {
	for i := range p.copies {
		one := &p.copies[i]
		p.addWithRecords(int(one.segment), &one.record, one.records)
	}
	p.copies = p.copies[:0]
}

// addWithRecords adds a bucket, which may be nil, and its records to the batches of their segment.
// They share one value, unless the records alone would fill half of it.
func (p *packing) addWithRecords(segment int, bucket *record, records []*reservations.Reservation) {
	if p.track == delta.Journal {
		p.addBeside(bucket, records)
		return
	}
	var batches [][]byte
	room := 0
	if len(records) > 0 {
		batches, room = packRecords(records)
	}
	for k := range p.batches {
		if p.batches[k].segments>>segment&1 == 0 {
			continue
		}
		if bucket != nil {
			p.add(k, bucket, min(room, p.maxBytes/2))
			p.records++
		}
		p.addRecords(k, segment, batches)
		p.bytes -= room // Collection.sizes is about buckets
	}
}

// copyStrides runs a walk, and holds the lock of p.Cut while that visits each group of buckets.
func (p *packing) copyStrides(walk walker, visit func(b row), goOn func() bool) {
	if p.Cut == nil {
		walk(visit, goOn)
		return
	}
	p.Cut.Lock()
	defer p.Cut.Unlock()
	walk(visit, func() bool {
		for i := range p.copies {
			one := &p.copies[i]
			p.Cut.Copied(one.name, one.key, &one.bucket)
			if p.attached != nil {
				one.records = p.attached.Of(one.name, one.key, &one.bucket)
			}
		}
		p.Cut.Unlock()
		defer p.Cut.Lock()
		return goOn()
	})
}

// addCopy adds a record to c.copies, with a copy of its bucket.
func (c *Collection) addCopy(b row, r record) *rowCopy {
	c.copies = append(slices.Grow(c.copies, 2*stride-len(c.copies)), rowCopy{record: r, segment: b.segment - 1, bucket: *r.Bucket})
	one := &c.copies[len(c.copies)-1]
	one.Bucket = &one.bucket
	if len(r.Slots()) > len(one.room) || r.HasCells() {
		one.bucket = r.Clone()
	}
	one.MoveInto(one.room[:])
	return one
}

// copyRow copies a bucket, and returns false if it holds nothing that has to be saved. If an edit
// has shortened a quota's window, the bucket is copied a second time, as set aside, because a
// revert needs its usage after the shorter window has ended.
func (c *Collection) copyRow(b row) bool {
	before := len(c.copies)
	s, l := c.store, c.store.holder(b)
	if l != nil {
		if l = s.resolve(b, l); s.hasExpired(l, &b.Bucket) {
			return false
		}
		s.prepare(b, l)
		saved := c.addCopy(b, record{seriesKey{window: window{name: l.Name}}, b.key(), &b.Bucket, note{policy: l.Policy}})
		if !s.isEstimate(l) { // refill all copies to the same time, which then encodes in one byte
			saved.Advance(&l.Definition, l.Reading())
		}
	}
	if l == nil || l.Window != crdt.NoWindow {
		if r := s.recordOf(b); (l == nil || r.since != ended) && !s.hasLapsed(&r) { // a restore would add lapsed usage to a live bucket
			c.addCopy(b, r)
		}
	}
	if len(c.copies) == before {
		return false
	}
	b.flags &^= buried
	return true
}

// storedMargin is how far the refill time (Mark) of a stored bucket may be ahead of the refill
// clock that was saved with it.
const storedMargin = crdt.Instant(time.Hour)

// Load merges a batch that Save made.
func (c *Collection) Load(batch []byte, made time.Time, clock crdt.Readings) error {
	if c.family == withCells {
		c.store.hasCells.Store(true)
	}
	c.pieces = nil
	var invalid error
	var isNews bool  // the latest bucket, which the next records belong to, has changed the table
	var noted uint64 // the segments that c.reservations knows to be in this batch
	err := c.eachByShard(batch, func(in *crdt.Entry) {
		c.store.noteEarlier(c.loader.Set)
		if c.replayed != nil {
			c.replay(in, made, clock)
			return
		}
		if in.Limit == recordsName {
			invalid = cmp.Or(invalid, c.loadPiece(in.Key, made, clock, isNews))
			return
		}
		isNews = false
		if !c.chain.admits(in) {
			return
		}
		if number := segmentOf(in.Limit, keyOf(in)); c.reservations != nil && noted>>number&1 == 0 {
			noted |= 1 << number
			c.reservations.NoteValue(c.origin(number, made, clock))
		}
		c.store.handOverCopy(in, c.loader.Edition, c.loader.Set)
		isNews = c.load(in, made, clock, fromStore)
	})
	return cmp.Or(err, invalid)
}

// eachEntry visits the entries of a batch. As in readAhead, the memory of an entry's slots is
// reused for the next one, so visit must clone a bucket that it keeps.
func eachEntry(reader *crdt.Unpacker, batch []byte, visit func(*crdt.Entry)) error {
	var in crdt.Entry
	err := reader.Open(batch)
	for err == nil {
		var ok bool
		if ok, err = reader.NextInto(&in); ok {
			visit(&in)
		} else if err == nil {
			return nil
		}
	}
	return fmt.Errorf("limiter: %w", err)
}

// load merges one bucket of the batch that c.loader has open. The parameter made is when the batch
// was saved. It returns false if the table is known to have learned nothing.
func (c *Collection) load(in *crdt.Entry, made time.Time, clock crdt.Readings, from source) (learnt bool) {
	s := c.store
	s.noteEarlier(c.loader.Set)
	if in.Taken != nil || !s.check(in, in.Bucket.WithinBounds(in.Bucket.IsQuota(), maxStrictReading)) { // no snapshot has single slots
		return false
	}
	var l *Limit
	var r record
	if hasNote(in) {
		r = unpack(in)
	}
	if r.since == 0 {
		l, r = s.sortStored(s.active.Load(), in, made, c.loader.Edition)
	}
	if l == nil {
		s.receive(r, fromStore)
		return true
	}
	if l.Steps() && s.erasedSince(l, in, made) { // the clock of a short window cannot tell
		s.resaveSegment(l.Segment(string(in.Key)))
		return false
	}
	if isOutdated(l, keyOf(in)) {
		s.resaveSegment(l.Segment(string(in.Key))) // so that the next snapshot no longer has the unnormalized key
		recount(l, in)
	}
	horizon := horizonOf(l, func(p crdt.Policy) crdt.Instant { return max(clock[p], s.cfg.Refill.Reading(p)) + storedMargin })
	if l = l.For(keyOf(in)); s.check(in, in.Bucket.WithinBounds(l.Window != crdt.NoWindow, horizon)) {
		l.InferStep(in.Bucket.Mark, made, clock)
		_, learnt = s.merge(l, in, from)
	}
	return learnt
}

// recount moves usage from a raw key, which the first release stored as the caller wrote it, to the
// normalized key.
func recount(l *Limit, in *crdt.Entry) {
	old := string(in.Key)
	in.Key = []byte(l.Stored(old))
	in.Bucket.Advance(&l.For(string(in.Key)).Definition, l.Reading())
	in.Bucket = in.Bucket.Moved(crdt.SlotID{Writer: crdt.Writer(crdt.HashKey(l.Name, old)), Serial: 1})
}
