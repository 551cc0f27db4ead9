package limit

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
)

// InForce is the limits that hold now. It is immutable, and replaced as a whole. The zero value has none.
type InForce struct {
	Set       *crdt.Set
	All       []*Limit      // by ID
	Plans     []string      // names, sorted
	Tick      time.Duration // how often the refill clock has to tick for them
	HasStrict bool          // one of them is strict

	byName map[string]*Limit
	named  map[string][]*Limit // by name or group, in the order of their names
	byID   []*Limit            // with those that were removed: as they were last in force
	locks  map[string]*Limit   // by name: see Limit.Locks
	steps  []*stepClock
}

// newInForce takes the limits of a set in the order of their names. Those of old that are missing are removed from now on.
func newInForce(set *crdt.Set, limits []*Limit, old *InForce, names int) *InForce {
	f := &InForce{
		Set: set, All: slices.Clone(limits), Tick: tickOf(set),
		byName: make(map[string]*Limit, len(limits)), named: map[string][]*Limit{}, locks: map[string]*Limit{}, byID: make([]*Limit, names*idsPerName),
	}
	slices.SortFunc(f.All, func(a, b *Limit) int { return cmp.Compare(a.ID, b.ID) })
	for _, l := range limits {
		f.byID[l.ID], f.byName[l.Name] = l, l
		f.byID[l.ID+1], f.byID[l.ID+2] = l.previous, l.next
		f.HasStrict = f.HasStrict || l.Strict
		if l.Locks != nil {
			f.byID[l.Locks.ID], f.locks[l.Locks.Name] = l.Locks, l.Locks
		}
		if l.step != nil && !slices.Contains(f.steps, l.step) {
			f.steps = append(f.steps, l.step)
		}
		for _, name := range append([]string{l.Name}, l.Groups...) {
			f.named[name] = append(f.named[name], l)
		}
	}
	for i := range set.Limits {
		if _, plan, ok := set.Limits[i].OfPlan(); ok {
			f.Plans = append(f.Plans, plan)
		}
	}
	slices.Sort(f.Plans)
	f.Plans = slices.Compact(f.Plans)
	for id, l := range old.byID {
		if l != nil && f.byID[id] == nil {
			removed := *l
			removed.Removed = true
			f.byID[id] = &removed
		}
	}
	return f
}

// Find is the limit of a name; nil: there is none. Most clusters have so few that it takes half the time to look at each.
func (f *InForce) Find(name string) *Limit {
	if len(f.All) > 4 {
		return f.byName[name]
	}
	for _, l := range f.All {
		if l.Name == name {
			return l
		}
	}
	return nil
}

// Named is the limits that a name stands for: those of a group, or one. nil: none.
func (f *InForce) Named(name string) []*Limit { return f.named[name] }

// Of is the limit of this name, if it has this policy or is a quota, whose buckets do not depend on one; nil: none is in force.
func (f *InForce) Of(name string, p crdt.Policy) *Limit {
	if l := f.byName[name]; l != nil && (l.Policy == p || l.Window != crdt.NoWindow) {
		return l
	}
	if l := f.locks[name]; l != nil && l.Policy == p {
		return l
	}
	return nil
}

// At is the limit with this ID, in force or removed; nil: this node has never met it.
func (f *InForce) At(id uint16) *Limit {
	if int(id) < len(f.byID) {
		return f.byID[id]
	}
	return nil
}

// Names is how many names of limits this node has met. Each Limit.Index is below.
func (f *InForce) Names() int { return len(f.byID) / idsPerName }

// The refill clock ticks no more often than some limit needs: it is what wakes an idle node.
const (
	finestTick   = 5 * time.Millisecond
	coarsestTick = 20 * time.Millisecond
	ticksToFill  = 8 // at least: a bucket that fills whole within a tick wastes what is beyond
)

// ticksAhead is for how many ticks a take may spend the refill in advance. A caller that has waited as long as Retry-After says
// would otherwise be refused again, as the clock stands still between two ticks.
const ticksAhead = 2

// TwoTicks is after how long the clock of a node has surely ticked.
const TwoTicks = ticksAhead * coarsestTick

// tickOf is how often the refill clock has to tick for a set of limits.
func tickOf(set *crdt.Set) time.Duration {
	tick := coarsestTick
	for i := range set.Limits {
		l := &set.Limits[i]
		if l.Capacity > 0 {
			tick = min(tick, l.Rate.Time(l.Capacity)/ticksToFill) // a hundred years without a rate
		}
		if l.Backup != nil {
			tick = min(tick, l.Backup.Rate.Time(l.Backup.Capacity)/ticksToFill)
		}
	}
	return max(tick, finestTick)
}

// early returns the limit's Early. Nothing is spent in advance of a short window, which starts on time, or of a limit that must never be
// exceeded: a sliding window or a strict limit.
func (l *Limit) early(tick time.Duration) crdt.Milli {
	if l.refillsPer() > 0 || l.Strict {
		return 0
	}
	return early(l.Rate, tick)
}

// early is how much of a limit's refill a take may spend before it has come.
func early(r crdt.Rate, tick time.Duration) crdt.Milli {
	return min(r.Fill(0, crdt.Instant(ticksAhead*tick)), crdt.Token-1)
}
