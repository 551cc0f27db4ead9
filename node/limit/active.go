package limit

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
)

// InForce is the set of active limits. It is immutable, and a reload or a new quota window replaces
// it as a whole. The zero value has no limits.
type InForce struct {
	Set       *crdt.Set
	All       []*Limit      // sorted by Index
	Plans     []string      // the names of the plans, sorted
	Tick      time.Duration // the tick interval of the refill clock that these limits need
	HasStrict bool          // at least one limit is strict

	byName map[string]*Limit
	named  map[string][]*Limit // by limit or group name; each list is sorted by limit name
	names  int                 // see Names
	locks  map[string]*Limit   // the hidden lockout limits (see Limit.Locks), by their own names
	steps  []*stepClock        // includes those of removed short windows, whose anchors a restart needs if it reverts the edit
}

// newInForce indexes the limits of a set, which must be sorted by name. names is the number of limit
// names that the Registry has indexed.
func newInForce(set *crdt.Set, limits []*Limit, old *InForce, names int) *InForce {
	f := &InForce{
		Set: set, All: slices.Clone(limits), Tick: tickOf(set), steps: slices.Clone(old.steps),
		byName: make(map[string]*Limit, len(limits)), named: map[string][]*Limit{}, locks: map[string]*Limit{}, names: names,
	}
	slices.SortFunc(f.All, func(a, b *Limit) int { return cmp.Compare(a.Index, b.Index) })
	for _, l := range limits {
		f.byName[l.Name] = l
		f.HasStrict = f.HasStrict || l.Strict
		if l.Locks != nil {
			f.locks[l.Locks.Name] = l.Locks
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
	return f
}

// Find returns the active limit with the given name, or nil. Most clusters have so few limits that
// a linear search takes half the time of a map lookup.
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

// Named returns the limits of the group with the given name, or the single limit with that name. It
// returns nil if the name is unknown.
func (f *InForce) Named(name string) []*Limit { return f.named[name] }

// Of returns the active limit, or hidden lockout limit, that has the given name and partition
// policy, or nil. A quota matches any policy, because its buckets do not depend on a refill clock.
func (f *InForce) Of(name string, p crdt.Policy) *Limit {
	if l := f.byName[name]; l != nil && (l.Policy == p || l.Window != crdt.NoWindow) {
		return l
	}
	if l := f.locks[name]; l != nil && l.Policy == p {
		return l
	}
	return nil
}

// Names returns the number of distinct limit names that this process has used. Every Limit.Index is
// less than this number.
func (f *InForce) Names() int { return f.names }

// The refill clock ticks only as often as the limits require, because each tick wakes an otherwise
// idle node.
const (
	finestTick   = 5 * time.Millisecond
	coarsestTick = 20 * time.Millisecond
	ticksToFill  = 8 // minimum ticks to fill an empty bucket; refill beyond the capacity within one tick is lost
)

// ticksAhead is the number of ticks of refill that a take may spend in advance. The clock stands
// still between ticks, so without this, a caller that has waited exactly as long as Retry-After
// says could be denied again.
const ticksAhead = 2

// TwoTicks is a duration within which a node's refill clock is certain to tick.
const TwoTicks = ticksAhead * coarsestTick

// tickOf returns the tick interval of the refill clock that a set of limits needs.
func tickOf(set *crdt.Set) time.Duration {
	tick := coarsestTick
	for i := range set.Limits {
		l := &set.Limits[i]
		if l.Capacity > 0 {
			tick = min(tick, l.Rate.Time(l.Capacity)/ticksToFill) // without a rate, Time returns 100 years, which has no effect
		}
		if l.Backup != nil {
			tick = min(tick, l.Backup.Rate.Time(l.Backup.Capacity)/ticksToFill)
		}
	}
	return max(tick, finestTick)
}

// early returns the value for the limit's Early field, the refill that a take may spend in advance.
// It is 0 for a short window, which starts on time, and for sliding windows and strict limits,
// which must never be exceeded.
func (l *Limit) early(tick time.Duration) crdt.Milli {
	if l.refillsPer() > 0 || l.Strict {
		return 0
	}
	return early(l.Rate, tick)
}

// early returns the refill that a take may spend in advance at rate r. It is that of ticksAhead
// ticks, but always less than one token.
func early(r crdt.Rate, tick time.Duration) crdt.Milli {
	return min(r.Fill(0, crdt.Instant(ticksAhead*tick)), crdt.Token-1)
}
