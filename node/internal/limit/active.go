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
	All       []*Limit // sorted by Index
	Plans     []string // the names of the plans, sorted
	HasStrict bool     // at least one limit is strict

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
		Set: set, All: slices.Clone(limits), steps: slices.Clone(old.steps),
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

// Tick is the interval at which the refill clock advances. Each tick wakes an otherwise idle node.
const Tick = 20 * time.Millisecond

// TwoTicks is a duration within which a node's refill clock is certain to tick.
const TwoTicks = 2 * Tick

// ticksToFill is the least number of ticks in which a bucket may fill for ticks to be precise
// enough: the refill of one tick beyond the capacity is lost.
const ticksToFill = 8

// bridgeTicks decides how a token bucket of the limit's capacity and rate gets the refill since the
// last tick. Without it, a caller that has waited exactly as long as Retry-After says could be
// denied again. A bucket that fills quickly interpolates. Any other may spend the refill of two
// ticks in advance, but less than one token, which spares its takes the system clock.
//
// Short windows start on time, sliding windows must never be exceeded, and the clock of strict
// limits advances with each decision, so these do neither.
func (l *Limit) bridgeTicks() {
	l.Early = 0
	l.interpolates = false
	switch {
	case l.refillsPer() > 0 || l.Strict:
	case l.Capacity > 0 && l.Rate.Time(l.Capacity) < ticksToFill*Tick: // without a rate, Time returns 100 years
		l.interpolates = true
	default:
		l.Early = min(l.Rate.Fill(0, crdt.Instant(TwoTicks)), crdt.Token-1)
	}
}
