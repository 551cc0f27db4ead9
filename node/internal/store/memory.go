package store

import (
	"math"
	"sync/atomic"
	"unsafe"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// Near --max-memory, the budget closes the limits that fill it. In such a limit, a new key gets a
// bucket only in place of one without usage. Unlike max_buckets, that forgives no token, and
// rejects no copy with usage from a peer or a store.

const (
	entryBytes = int64(unsafe.Sizeof(entry{})) + 16     // with its average share of the index
	noteBytes  = int64(unsafe.Sizeof(note{})+8) * 3 / 2 // with its average share of the map
	slotBytes  = int64(unsafe.Sizeof(crdt.Slot{}))

	savedEntryBytes = 16 // in a backup, without the key and the slots
	savedSlotBytes  = 12
	restoreSlots    = 2 // in which a quota's bucket records a restore; see crdt.Bucket.Restored

	// See leastCellBytes.
	mostCells        = 33
	looseCellBytes   = 120 // for each of the two newest cells
	packedCellBytes  = 10  // for each cell, once there are more
	peerCellBytes    = 5   // for each cell and each of two peers
	unsavedCellBytes = 256 // of the heap of a busy window, what a backup does not need

	overflowSeries = math.MaxUint32 // under which Measure counts the overflow buckets of all limits

	recountShare = 64 // Measure visits a shard whose number of buckets has changed by one in so many

	// Below roomyLoad, Measure visits an unchanged shard only after roomyPace calls, and one more for
	// each roomyBuckets of that shard, so its cost is bounded. All buckets would have to grow to four
	// times their size in between to fill the node, and that takes longer in a larger table.
	roomyLoad    = 0.25
	roomyPace    = 4
	roomyBuckets = 4096

	// Between roomyLoad and recountLoad, it waits one call for each halfFullBuckets of the shard. That
	// visits about as many buckets each second as a node can change.
	halfFullBuckets = 32 << 10

	// Below recountLoad, Measure visits only the new buckets of a shard that has grown. Recounting a
	// table while it is loaded would visit each bucket about recountShare times.
	recountLoad = 0.7
)

// footprint is the size of some buckets in bytes. See memory.Sizes.
type footprint struct {
	heap, saved, later int64
	kept               int64 // how many of the buckets a lower max_buckets would not evict; an estimate
}

func (f footprint) plus(o footprint) footprint {
	return footprint{f.heap + o.heap, f.saved + o.saved, f.later + o.later, f.kept + o.kept}
}

// meter holds the results of Measure.
type meter struct {
	budget *memory.Budget
	inUse  atomic.Pointer[[]series] // the series that have buckets; unlike the catalog, it needs no lock
	turn   int                      // the shard to visit even if its number of buckets is the same
	calls  int                      // of Measure since the last turn
	shards [Shards]shardSize
}

// shardSize is the last measurement of a shard.
type shardSize struct {
	buckets int32
	end     uint32               // it covers the positions below this
	bytes   map[uint32]footprint // by series
}

// SetBudget must be called before the store is used.
func (s *Store) SetBudget(b *memory.Budget) {
	s.meter.budget = b
	s.meter.inUse.Store(new([]series))
}

// Budget returns the node's memory budget, which may be nil.
func (s *Store) Budget() *memory.Budget { return s.meter.budget }

// isClosed reports whether --max-memory lets a limit grow no further. Lockouts are exempt, because
// only a key with a bucket of its own gets one.
func (s *Store) isClosed(l *Limit) bool {
	return !s.Budget().Admits(memory.Buckets(l.Name)) && !isLocks(l)
}

// isKnown reports whether a key without a bucket is not new to a closed limit. Caller holds the
// shard's lock.
func (s *Store) isKnown(sh *shard, l *Limit, key string) bool {
	mayArrive := !s.CaughtUp() && s.Budget().AdmitsKnown(memory.Buckets(l.Name)) // its bucket or plan
	if mayArrive || key == limit.GlobalKey || l.HasAccount(key) {
		return true
	}
	hash, inUse := s.hash(key), *s.meter.inUse.Load()
	for i := range inUse {
		if inUse[i].name == l.Name && sh.find(hash, inUse[i].id, key).entry != nil { // in another window, or from before an edit
			return true
		}
	}
	return false
}

// countOwn counts a bucket that a request creates. The first shard stands for all, and has the data
// measured whenever it has grown by about 1%.
func (s *Store) countOwn(sh *shard) {
	sh.added.Own++
	if sh.number == 0 && sh.added.Own%uint32(4+sh.live/128) == 0 {
		s.Budget().NoteGrowth()
	}
}

// holdPlace gives the key of an ended window's bucket an empty one in the present window, if memory
// is short. Otherwise the key would be new when it returns. A key that does not use that bucket
// gets no further one.
func (s *Store) holdPlace(b row) {
	if s.Budget().Shortage() == nil || b.is(setAside) || !b.IsQuota() {
		return
	}
	key := b.key()
	l := s.InForce().Find(s.catalog.get(b.series).name)
	if l == nil || l.Window == crdt.NoWindow || l.Previous() != nil || isFull(l) {
		return
	}
	next := b.shard.find(s.hash(key), l.Series, key)
	if next.entry == nil {
		next = s.create(b.shard, l, key, Admit)
	}
	if next.entry != nil {
		next.flags |= holdsPlace
	}
}

// bytes returns the heap that a bucket needs.
func (e *entry) bytes() int64 {
	size := entryBytes + memory.TextBytes(int(e.keyLen)) + crdt.CellBytes(&e.Bucket)
	if slots := cap(e.Slots()); slots > len(e.room) {
		size += int64(slots) * slotBytes
	}
	if e.is(setAside) {
		size += noteBytes
	}
	return size
}

// leastCellBytes returns what the cells of a sliding window count as at least. It grows without a
// new key, by a cell for each token of its capacity, to about three times its first size. This is
// over half of their largest size, and the rest fits above the threshold. Counting all would close
// limits whose keys are seldom used.
func (s *Store) leastCellBytes(b row, peers int64) int64 {
	if !b.HasCells() {
		return 0
	}
	cells := int64(mostCells)
	if l := s.holder(b); l != nil {
		cells = min(cells, s.resolve(b, l).Capacity.Whole())
	}
	return min(cells*looseCellBytes, 2*looseCellBytes+cells*(packedCellBytes+min(peers, 2)*peerCellBytes))
}

// footprint returns the size of a bucket, whose cells, if it has any, count as at least leastCells
// bytes.
func (e *entry) footprint(leastCells int64) footprint {
	f := footprint{heap: e.bytes(), saved: savedEntryBytes + int64(e.keyLen) + int64(len(e.Slots()))*savedSlotBytes}
	if cells := crdt.CellBytes(&e.Bucket); cells > 0 {
		f.saved += max(cells/5, cells-unsavedCellBytes)
		f.later = max(0, leastCells-cells)
	}
	if e.Used() > crdt.Token || e.customer.HasAccount() {
		f.kept = 1
	}
	if e.IsQuota() {
		f.later += restoreSlots * slotBytes
		if cap(e.Slots()) <= len(e.room) { // its own slot has to move out too
			f.later += slotBytes
		}
	}
	return f
}

// Measure returns the size of each limit's buckets. Unless all is true, it visits only the shards
// that have grown or shrunk, and up to one other. So takes need not count bytes. Calls must not overlap.
func (s *Store) Measure(all bool) memory.Sizes {
	m := &s.meter
	m.calls++
	hasTurn := all || m.calls >= measurePace(s.Budget().Usage().Load, int(m.shards[m.turn].buckets))
	if hasTurn {
		m.calls = 0
		m.turn = (m.turn + 1) % Shards
	}
	hasRoom := !all && s.Budget().Usage().Load < recountLoad
	sizes := memory.Sizes{Tables: map[memory.Table]int64{}, Besides: map[memory.Table]int64{}, Kept: map[memory.Table]int64{}, IsStarting: !s.CaughtUp()}
	peers := int64(max(0, len(s.cfg.View().Members)-1))
	bySeries := map[uint32]footprint{}
	for i := range s.shards {
		sh, last := &s.shards[i], &m.shards[i]
		sh.mu.LockToLook()
		buckets, end := sh.live, sh.next
		sizes.Spare += int64(sh.spare()) * entryBytes
		sizes.Added.Own += sh.added.Own
		sizes.Added.Copied += sh.added.Copied
		sh.mu.Unlock()
		hasChanged := max(buckets-last.buckets, last.buckets-buckets) > buckets/recountShare
		isDue := all || hasTurn && i == m.turn
		if isDue || hasChanged {
			wasOnlyExtended := last.bytes != nil && buckets-last.buckets == int32(end-last.end)
			if isDue || !hasRoom || !wasOnlyExtended {
				*last = shardSize{bytes: map[uint32]footprint{}}
			}
			s.measure(sh, last, end, peers)
			last.buckets, last.end = buckets, end
		}
		for id, bytes := range last.bytes {
			bySeries[id] = bySeries[id].plus(bytes)
		}
	}
	// A quota that keeps its previous window doubles if all keys return. Half of that is counted in
	// advance, and the rest fits above the threshold.
	for _, l := range s.InForce().All {
		if previous := l.Previous(); previous != nil {
			now, then := bySeries[l.Series], bySeries[previous.Series]
			bySeries[l.Series] = now.plus(footprint{
				heap: max(0, now.heap-then.heap) / 2, saved: max(0, now.saved-then.saved) / 2, later: max(0, now.later-then.later) / 2,
			})
		}
	}
	inUse := s.catalog.inUse()
	m.inUse.Store(&inUse)
	add := func(t memory.Table, f footprint) {
		sizes.Tables[t] += f.heap
		sizes.Saved += f.saved
		sizes.Later += f.later
		sizes.Besides[t] += f.saved + f.later
	}
	add(memory.Table{Name: "overflow buckets"}, bySeries[overflowSeries]) // apart from their limit, which cannot stop their growth
	for _, in := range inUse {
		if owner := s.active.Load().owners[in.name]; owner != nil {
			in.name = owner.Name
		}
		t := memory.Buckets(in.name)
		add(t, bySeries[in.id])
		sizes.Kept[t] = max(sizes.Kept[t], bySeries[in.id].kept)
	}
	return sizes
}

// measurePace returns after how many calls Measure visits an unchanged shard with so many buckets.
func measurePace(load float64, buckets int) int {
	switch {
	case load < roomyLoad:
		return roomyPace + buckets/roomyBuckets
	case load < recountLoad:
		return 1 + buckets/halfFullBuckets
	}
	return 1
}

// measure adds the buckets at the positions from size.end up to end to size.bytes.
func (s *Store) measure(sh *shard, size *shardSize, end uint32, peers int64) {
	bytes := size.bytes
	last := uint32(overflowSeries) // neighbors tend to be of one series, and the map would double the cost
	isKept := false                // keepsUsage of that series
	var sum footprint              // of the buckets that are not in bytes yet
	for from := size.end; from < end; from += stride {
		sh.walk(from, func(b row) {
			if b.pos >= end {
				return
			}
			id := b.series
			if limit.IsOverflow(b.key()) {
				id = overflowSeries
			}
			if id != last {
				bytes[last] = bytes[last].plus(sum)
				last, sum = id, footprint{}
				l := s.active.Load().bySeries[b.series]
				isKept = l != nil && keepsUsage(l)
			}
			f := b.footprint(s.leastCellBytes(b, peers))
			if isKept && !b.is(setAside) && b.Used() > 0 {
				f.kept = 1
			}
			sum = sum.plus(f)
		})
	}
	bytes[last] = bytes[last].plus(sum)
}

// inUse returns copies of the series that have buckets.
func (c *catalog) inUse() (all []series) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, in := range c.byID {
		if in.counts.Held.Load() > 0 {
			all = append(all, *in)
		}
	}
	return all
}
