package store

import (
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/settings/counter"
)

// window identifies the series of a stored or gossiped bucket, as far as the bucket records it.
// Top-ups are stored under the same two fields, so they stay with the usage.
type window struct {
	name  string // of the limit
	first uint32 // the lowest Bucket.Gen of a quota's window, which encodes its start; 0 for token buckets and lockouts
}

func (w window) isQuota() bool { return w.first != 0 }

// windowOf returns the first generation of the window that a bucket belongs to, or 0 if it is not a
// quota's.
func windowOf(b *crdt.Bucket) uint32 {
	if !b.IsQuota() {
		return 0
	}
	return b.Gen / crdt.Generations * crdt.Generations
}

// seriesKey identifies a series.
type seriesKey struct {
	window
	clock crdt.Policy // the refill clock of token buckets and lockouts

	// variant separates series with the same window and clock. For a quota, it is the second in
	// which the window starts. For lockouts, it is the counter.Lineage of their limit.
	variant uint32

	// parked marks a series that is never active. It holds buckets that are set aside while the
	// series with the otherwise equal key is active.
	parked bool
}

// seriesKeyOf returns the series of a limit. If l is the hidden limit that holds another limit's
// lockouts, owner is that other limit.
func seriesKeyOf(l, owner *Limit) seriesKey {
	id := counter.Of(&l.Definition, l.Start())
	key := seriesKey{window: window{l.Name, id.Window}, clock: id.Clock, variant: uint32(id.Second)}
	switch {
	case owner != nil:
		key.variant = counter.Lineage(&owner.Definition)
	case id.Kind == counter.Concurrency: // it has no buckets, and must not find those of an earlier token bucket
		key.variant = counter.Lineage(&l.Definition)
	}
	return key
}

// series is the buckets of one limit in one window, or on one refill clock.
type series struct {
	seriesKey
	id     uint32 // valid only in this process, and never reused
	counts *limit.Counts
	note   note  // the default for its buckets; an active quota has one only if an edit has shortened its window
	usedAt int64 // the value of refill.Clock.Local when the series was last active or looked up
}

// catalog lists the series.
type catalog struct {
	mu       sync.Mutex // guards the catalog and its series. A goroutine that holds it must not lock a shard
	last     uint32     // the highest ID so far
	byID     map[uint32]*series
	byWindow map[window][]*series
}

// update creates a series if necessary, applies change unless that is nil, and returns a copy.
func (s *Store) update(key seriesKey, change func(*series)) series {
	c := &s.catalog
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.byWindow[key.window], func(in *series) bool { return in.seriesKey == key })
	if i < 0 {
		c.last++
		c.byID[c.last] = &series{seriesKey: key, id: c.last, counts: new(limit.Counts)}
		i = len(c.byWindow[key.window])
		c.byWindow[key.window] = append(c.byWindow[key.window], c.byID[c.last])
	}
	in := c.byWindow[key.window][i]
	in.usedAt = s.cfg.Refill.Local.Load()
	if change != nil {
		change(in)
	}
	return *in
}

func (s *Store) seriesOf(l, owner *Limit) (uint32, *limit.Counts) {
	in := s.update(seriesKeyOf(l, owner), nil)
	return in.id, in.counts
}

// get returns a copy of a series. A delayed request can still create a bucket in a series that has
// been released. For such an ID, get returns an empty series, so the bucket is treated as that of
// an ended window.
func (c *catalog) get(id uint32) series {
	c.mu.Lock()
	defer c.mu.Unlock()
	if in := c.byID[id]; in != nil {
		return *in
	}
	return series{counts: new(limit.Counts)}
}

// has reports whether match accepts any series of window w.
func (c *catalog) has(w window, match func(*series) bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.byWindow[w], match)
}

// releaseSeries forgets the series that are empty, and have been inactive for a minute. It returns
// the newest ID.
func (s *Store) releaseSeries() uint32 {
	c, now := &s.catalog, s.cfg.Refill.Local.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, in := range c.byID {
		if s.active.Load().bySeries[id] != nil || in.counts.Held.Load() > 0 {
			in.usedAt = now
		} else if now-in.usedAt > int64(time.Minute) {
			delete(c.byID, id)
			c.byWindow[in.window] = slices.DeleteFunc(c.byWindow[in.window], func(o *series) bool { return o == in })
			if len(c.byWindow[in.window]) == 0 {
				delete(c.byWindow, in.window)
			}
		}
	}
	return c.last
}

// holders is a set of limits, with the series that each of them uses. It is immutable.
type holders struct {
	*limit.InForce
	bySeries    map[uint32]*Limit
	owners      map[string]*Limit // the limits with a lockout, by the name of the hidden limit that holds the lockouts
	keyNames    map[string]bool   // the names of all key parts, such as org and user
	byLocksName map[string]*Limit // like owners, but also the limits that have no lockout now
	before      *holders          // set only during an edit, when bySeries has both the old and the new series: the limits before it
}

func holdersOf(f *limit.InForce) *holders {
	h := &holders{f, map[uint32]*Limit{}, map[string]*Limit{}, map[string]bool{}, map[string]*Limit{}, nil}
	for _, l := range f.All {
		for _, holder := range []*Limit{l, l.Previous(), l.Holding(crdt.Generation(l.End())), l.Locks} {
			if holder != nil {
				h.bySeries[holder.Series] = holder
			}
		}
		for _, name := range l.Keys {
			h.keyNames[name] = true
		}
		h.byLocksName[counter.LocksName(l.Name)] = l
		if l.Locks != nil {
			h.owners[l.Locks.Name] = l
		}
	}
	return h
}

// holding returns the limit whose series a stored or gossiped bucket belongs to, or nil.
func (h *holders) holding(name string, policy crdt.Policy, gen uint32) *Limit {
	if l := h.Of(name, policy); l != nil && !l.InFlight {
		return l.Holding(gen)
	}
	return nil
}

// holder returns the limit of a bucket, or nil if it is not active.
func (s *Store) holder(b row) *Limit {
	if b.is(setAside) {
		return nil
	}
	return s.active.Load().bySeries[b.series]
}

// publish activates limits. It invalidates the customer data that buckets have cached, because
// plans, key names and windows may have changed.
func (s *Store) publish(h *holders) {
	s.active.Store(h)
	s.force.Store(h.InForce)
	if s.cfg.Customers != nil && s.cfg.Customers.Changes() != 0 {
		s.cfg.Customers.Invalidate()
	}
}

// KeepsWindow reports whether the usage of a quota's window is active or set aside.
func (s *Store) KeepsWindow(name string, first uint32) bool {
	return s.catalog.has(window{name, first}, func(in *series) bool { return s.active.Load().bySeries[in.id] != nil || s.isRecent(&in.note) })
}

// LimitsWithBuckets returns the names of the limits that have buckets, active or set aside. The
// result is not complete if buckets may have been dropped for lack of room to set them aside.
func (s *Store) LimitsWithBuckets() (names map[string]bool, complete bool) {
	s.catalog.mu.Lock()
	defer s.catalog.mu.Unlock()
	names = map[string]bool{}
	for _, in := range s.catalog.byID {
		if in.counts.Held.Load() > 0 {
			names[in.name] = true
		}
	}
	return names, max(s.aside[0].Load(), s.aside[1].Load()) < maxAside
}
