package limit

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/key"
	"github.com/openclaw/edge/node/internal/match"
	"github.com/openclaw/edge/node/plan"
	"github.com/openclaw/edge/node/refill"
	"github.com/openclaw/edge/node/timeofday"
)

// Registry makes limits of definitions. It gives each name an index, for good. It is for one goroutine at a time.
type Registry struct {
	Refill    *refill.Clock
	Time      *timeofday.Clock
	Customers *plan.Customers // who has which plan; nil: there are no plans
	NewSlots  func()          // makes buckets open new slots: generations may come again, and this node has forgotten what it took in them

	// SeriesOf returns the Series and the Counts of a new limit. owner is the limit whose lockouts it holds, or nil. It may be nil, and is for use
	// within this module.
	SeriesOf func(l, owner *Limit) (uint32, *Counts)

	now     time.Time      // read once for each set, so that all plans of a limit are in one window
	indices map[string]int // by name
	steps   map[stepKey]*stepClock

	fullSpeedAt [crdt.Policies]atomic.Int64 // when each refill clock last ran in real time, in Unix nanoseconds; 0: not since the start
}

// idsPerName: a limit has an ID, and so do the previous and the next window of a quota.
const idsPerName = 3

// maxNames bounds how many names of limits a process ever gives an index: each costs 4 kB of
// counters.
const maxNames = 7281

// errNames refuses limits with one name too many.
var errNames = fmt.Errorf("node: more than %d distinct limit names have been used since this node started; restart it", maxNames)

// indexOf gives a name its index.
func (g *Registry) indexOf(name string) (int, error) {
	i, ok := g.indices[name]
	if !ok {
		if i = len(g.indices); i == maxNames {
			return 0, errNames
		}
		if g.indices == nil {
			g.indices = make(map[string]int)
		}
		g.indices[name] = i
	}
	return i, nil
}

// Apply makes the limits of a set, from now on in the place of old.
func (g *Registry) Apply(set *crdt.Set, old *InForce) (*InForce, error) {
	return g.renew(set, old, func(*Limit) bool { return true })
}

// Roll begins the windows that are due. all: the time was wrong until now, and no window is sure. It returns f if there is nothing to do.
func (g *Registry) Roll(f *InForce, all bool) (*InForce, error) {
	g.noteSpeeds()
	now, a := g.Time.Now(), g.authority()
	isDue := func(l *Limit) bool { return l.Window != crdt.NoWindow && (all || l.isLate(now, a)) }
	if !slices.ContainsFunc(f.All, isDue) {
		return f, nil
	}
	return g.renew(f.Set, f, isDue)
}

// renew makes the limits of a set, but for those of old that are not due.
func (g *Registry) renew(set *crdt.Set, old *InForce, isDue func(l *Limit) bool) (_ *InForce, err error) {
	var limits []*Limit
	g.now = g.Time.Now()
	tick := tickOf(set)
	for _, d := range set.Limits {
		if _, _, ofPlan := d.OfPlan(); ofPlan {
			continue
		}
		l := old.Find(d.Name)
		if l == nil || isDue(l) {
			if l, err = g.newLimit(d, l, tick); err != nil {
				return nil, err
			}
			g.setSeries(l, nil)
			if g.Customers != nil {
				l.plans = &byPlan{customers: g.Customers, limits: []*Limit{l}, tick: tick, withheld: g.withheldFrom}
			}
			if err := g.addLocks(l); err != nil {
				return nil, err
			}
			g.addWindows(l)
		}
		limits = append(limits, l)
	}
	next := newInForce(set, limits, old, len(g.indices))
	return next, g.addPlans(next, old)
}

// addPlans gives new limits the numbers of each plan.
func (g *Registry) addPlans(next, old *InForce) error {
	for _, d := range next.Set.Limits {
		name, planName, ofPlan := d.OfPlan()
		base, was := next.Find(name), old.Find(name)
		if !ofPlan || base == nil || base == was || base.plans == nil {
			continue
		}
		if was != nil {
			was = was.InPlan(planName)
		}
		numbers := *next.Set.Find(name)
		numbers.Capacity, numbers.Rate = d.Capacity, d.Rate
		l, err := g.newLimit(numbers, was, next.Tick)
		if err != nil {
			return err
		}
		l.plan, l.Count, l.Locks, l.Series, l.Counts = planName, base.Count, base.Locks, base.Series, base.Counts
		base.plans.add(g.Customers.ID(planName), l)
	}
	return nil
}

// newLimit is a limit from now on. was is the one of its name before, if there is one.
func (g *Registry) newLimit(d crdt.Definition, was *Limit, tick time.Duration) (*Limit, error) {
	index, err := g.indexOf(d.Name)
	if err != nil {
		return nil, err
	}
	l := &Limit{
		Definition: d, Index: index, ID: uint16(index * idsPerName), hash: xxhash.Sum64String(d.Name),
		shown: &g.Refill.Shown[d.Policy],
	}
	if l.Strict = d.Strict && !d.Shadow; l.Strict { // a limit in shadow mode denies nothing, so it must not fail closed
		l.shown = &g.Refill.Steady
	}
	if d.Interval().Short() {
		l.step, l.Window = g.stepClockOf(d.Interval(), l.shown), crdt.NoWindow
		l.shown = &l.step.shown
	}
	l.setCapacity(d.Capacity)
	l.Keys, l.Places = d.KeyNames()
	l.KeySpec = key.Parse(l.Places)
	l.AsGiven = key.IsVerbatim(l.KeySpec)
	l.Rule = match.Compile(&d)
	if d.MaxRate != (crdt.Rate{}) {
		l.sizes = newSizes(Size{d.Capacity, d.MaxRate}, was)
	}
	if !l.NeedsFullDecision() {
		l.plainUpTo = l.Capacity.Whole()
	}
	l.Since, l.derived = l.Reading(), new(derivedValues)
	now := g.now
	if was != nil && was.Zone == l.Zone {
		l.zone, l.Offered = was.zone, was.Offered
	} else if l.zone, err = time.LoadLocation(d.Zone); err != nil {
		return nil, fmt.Errorf("node: limit %s: %w", d.Name, err)
	}
	switch {
	case was == nil:
	case was.Interval() != l.Interval() || was.Zone != l.Zone || was.Policy != l.Policy || was.start.After(now):
		g.NewSlots()
	default:
		l.start, l.spendable = was.start, was.spendable
	}
	l.setWindow(now, g.authority())
	l.Early, l.TimeOfDay = l.early(tick), g.Time
	return l, nil
}

func (g *Registry) setSeries(l, owner *Limit) {
	l.Counts = new(Counts)
	if g.SeriesOf != nil {
		l.Series, l.Counts = g.SeriesOf(l, owner)
	}
}

// authority is what quotas go by.
func (g *Registry) authority() *refill.Authority {
	if !g.Time.Known() {
		return new(refill.Authority) // nothing may be spent
	}
	return g.Refill.State.Load()
}
