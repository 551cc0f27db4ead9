package store

import (
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/agreement"
	"github.com/openclaw/edge/node/plan"
)

// Collection is all buckets (see node/replica), as gossip and the stores see them. Item 0 is the set of limits, every
// other one a bucket, by its place in the table. Buckets are reached under their shard's lock.
type Collection struct {
	// Deprecated: Withholds is not called.
	Withholds func(limit, key string) bool

	// Owed returns the estimates in a bucket that is being restored. It may be nil, and is for use within this module.
	Owed func(limit, key string, b *crdt.Bucket) crdt.Owed

	// Joined is told of each restored quota that has the history of the live one. The same applies.
	Joined func(limit, key string)

	// Cut is locked while Save copies buckets, and is told of each. The same applies.
	Cut interface {
		Lock()
		Unlock()
		Copied(limit, key string, b *crdt.Bucket)
	}

	store  *Store
	family family // the segments that Changed and Save cover
	limits *agreement.Agreement
	hear   func(*crdt.Set)
	packer crdt.Packer
	reader crdt.Unpacker
	ahead  [aheadEntries]crdt.Entry // see readAhead
	last   lastLimit
	loaded uint64 // a sum of what prefetch reads, so that the compiler keeps the reads
	rounds int    // calls of Drain
	saver
}

// Collection returns a collection. hear handles the limits of peers.
func (s *Store) Collection(limits *agreement.Agreement, hear func(*crdt.Set)) Collection {
	return Collection{store: s, limits: limits, hear: hear}
}

// asideSince is the first gossip version that replicates the quotas that are set aside.
const asideSince = 5

// isReplicated reports whether peers get an inactive bucket.
func (s *Store) isReplicated(r *record) bool {
	return r.first != 0 && r.since != 0 && s.CaughtUp() && !s.hasLapsed(r)
}

// allKnow reports whether all members have at least a gossip version.
func (s *Store) allKnow(version int) bool {
	return !slices.ContainsFunc(s.cfg.View().Members, func(m gossip.Member) bool { return m.Version < version })
}

const setItem = 0

// slotItem marks the ID of a bucket of which this node's own slot is enough, and openedItem that of a new slot. What is passed on
// or compared has a plain ID. So a node that hears of a take from a third one gets the whole bucket.
const (
	slotItem   = 1 << (localBits - 1)
	openedItem = slotItem >> 1
	placeMask  = openedItem - 1 // what is left for the place
)

// dirty is what the next round has to tell peers of a bucket.
type dirty uint8

const (
	clean        dirty = iota
	dirtySlot          // takes from our slot
	dirtyNewSlot       // the first of them
	dirtyBucket        // anything else
)

// fewSlots is up to how many slots a bucket always travels whole: then it is small.
const fewSlots = 8

// Drain appends the items that were changed here since the last time.
func (c *Collection) Drain(ids []uint32, last bool) []uint32 {
	if last {
		return ids
	}
	if c.limits.Changed() {
		ids = append(ids, setItem)
	}
	c.rounds++
	echo := c.rounds%(4*max(1, c.store.cfg.Refill.State.Load().Reachable)) == 0 // the more nodes could answer, the longer each waits
	for i := range c.store.shards {
		s := &c.store.shards[i]
		s.mu.Lock()
		if echo {
			for _, place := range slices.Sorted(maps.Keys(s.echoes)) {
				s.row(place).touch(dirtyBucket)
			}
			s.echoes = nil
		}
		var segments segmentSets
		for _, place := range s.dirty {
			here := s.row(place)
			id := here.id()
			if len(here.Slots()) > fewSlots {
				id |= [...]uint32{dirtySlot: slotItem, dirtyNewSlot: slotItem | openedItem, dirtyBucket: 0}[here.dirty]
			}
			here.dirty = clean
			segments.add(here.entry)
			ids = append(ids, id)
		}
		c.store.markUnsaved(segments)
		s.dirty = s.dirty[:0]
		if cap(s.dirty) > 256 { // a flood is over: do not keep its memory
			s.dirty = nil
		}
		s.mu.Unlock()
	}
	return ids
}

// Pack appends a batch with the leading items.
func (c *Collection) Pack(dst []byte, ids []uint32, max int) ([]byte, int) {
	return c.PackFor(dst, ids, max, gossip.Version)
}

// PackFor is Pack for a peer of a gossip version.
func (c *Collection) PackFor(dst []byte, ids []uint32, max, version int) ([]byte, int) {
	set, covered := c.store.InForce().Set, 0
	c.packer.Reset(set.Edition)
	c.packer.OmitCells = version < cellsSince
	for fits := true; fits && covered < len(ids); {
		n := 1
		if ids[covered] != setItem {
			n, fits = c.addGroup(ids[covered:], max, version)
		} else if newest := c.limits.ForPeer(version); newest != nil {
			c.packer.Set(newest)
		}
		covered += n
	}
	return c.packer.Take(dst), covered
}

// addGroup packs some leading buckets of ids that are in one shard, as Drain and Scan list them. It returns how many, and false if the next one
// did not fit.
func (c *Collection) addGroup(ids []uint32, max, version int) (covered int, fits bool) {
	s := &c.store.shards[ids[0]>>localBits]
	s.mu.Lock()
	defer s.mu.Unlock()
	group := make([]*entry, 0, aheadEntries)
	for _, id := range ids[:min(len(ids), aheadEntries)] {
		place := id & placeMask
		if id>>localBits != s.number || place == 0 || place >= s.next {
			break
		}
		group = append(group, s.at(place))
	}
	if len(group) == 0 {
		return 1, true // no bucket was ever there
	}
	c.prefetchEntries(group)
	for i, e := range group {
		if !c.add(row{e, s, ids[i] & placeMask}, ids[i], max, version) {
			return i, false
		}
	}
	return len(group), true
}

// add packs a bucket, brought up to this node's reading, or our slot of it; false if it does not fit. The caller holds the shard's lock.
func (c *Collection) add(e row, id uint32, max, version int) bool {
	l := c.store.holder(e)
	if l == nil {
		r := c.store.recordOf(e)
		return version < asideSince || !c.store.isReplicated(&r) || r.pack(&c.packer, max)
	} else if before := c.store.active.Load().before; l.Stale(&e.Bucket) || before != nil && before.bySeries[e.series] == nil { // it is not in use yet
		return true
	}
	l = c.store.resolve(e, l)
	r := l.Reading()
	if c.store.CaughtUp() && !l.Strict { // before that, its rate is not known; see also refillTo
		e.Advance(&l.Definition, r)
	}
	c.store.prepare(e, l)
	taken, ok := e.Taken()
	taken.Opened = id&openedItem != 0
	late := taken.Opened && taken.N > int64(l.Capacity) // some of it has come back, which only the whole bucket says
	// Nodes of the first release do not know each window. After a single slot of another one, they ask for the rest again and again.
	if ok && id&slotItem != 0 && !late && (!l.Window.Own() || c.store.allKnow(1)) && e.ErasedBefore() == 0 {
		return c.packer.AddTaken(&l.Definition, e.key(), &taken, r, max)
	}
	return c.packer.Add(&l.Definition, e.key(), &e.Bucket, r, max)
}

// Scan appends buckets from a place on, shard by shard.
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

// Sums hashes the buckets that have rested. (What came back by refill differs for good after a new rate, as each node
// applies it at a reading of its own: so only what was taken counts.)
func (c *Collection) Sums(at crdt.Readings, each func(id uint32, name, state uint64)) {
	s := c.store
	withWindows := s.allKnow(plan.RecordsSince)                        // older nodes keep only the present window
	withAside := s.allKnow(asideSince) && s.aside[1].Load() < maxAside // beyond it, each node keeps other buckets
	s.walk(false, func(here row) {
		var name, cells uint64
		if l := s.holder(here); l != nil {
			r := at[l.Policy]
			if !withWindows && !l.IsPresent() || here.Mark > r || r-here.Touched < crdt.Instant(s.cfg.Quiet) || s.resolve(here, l).Expired(&here.Bucket, r) {
				return
			}
			name, cells = crdt.HashKey(l.Name, here.key()), here.CellsHashAt(&l.Definition, r+auditMargin)
		} else if r := s.recordOf(here); withAside && s.isReplicated(&r) {
			name = crdt.HashKey(r.name, here.key())
		} else {
			return
		}
		each(here.id(), name, sumOf(&here.Bucket, name)+cells)
	})
}

// auditMargin is how far a node's clock may be ahead of the reading of an audit. Cells that expire within it are not compared, because that node
// may have dropped them.
const auditMargin = crdt.Instant(10 * time.Second)

// sumOf hashes a bucket's slots. They are added up: their order is each node's own.
func sumOf(b *crdt.Bucket, name uint64) uint64 {
	sum := crdt.Mix(name, uint64(b.Gen))
	for _, s := range b.Slots() {
		sum += crdt.Mix(crdt.Mix(uint64(s.Writer), uint64(s.Serial)), crdt.Mix(uint64(s.P), uint64(s.N)))
	}
	return crdt.Mix(sum, name)
}
