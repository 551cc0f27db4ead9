package limit

import (
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/clock/timeofday"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Registry builds active limits from definitions. It assigns each limit name an index that stays
// the same for the life of the process. It is not safe for concurrent use.
type Registry struct {
	Refill    *refill.Clock
	Time      *timeofday.Clock
	Customers *plan.Customers // the customers' plans; nil if there are no plans

	// NewSlots makes this node use new slots in all buckets. It is called when a quota may return
	// to a window that has already ended, for example after the clock was corrected. The node has
	// forgotten what it took in that window, so it would write too low a value to its old slot.
	NewSlots func()

	// SeriesOf returns the Series and the Counts of a new limit l. If l is a hidden lockout limit,
	// owner is the limit that it belongs to, and otherwise nil. SeriesOf may be nil.
	SeriesOf func(l, owner *Limit) (uint32, *Counts)

	// Shares holds the shares of the node's previous run, as ShareOf has returned them.
	Shares map[string]float64

	preceding map[string][]string // see Preceding; of the set that is being built
	now       time.Time           // read once for each set, so that all plans of a limit are in one window
	indices   map[string]int      // Limit.Index by limit name
	steps     map[stepKey]*stepClock

	lags [crdt.Policies]lagHistory
}

// maxNames is the maximum number of distinct limit names over the life of a process. Indices are
// never reused, and each costs 4 kB of counters, so the bound caps that memory at about 30 MB.
const maxNames = 7281

// errNames is returned for a set of limits that would exceed maxNames.
var errNames = fmt.Errorf("node: more than %d distinct limit names have been used since this node started; restart it", maxNames)

// indexOf returns the index of a limit name, and assigns the next free index to a new name.
func (g *Registry) indexOf(name string) (int, error) {
	i, ok := g.indices[name]
	if !ok {
		i = len(g.indices)
		if i == maxNames {
			return 0, errNames
		}
		if g.indices == nil {
			g.indices = make(map[string]int)
		}
		g.indices[name] = i
	}
	return i, nil
}

// Apply builds the active limits for a set of definitions. The result is meant to replace old.
func (g *Registry) Apply(set *crdt.Set, old *InForce) (*InForce, error) {
	return g.renew(set, old, func(*Limit) bool { return true })
}

// Roll returns f with the quotas rebuilt whose window or spendable share is out of date, or f
// itself if there are none. If all is true, Roll rebuilds every quota. Callers set it after the
// clock was corrected, when any window may be wrong.
func (g *Registry) Roll(f *InForce, all bool) (*InForce, error) {
	g.noteLags()
	now := g.Time.Now()
	a := g.authority()
	isDue := func(l *Limit) bool { return l.Window != crdt.NoWindow && (all || l.isLate(now, a)) }
	if !slices.ContainsFunc(f.All, isDue) {
		return f, nil
	}
	return g.renew(f.Set, f, isDue)
}

// renew builds the active limits for a set. It reuses a limit of old unless isDue returns true for it.
func (g *Registry) renew(set *crdt.Set, old *InForce, isDue func(l *Limit) bool) (_ *InForce, err error) {
	var limits []*Limit
	g.now = g.Time.Now()
	g.preceding = precedingByName(set)
	clients := clientSizes(set)
	for _, d := range set.Limits {
		if _, _, ofPlan := d.OfPlan(); ofPlan {
			continue
		}
		l := old.Find(d.Name)
		if l == nil || isDue(l) {
			if l, err = g.newLimit(d, l); err != nil {
				return nil, err
			}
			g.setSeries(l, nil)
			if g.Customers != nil {
				l.plans = &byPlan{customers: g.Customers, limits: []*Limit{l}, withheld: g.withheldFrom, clients: clients}
			}
			if err := g.addLocks(l); err != nil {
				return nil, err
			}
			g.addWindows(l)
		}
		limits = append(limits, l)
	}
	next := newInForce(set, limits, old, len(g.indices))
	next.linkChains()
	return next, g.addPlans(next, old)
}

// addPlans creates a variant for each plan that sets a capacity and rate for a limit of next. It
// skips limits that were reused from old, which already have their variants.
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
		l, err := g.newLimit(numbers, was)
		if err != nil {
			return err
		}
		l.plan = planName
		// The variant shares the buckets and lockouts of the base limit.
		l.Series, l.Counts = base.Series, base.Counts
		l.Count = base.Count
		l.Locks = base.Locks
		base.plans.add(g.Customers.ID(planName), l)
	}
	return nil
}

// newLimit builds a Limit from a definition. was is the Limit that it replaces, or nil.
func (g *Registry) newLimit(d crdt.Definition, was *Limit) (*Limit, error) {
	index, err := g.indexOf(d.Name)
	if err != nil {
		return nil, err
	}
	l := &Limit{
		Definition: d, Index: index, hash: xxhash.Sum64String(d.Name),
		shown: &g.Refill.Shown[d.Policy], clock: g.Refill,
	}
	l.Strict = d.Strict && !d.Shadow // a limit in shadow mode denies nothing, so it must not fail closed
	if l.Strict {
		l.shown = &g.Refill.Steady
	}
	if l.Strict && was != nil && !was.Strict { // its buckets have readings of the ordinary clock
		g.Refill.SetSteady(g.Refill.Reading(crdt.Quorum))
	}
	if d.Interval().Short() {
		l.Window = crdt.NoWindow // it is enforced as a token bucket; see short_window.go
		l.step = g.stepClockOf(d.Interval(), l.shown)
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
	l.preceding = g.preceding[d.Name]
	if !l.NeedsFullDecision() && l.preceding == nil {
		l.plainUpTo = l.Capacity.Whole()
	}
	l.Since = l.LastTick()
	l.derived = new(derivedValues)
	now := g.now
	if was != nil && was.Zone == l.Zone {
		l.zone = was.zone
		l.Offered = was.Offered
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
	l.setWindow(now, g.authority(), g.Shares)
	l.bridgeTicks()
	l.TimeOfDay = g.Time
	return l, nil
}

func (g *Registry) setSeries(l, owner *Limit) {
	l.Counts = new(Counts)
	if g.SeriesOf != nil {
		l.Series, l.Counts = g.SeriesOf(l, owner)
	}
}

// authority returns the partition state that determines which share of each quota this node may spend.
func (g *Registry) authority() *refill.Authority {
	if !g.Time.Known() {
		return new(refill.Authority) // without the time, the window is unknown, so the node gets no new share
	}
	return g.Refill.State.Load()
}
