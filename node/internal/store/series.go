package store

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

// window is what a stored or gossiped bucket says about its series. Top-ups go by the same two fields, so they stay with the usage.
type window struct {
	name  string
	first uint32 // the first generation of a quota's window; 0: token buckets or lockouts
}

// windowOf returns the first generation of the window that a bucket belongs to, or 0 if it is not a quota's.
func windowOf(b *crdt.Bucket) uint32 {
	if !b.IsQuota() {
		return 0
	}
	return b.Gen / crdt.Generations * crdt.Generations
}

// seriesKey identifies a series.
type seriesKey struct {
	window
	clock   crdt.Policy // of token buckets and lockouts, whose marks mean nothing on another refill clock
	variant uint32      // of lockouts, meaningOf their limit. Of a quota, the second in which its window starts, which generations omit
	parked  bool        // it is never active, and has what is set aside while the series with the same key is
}

// keyOfLimit returns the series of a limit. owner is the limit whose lockouts it holds, or nil.
func keyOfLimit(l, owner *Limit) seriesKey {
	switch {
	case owner != nil:
		return seriesKey{window: window{name: l.Name}, clock: l.Policy, variant: meaningOf(owner)}
	case l.Window != crdt.NoWindow:
		return seriesKey{window: window{l.Name, l.First}, variant: uint32(l.Start().Second())}
	case l.InFlight: // it has no buckets, and must not find those of an earlier definition
		return seriesKey{window: window{name: l.Name}, variant: meaningOf(l)}
	}
	return seriesKey{window: window{name: l.Name}, clock: l.Policy}
}

// meaningOf identifies what a limit's usage means: its kind, and its window or its refill clock. It is stored, and is never 0.
func meaningOf(l *Limit) uint32 {
	text := "refills " + l.Policy.String()
	switch {
	case l.InFlight:
		text = "in flight"
	case l.Window != crdt.NoWindow:
		text = fmt.Sprint(l.Interval(), " ", l.Window.Starts(), " ", l.Zone)
	}
	return uint32(xxhash.Sum64String(text)) | 1
}

type series struct {
	seriesKey
	id     uint32 // local, and never reused
	counts *limit.Counts
	note   note  // for its buckets that have none. An active quota has one if a longer window with its start was set aside
	usedAt int64 // refill.Clock.Local when it was last active, or was asked for
}

// catalog lists the series.
type catalog struct {
	mu       sync.Mutex // guards the catalog and its series. It comes after the locks of shards
	last     uint32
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
		i, c.byWindow[key.window] = len(c.byWindow[key.window]), append(c.byWindow[key.window], c.byID[c.last])
	}
	in := c.byWindow[key.window][i]
	in.usedAt = s.cfg.Refill.Local.Load()
	if change != nil {
		change(in)
	}
	return *in
}

func (s *Store) seriesOf(l, owner *Limit) (uint32, *limit.Counts) {
	in := s.update(keyOfLimit(l, owner), nil)
	return in.id, in.counts
}

// get returns a copy of a series. One that has been released counts as an ended window: a request was held up, and has used it after all.
func (c *catalog) get(id uint32) series {
	c.mu.Lock()
	defer c.mu.Unlock()
	if in := c.byID[id]; in != nil {
		return *in
	}
	return series{counts: new(limit.Counts)}
}

// has reports whether a series of a window matches.
func (c *catalog) has(w window, match func(*series) bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.byWindow[w], match)
}

// releaseSeries forgets the series that are empty, and have been inactive for a minute. It returns the newest ID.
func (s *Store) releaseSeries() uint32 {
	c, now := &s.catalog, s.cfg.Refill.Local.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, in := range c.byID {
		if s.active.Load().bySeries[id] != nil || in.counts.Held.Load() > 0 {
			in.usedAt = now
		} else if now-in.usedAt > int64(time.Minute) {
			delete(c.byID, id)
			if c.byWindow[in.window] = slices.DeleteFunc(c.byWindow[in.window], func(o *series) bool { return o == in }); len(c.byWindow[in.window]) == 0 {
				delete(c.byWindow, in.window)
			}
		}
	}
	return c.last
}

// holders says which series a set of limits uses. It is immutable.
type holders struct {
	*limit.InForce
	bySeries map[uint32]*Limit
	owners   map[string]*Limit // the limits with a lockout, by the name of their Locks
	keyNames map[string]bool
	before   *holders // during an edit, bySeries also has the new series, and this only the old ones
}

func holdersOf(f *limit.InForce) *holders {
	h := &holders{f, map[uint32]*Limit{}, map[string]*Limit{}, map[string]bool{}, nil}
	for _, l := range f.All {
		for _, holder := range []*Limit{l, l.Previous(), l.Holding(crdt.Generation(l.End())), l.Locks} {
			if holder != nil {
				h.bySeries[holder.Series] = holder
			}
		}
		for _, name := range l.Keys {
			h.keyNames[name] = true
		}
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
	if b.aside {
		return nil
	}
	return s.active.Load().bySeries[b.series]
}

// publish activates limits. Buckets look their customers up again, as plans, key names and windows may have changed.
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
