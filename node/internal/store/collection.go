package store

import (
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/limit/agreement"
)

// Collection presents the buckets to gossip and snapshots as numbered items; see
// replica.Collection. Apart from setItem, the set of limits, and stepsItem, each item is a bucket,
// identified by its position in the table. The fields Owed, Joined and Cut may be nil.
type Collection struct {
	// Owed returns the amounts that the reservations in a backup have yet to refund to a bucket
	// that is being restored.
	Owed func(limit, key string, b *crdt.Bucket) crdt.Owed

	// Joined is called for each restored quota that has the same history as the live bucket.
	Joined func(limit, key string)

	// Cut lets another package observe a snapshot. Save holds its lock while it copies buckets, and
	// calls Copied for each of them.
	Cut interface {
		Lock()
		Unlock()
		Copied(limit, key string, b *crdt.Bucket)
	}

	reservations Records // see AttachRecords; may be nil

	store  *Store
	family family // the segments that Changed and Save cover
	limits *agreement.Agreement
	hear   func(*crdt.Set)
	packer crdt.Packer
	reader crdt.Unpacker
	ahead  [aheadEntries]crdt.Entry // see readAhead
	last   lastLimit
	loaded uint64 // a sum of what prefetch reads, so that the compiler keeps the reads
	rounds int    // calls of Drain for a round
	sender Sender
	saver
}

// Collection returns a new view of the buckets. The callback hear gets each set of limits that a
// peer sends.
func (s *Store) Collection(limits *agreement.Agreement, hear func(*crdt.Set)) Collection {
	return Collection{store: s, limits: limits, hear: hear, sender: Sender{store: s}}
}

// isReplicated reports whether an inactive bucket is sent to peers. Only those of quotas are.
func (s *Store) isReplicated(r *record) bool {
	return r.isQuota() && r.since != 0 && s.CaughtUp() && !s.hasLapsed(r)
}

const setItem = 0

// These flags can be set in an item's ID. slotItem makes Pack send only this node's slot, and
// openedItem tells peers that the slot is new. Only Drain sets them, so a bucket that is sent for
// another reason, such as relaying a peer's change, is always sent whole.
const (
	slotItem   = 1 << (localBits - 1)
	openedItem = slotItem >> 1
	posMask    = openedItem - 1 // the bits of an ID that hold the bucket's position within its shard
)

// dirty is how much of a bucket the next gossip round has to send.
type dirty uint8

const (
	clean        dirty = iota
	dirtySlot          // this node's slot, after a take
	dirtyNewSlot       // this node's slot, after the take that opened it
	dirtyBucket        // the whole bucket
)

// fewSlots is the number of slots up to which a bucket is so small that it is sent whole, unless it
// has the cells of a sliding window.
const fewSlots = 8

// Drain appends the items that were changed here since the last time.
func (c *Collection) Drain(ids []uint32, last bool) []uint32 {
	if last {
		return ids
	}
	if c.limits.Changed() {
		ids = append(ids, setItem)
	}
	if c.hasStepsDue() {
		ids = append(ids, stepsItem)
	}
	if !c.sender.isFlush {
		c.rounds++
	}
	// Whether to send the replies that Store.echo has delayed; this is rarer in a larger cluster.
	echo := !c.sender.isFlush && c.rounds%(4*max(1, c.store.cfg.Refill.State.Load().Reachable)) == 0
	for i := range c.store.shards {
		s := &c.store.shards[i]
		if !echo && !s.needsDrain.Load() { // locking it would discard its cached denial
			continue
		}
		s.mu.Lock()
		if echo {
			for _, pos := range slices.Sorted(maps.Keys(s.echoes)) {
				s.row(pos).touch(dirtyBucket)
			}
			s.echoes = nil
		}
		var segments segmentSets
		for i, pos := range s.dirty {
			if i%stride == 0 {
				c.loaded += s.prefetchAt(s.dirty[i:min(i+stride, len(s.dirty))])
			}
			here := s.row(pos)
			id := here.id()
			// The take that opens a slot in a small bucket is sent whole, so that peers notice if
			// this node lacks their takes.
			if len(here.Slots()) > fewSlots || here.HasCells() && here.dirty == dirtySlot {
				id |= [...]uint32{dirtySlot: slotItem, dirtyNewSlot: slotItem | openedItem, dirtyBucket: 0}[here.dirty]
			}
			here.MarkSent(c.sender.drainedAt)
			here.dirty = clean
			segments.add(here.entry)
			c.store.markDirty(here)
			ids = append(ids, id)
		}
		c.store.markUnsaved(segments)
		s.dirty = s.dirty[:0]
		s.needsDrain.Store(false)
		if cap(s.dirty) > 256 { // do not keep the memory of a burst
			s.dirty = nil
		}
		s.mu.Unlock()
	}
	return ids
}

// Pack appends a batch of at most max bytes with the first items of ids, and returns how many of
// them it has covered.
func (c *Collection) Pack(dst []byte, ids []uint32, max int) ([]byte, int) {
	return c.PackFor(dst, ids, max, gossip.Version)
}

// PackFor is Pack for a peer of a gossip version.
func (c *Collection) PackFor(dst []byte, ids []uint32, max, version int) ([]byte, int) {
	set, covered := c.store.InForce().Set, 0
	c.packer.Reset(set.Edition)
	for fits := true; fits && covered < len(ids); {
		n := 1
		switch ids[covered] {
		case setItem:
			if newest := c.limits.ForPeer(version); newest != nil {
				c.packer.Set(newest)
			}
		case stepsItem:
			c.addSteps(max, version)
		default:
			n, fits = c.addGroup(ids[covered:], max)
		}
		covered += n
	}
	return c.packer.Take(dst), covered
}

// addGroup packs the first few buckets of ids, as long as they are in one shard. Drain and Scan
// list them shard by shard. It returns how many it has covered, and false if the batch is full.
func (c *Collection) addGroup(ids []uint32, max int) (covered int, fits bool) {
	s := &c.store.shards[ids[0]>>localBits]
	s.mu.Lock()
	defer s.mu.Unlock()
	group := make([]*entry, 0, aheadEntries)
	for _, id := range ids[:min(len(ids), aheadEntries)] {
		pos := id & posMask
		if id>>localBits != s.number || pos == 0 || pos >= s.next {
			break
		}
		group = append(group, s.at(pos))
	}
	if len(group) == 0 {
		return 1, true // no bucket has ever had this ID, so skip it
	}
	c.loaded += prefetchEntries(group)
	for i, e := range group {
		if !c.add(row{e, s, ids[i] & posMask}, ids[i], max) {
			return i, false
		}
	}
	return len(group), true
}

// add packs a bucket, or only this node's slot if id asks for that. It returns false if the batch
// is full. The caller holds the shard's lock.
func (c *Collection) add(e row, id uint32, max int) bool {
	l := c.store.holder(e)
	if l == nil {
		r := c.store.recordOf(e)
		return !c.store.isReplicated(&r) || r.pack(&c.packer, max)
	}
	before := c.store.active.Load().before
	awaitsEdit := before != nil && before.bySeries[e.series] == nil // its series is not in use until the running edit has finished
	if awaitsEdit || l.Stale(&e.Bucket) {
		return true
	}
	l = c.store.resolveForPeer(e, l)
	r := l.Reading()
	c.store.prepare(e, l)
	// Only a copy is refilled. If the bucket had refill that its stored copy lacks, a change of the
	// plan would add nothing to it, and would not be saved.
	sent := e.Bucket
	if c.store.CaughtUp() && !l.Strict { // a starting node may not know the rate. For strict limits, see refillTo
		sent.Advance(&l.Definition, r)
	}
	since := c.sender.since
	if l.Sliding == 0 {
		since = 0
	}
	if id&slotItem != 0 && (since > 0 || len(sent.Slots()) > fewSlots) {
		taken, ok := sent.TakenSince(since)
		taken.Opened = id&openedItem != 0
		if ok && slotSuffices(e, l, &taken) {
			return c.packer.AddTaken(&l.Definition, e.key(), &taken, r, max)
		}
	}
	return c.packer.Add(&l.Definition, e.key(), &sent, r, max)
}

// slotSuffices reports whether peers can merge this node's slot without the rest of its bucket.
func slotSuffices(e row, l *Limit, t *crdt.Taken) bool {
	// If the takes exceed the capacity, some were refilled, and only the whole bucket records that.
	wasRefilled := t.Opened && t.N > int64(l.Capacity)
	return !wasRefilled && e.ErasedBefore() == 0
}

// Scan appends the IDs of up to most items, starting at from. It returns the ID at which to
// continue, or 0 at the end.
func (c *Collection) Scan(from uint32, ids []uint32, most int) ([]uint32, uint32) {
	if from == 0 {
		ids = append(ids, setItem)
		most--
	}
	next := c.store.scan(from, Shards, func(here row) bool {
		most--
		if most >= 0 {
			ids = append(ids, here.id())
		}
		return most >= 0
	})
	return ids, next
}

// Sums computes the checksums by which nodes compare their buckets. The state is 0 unless a bucket
// has been idle for so long that all nodes should have the same copy. It hashes the takes but not
// the refill: each node applies a new rate at a slightly different time, so the refill can differ
// permanently.
func (c *Collection) Sums(at crdt.Readings, each func(id uint32, name, state uint64)) {
	s := c.store
	withAside := s.aside[1].Load() < maxAside // beyond maxAside, nodes keep different buckets
	s.walk(false, func(here row) {
		l := s.holder(here)
		if l == nil {
			if r := s.recordOf(here); withAside && s.isReplicated(&r) {
				name := crdt.HashKey(r.name, here.key())
				each(here.id(), name, sumOf(&here.Bucket, name))
			}
			return
		}
		r := at[l.Policy]
		isIdle := here.Mark <= r && r-here.Touched >= crdt.Instant(s.cfg.Quiet)
		name := crdt.HashKey(l.Name, here.key())
		var state uint64
		if isIdle && !s.resolveForPeer(here, l).Expired(&here.Bucket, r) {
			state = sumOf(&here.Bucket, name) + here.LastingCellsHash(&l.Definition, auditMargin)
		}
		each(here.id(), name, state)
	})
}

// auditMargin excludes the counts of a sliding window that are about to expire from the checksums
// that nodes compare. Otherwise the copies of a short sliding window would often differ only
// because two nodes have hashed them at different times.
const auditMargin = 10 * time.Second

// sumOf hashes a bucket's slots. It adds their hashes, because the order of slots differs between
// nodes.
func sumOf(b *crdt.Bucket, name uint64) uint64 {
	sum := crdt.Mix(name, uint64(b.Gen))
	for _, s := range b.Slots() {
		sum += crdt.Mix(crdt.Mix(uint64(s.Writer), uint64(s.Serial)), crdt.Mix(uint64(s.P), uint64(s.N)))
	}
	return crdt.Mix(sum, name)
}
