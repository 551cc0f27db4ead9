package snapshot

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// This file reads the chains of other writers. A delta counts only for the segments whose base its
// writer still has in the store. So each owner takes over a base together with the deltas, and a
// delta is obsolete once all bases are gone. The exception is a segment of which no writer has a
// base: the store has lost it, or does not show it yet, and a restore takes what the deltas have.

// chainID names the values that one writer has stored for a family.
type chainID struct {
	node   string
	writer uint64
	family *family
}

// listedValue is a key of another writer in a listing.
type listedValue struct {
	persist.Entry
	part    int
	segment int
	writer  uint64
	wanted  uint64 // the segments to take from a delta; set by unreadDeltas
}

// foreignChain is what a listing shows of a chain.
type foreignChain struct {
	chainID
	bases, deltas []listedValue
	allBases      []listedValue // of the family, by any writer
}

// isDelta reports whether a key of segment i is that of a delta.
func (m *Manager) isDelta(i int, k segment.Key) bool {
	f := m.segments[i].family
	return f != nil && f.first == i && k.Part >= firstDelta
}

// foreignChains returns the chains of other writers that have deltas in a listing.
func (m *Manager) foreignChains(listed []persist.Entry) []*foreignChain {
	chains := map[chainID]*foreignChain{}
	allBases := map[*family][]listedValue{}
	for _, e := range listed {
		i, k, err := m.parse(e.Key)
		if err != nil || m.segments[i].family == nil {
			continue
		}
		v := listedValue{Entry: e, part: k.Part, segment: i, writer: k.Writer}
		if !m.isDelta(i, k) {
			f := m.segments[i].family
			allBases[f] = append(allBases[f], v)
		}
		if m.isOwn(k) {
			continue
		}
		id := chainID{k.Node, k.Writer, m.segments[i].family}
		c := cmp.Or(chains[id], &foreignChain{chainID: id})
		chains[id] = c
		if m.isDelta(i, k) {
			c.deltas = append(c.deltas, v)
		} else {
			c.bases = append(c.bases, v)
		}
	}
	for _, c := range chains {
		c.allBases = allBases[c.family]
	}
	return slices.DeleteFunc(slices.Collect(maps.Values(chains)), func(c *foreignChain) bool { return len(c.deltas) == 0 })
}

// unreadDeltas returns the deltas that have something to add to the chosen bases or to the segments
// in the set more, and have not been joined for them yet.
func (m *Manager) unreadDeltas(r role, c *foreignChain, chosen func(base listedValue) bool, more uint64) (unread []listedValue) {
	bases := slices.DeleteFunc(slices.Clone(c.bases), func(base listedValue) bool { return !chosen(base) })
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	for _, d := range c.deltas {
		for _, base := range bases {
			d.wanted |= m.segments[base.segment].bit
		}
		superseded := m.superseded(bases, d.Version)
		d.wanted &^= superseded
		if d.wanted != 0 || superseded == 0 { // otherwise its chain has ended, and an empty segment is no reason to read it
			d.wanted |= more
		}
		f := m.targets[r].getOrCreate(d.Key) // also for one that is not read, because LocalValues counts it
		if f.has(d.Entry) {
			d.wanted &^= f.segments
		}
		if d.wanted != 0 {
			unread = append(unread, d)
		}
	}
	return unread
}

// superseded returns the segments for which one of the bases hides a delta with the given version.
func (m *Manager) superseded(bases []listedValue, version uint64) (segments uint64) {
	for _, base := range bases {
		if base.part < firstOfSeveral && version != 0 && base.Version > version {
			segments |= m.segments[base.segment].bit
		}
	}
	return segments
}

// reading is the keys that one Get reads, in their order.
type reading struct {
	keys   []persist.Entry
	chains map[string]link // by key, for the values of chains
}

// link says how a value of a chain is joined.
type link struct {
	chain  chainID
	wanted uint64 // the segments to take from a delta; 0 for a base
	listed uint64 // the version in the listing
}

// planReading returns the listed values that are chosen and not joined yet, and the deltas that
// belong to the chosen bases.
//
// Segments without deltas come first, because they can say how to join the others. The values of a
// chain are read newest first. Apart from that, the order is random, so that nodes that start
// together read different keys first and share them by gossip.
func (m *Manager) planReading(r role, listed []persist.Entry, chosen func(persist.Entry) bool) reading {
	plan := reading{chains: map[string]link{}}
	var runs [][]persist.Entry
	for _, c := range m.foreignChains(listed) {
		var baseless uint64
		if !m.targets[r].readFully && chosen(c.deltas[0].Entry) {
			baseless = 1<<len(c.family.segments) - 1
			for _, base := range c.allBases {
				baseless &^= m.segments[base.segment].bit
			}
		}
		values := m.unreadDeltas(r, c, func(base listedValue) bool { return chosen(base.Entry) }, baseless)
		for _, base := range c.bases {
			if chosen(base.Entry) && !m.isJoined(r, base.Entry) {
				values = append(values, base)
			}
		}
		var run []persist.Entry
		for _, v := range values {
			run = append(run, v.Entry)
			plan.chains[v.Key] = link{c.chainID, v.wanted, v.Version}
		}
		slices.SortFunc(run, func(a, b persist.Entry) int { return cmp.Compare(b.Version, a.Version) })
		runs = append(runs, run)
	}
	for _, e := range listed {
		i, k, err := m.parse(e.Key)
		_, isPlanned := plan.chains[e.Key]
		isInChain := isPlanned || err == nil && m.isDelta(i, k)
		switch {
		case isInChain || !chosen(e) || m.isJoined(r, e):
		case err == nil && m.segments[i].family != nil:
			runs = append(runs, []persist.Entry{e})
		default:
			plan.keys = append(plan.keys, e)
		}
	}
	rand.Shuffle(len(plan.keys), func(i, j int) { plan.keys[i], plan.keys[j] = plan.keys[j], plan.keys[i] })
	rand.Shuffle(len(runs), func(i, j int) { runs[i], runs[j] = runs[j], runs[i] })
	plan.keys = append(plan.keys, slices.Concat(runs...)...)
	return plan
}

// joinLink joins a value of a chain. The caller holds stateMu.
func (m *Manager) joinLink(r role, l link, s *segment.Segment) (note []byte, err error) {
	joiners := m.targets[r].joiners
	if joiners[l.chain] == nil {
		joiners[l.chain] = m.deltas.JoinChain(l.chain.family.first)
	}
	l.chain.family.each(l.wanted, func(s *segmentState) { s.deltaJoinedAt[r] = m.sequence })
	return joiners[l.chain](s, l.wanted != 0, l.wanted)
}

// settleChains corrects the keys that a reconcile is about to delete, for the chains of other
// writers. It keeps a base whose deltas could not all be read. It adds the deltas of a departed
// writer if no base remains, after the bases in case the store deletes only some.
func (m *Manager) settleChains(r role, listed, obsolete []persist.Entry, begin time.Time) []persist.Entry {
	for _, c := range m.foreignChains(listed) {
		isObsolete := func(base listedValue) bool { return slices.Contains(obsolete, base.Entry) }
		var unread uint64
		for _, d := range m.unreadDeltas(r, c, isObsolete, 0) {
			unread |= d.wanted
		}
		for _, base := range c.bases {
			if unread&m.segments[base.segment].bit != 0 {
				obsolete = slices.DeleteFunc(obsolete, func(e persist.Entry) bool { return e == base.Entry })
			}
		}
		if saved, _ := m.share(c.family, r); saved == 0 {
			continue
		}
		if !slices.ContainsFunc(c.bases, func(base listedValue) bool { return !isObsolete(base) && !m.recordOf(r, base.Key).damaged }) {
			obsolete = append(obsolete, m.orphans(r, c, begin)...)
		} else if slices.ContainsFunc(c.bases, isObsolete) { // the last owner to delete its bases also deletes the deltas
			m.reconcileBy(begin.Add(m.targets[r].store.Lag() + m.cfg.Every))
		}
	}
	return obsolete
}

// orphans returns the deltas of a chain without bases, if their writer has been gone for so long
// that the listing would show a base.
func (m *Manager) orphans(r role, c *foreignChain, begin time.Time) (keys []persist.Entry) {
	for _, d := range c.deltas {
		if !m.isGone(r, d.Key, segment.Key{Node: c.node, Writer: c.writer}, begin) {
			continue
		}
		m.stateMu.Lock()
		f := *m.targets[r].getOrCreate(d.Key)
		m.stateMu.Unlock()
		switch ready := f.gone.Add(m.targets[r].store.Lag()); {
		case !f.isAdoptable() || d.Version == 0:
		case begin.Before(ready):
			m.reconcileBy(ready)
		default:
			keys = append(keys, d.Entry)
		}
	}
	return keys
}
