package store

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

const (
	maxSavedSet = 32 << 10 // the largest set of limits, in bytes, that each batch includes; see noteEarlier
	packAtOnce  = 16       // how many segments one walk over the table packs; each needs memory for a batch

	// workAtOnce is how long Save works before it sleeps for twice as long. On a machine with few processors, requests wait while it works.
	workAtOnce = 100 * time.Microsecond
)

// saver has the buffers of Save and Load, which run on another goroutine than gossip.
type saver struct {
	packers [packAtOnce]crdt.Packer
	copies  []rowCopy // made under a shard's lock, and encoded outside it
	buf     []byte
	loader  crdt.Unpacker
}

type rowCopy struct {
	record
	packer int
	bucket crdt.Bucket
	room   [4]crdt.Slot // holds the slots, so that most copies need no allocation
}

// Save packs the buckets of some segments. That includes full ones: otherwise an older snapshot, from before a credit, would be all that is known.
func (c *Collection) Save(ctx context.Context, which []int, max int, emit func(segment int, batch []byte) error) (err error) {
	for some := range slices.Chunk(which, packAtOnce) {
		var sets [packAtOnce]*crdt.Set // for each packer, the limits that still have to be added to its batch
		finish := func(k int) {
			if c.buf = c.packers[k].Take(c.buf[:0]); len(c.buf) > 0 && err == nil {
				err = emit(some[k], c.buf)
			}
			sets[k] = c.store.InForce().Set
			c.packers[k].Reset(sets[k].Edition)
		}
		var packerOf [1 + limit.Segments]int // by entry.segment: the index of its packer plus 1, or 0 if it is not saved now
		for k, segment := range some {
			packerOf[1+segment] = 1 + k
			finish(k)
		}
		began := time.Now()
		c.copyStrides(func(b row) { c.copyRow(b, packerOf[b.segment]-1) }, func() bool {
			for i := range c.copies {
				one := &c.copies[i]
				if set := sets[one.packer]; set != nil && len(set.Bytes()) < min(maxSavedSet, max/4) {
					c.packers[one.packer].Set(set)
				}
				sets[one.packer] = nil
				for !one.pack(&c.packers[one.packer], max) { // an empty batch accepts a bucket of any size
					finish(one.packer)
				}
			}
			if worked := time.Since(began); worked > workAtOnce && !c.store.cfg.Refill.Stopping() { // the snapshot at shutdown does not sleep
				time.Sleep(2 * worked)
				began = time.Now()
			}
			c.copies = c.copies[:0]
			err = cmp.Or(err, ctx.Err())
			return err == nil
		})
		for k := range some {
			finish(k)
		}
	}
	return err
}

// copyStrides is like walkStrides, but holds the lock of c.Cut while it visits each group of buckets.
func (c *Collection) copyStrides(visit func(b row), goOn func() bool) {
	if c.Cut == nil {
		c.store.walkStrides(visit, goOn)
		return
	}
	c.Cut.Lock()
	defer c.Cut.Unlock()
	c.store.walkStrides(visit, func() bool {
		for i := range c.copies {
			c.Cut.Copied(c.copies[i].name, c.copies[i].key, &c.copies[i].bucket)
		}
		c.Cut.Unlock()
		defer c.Cut.Lock()
		return goOn()
	})
}

// copyRow copies a bucket for c.packers[packer], or does nothing if the index is -1. If an edit has shortened a quota's window, the bucket is copied a
// second time, as set aside, because a revert needs its usage after the shorter window has ended.
func (c *Collection) copyRow(b row, packer int) {
	if packer < 0 || familyOf(b.entry) != c.family {
		return
	}
	add := func(r record) *rowCopy {
		c.copies = append(slices.Grow(c.copies, 2*stride-len(c.copies)), rowCopy{record: r, packer: packer, bucket: b.Bucket})
		one := &c.copies[len(c.copies)-1]
		one.Bucket = &one.bucket
		if len(b.Slots()) > len(one.room) || b.HasCells() {
			one.bucket = b.Clone()
		}
		one.MoveInto(one.room[:])
		return one
	}
	s, l := c.store, c.store.holder(b)
	if l != nil {
		if l = s.resolve(b, l); s.hasExpired(l, &b.Bucket) {
			return
		}
		s.prepare(b, l)
		// Refill all copies to the same time, which then encodes in one byte.
		add(record{seriesKey{window: window{name: l.Name}}, b.key(), nil, note{policy: l.Policy}}).Advance(&l.Definition, l.Reading())
	}
	if l == nil || l.Window != crdt.NoWindow {
		if r := s.recordOf(b); (l == nil || r.since != ended) && !s.hasLapsed(&r) { // a restore would add lapsed usage to a live bucket
			add(r)
		}
	}
}

// storedMargin is how far the refill time (Mark) of a stored bucket may be ahead of the refill clock that was saved with it.
const storedMargin = crdt.Instant(time.Hour)

// Load merges a batch that Save made.
func (c *Collection) Load(batch []byte, made time.Time, clock crdt.Readings) error {
	if c.family == withCells {
		c.store.hasCells.Store(true)
	}
	return eachEntry(&c.loader, batch, func(in *crdt.Entry) {
		c.store.noteEarlier(c.loader.Set)
		c.store.handOverCopy(in, c.loader.Edition, c.loader.Set)
		c.load(in, made, clock)
	})
}

func eachEntry(reader *crdt.Unpacker, batch []byte, visit func(*crdt.Entry)) error {
	err := reader.Open(batch)
	for err == nil {
		var in *crdt.Entry
		if in, err = reader.Next(); in != nil && err == nil {
			visit(in)
		} else if err == nil {
			return nil
		}
	}
	return fmt.Errorf("limiter: %w", err)
}

// load merges one bucket of the batch that c.loader has open. The parameter made is when the batch was saved.
func (c *Collection) load(in *crdt.Entry, made time.Time, clock crdt.Readings) {
	s := c.store
	s.noteEarlier(c.loader.Set)
	if in.Taken != nil || !s.check(in, in.Bucket.WithinBounds(in.Bucket.IsQuota(), maxStrictReading)) { // no snapshot has single slots
		return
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
		return
	}
	if isOutdated(l, keyOf(in)) {
		s.resaveSegment(l.Segment(string(in.Key))) // so that the next snapshot no longer has the unnormalized key
		recount(l, in)
	}
	horizon := horizonOf(l, func(p crdt.Policy) crdt.Instant { return max(clock[p], s.cfg.Refill.Reading(p)) + storedMargin })
	if l = l.For(string(in.Key)); s.check(in, in.Bucket.WithinBounds(l.Window != crdt.NoWindow, horizon)) {
		limit.InferStep(l, in.Bucket.Mark, made, clock)
		s.merge(l, in, fromStore)
	}
}

// recount moves usage from a raw key, which the first release stored as the caller wrote it, to the normalized key.
func recount(l *Limit, in *crdt.Entry) {
	old := string(in.Key)
	in.Key = []byte(l.Stored(old))
	in.Bucket.Advance(&l.For(string(in.Key)).Definition, l.Reading())
	in.Bucket = in.Bucket.Moved(crdt.SlotID{Writer: crdt.Writer(crdt.HashKey(l.Name, old)), Serial: 1})
}
