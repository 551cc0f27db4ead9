package limit

import (
	"math/rand/v2"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/refill"
)

// A limit with a window is a quota: 1,000 a day. Its buckets say which window they are of, so nothing has to be reset: one of
// yesterday counts as unused (crdt.Present). Which window it is follows from the wall clock alone. A partition does not move
// midnight. It only decides how much of a new quota each side may spend.

// span is the window that a limit is in.
type span struct {
	zone       *time.Location
	start, end time.Time // zero: it has none
	until      time.Time // when to look again
	spendable  float64   // the part of the quota that this side of a partition may spend

	previous, next *Limit // see Previous and Holding; nil for short windows
	nextIsNear     bool   // another node may have begun the next window
	beside         bool   // this is the previous or the next window of a quota, or holds lockouts
}

// A quota with a window of a day or longer keeps its previous window, for billing. Its buckets stay where they are: the previous, the present
// and the next window have an ID each, and these rotate. IDs are local, as a bucket's generation says which window it is of.
const windowIDs = 3

// keepsPrevious tells whether the limit is such a quota.
func (l *Limit) keepsPrevious() bool {
	switch length := l.Interval().Length(); {
	case length > 0:
		return length >= 24*time.Hour
	case l.Window == crdt.Lifetime:
		return false
	}
	return l.Window >= crdt.Day
}

// windowID returns the ID of the window that is so many steps after a quota's.
func windowID(id uint16, steps int) uint16 {
	index, i := int(id)/idsPerName, int(id)%idsPerName-crdt.Policies
	return identity(index, crdt.Policies+i/windowIDs*windowIDs+(i+steps+windowIDs)%windowIDs)
}

// quotaID returns the ID for a quota whose window is set. was is the limit of its name before, or nil.
//
// An edit that starts another window moves the quota to the other bank of IDs. A request that is under way still has the old limit, and would
// reset any bucket of the new window that it found.
func (l *Limit) quotaID(was *Limit) uint16 {
	switch {
	case was == nil || was.Window == crdt.NoWindow:
		return identity(l.Index, crdt.Policies)
	case (l.Interval() != was.Interval() || l.Zone != was.Zone) && l.First != was.First:
		return identity(l.Index, crdt.Policies+(int(was.ID)%idsPerName-crdt.Policies+windowIDs)%(2*windowIDs))
	case l.keepsPrevious() && l.start.Equal(was.end):
		return windowID(was.ID, 1)
	case l.keepsPrevious() && l.end.Equal(was.start):
		return windowID(was.ID, -1)
	}
	return was.ID
}

// addWindows gives a quota its previous and its next window. counts is by ID.
func (l *Limit) addWindows(counts []*Counts) {
	if !l.keepsPrevious() {
		return
	}
	l.nextIsNear, l.Count = l.Count > crdt.Generations, crdt.Generations
	beside := func(steps int, at time.Time) *Limit {
		other := *l
		other.ID, other.span, other.derived = windowID(l.ID, steps), span{zone: l.zone, beside: true, spendable: 1}, new(derivedValues)
		other.Counts, other.Withheld = counts[other.ID], 0
		other.start, other.end = l.Interval().Around(at, l.zone)
		other.First = crdt.Generation(other.start)
		if l.plans != nil { // it has the grants of its own window
			other.plans = &byPlan{customers: l.plans.customers, limits: []*Limit{&other}}
		}
		return &other
	}
	l.previous, l.next = beside(-1, l.start.Add(-time.Second)), beside(1, l.end)
}

// Previous returns the limit of a quota's previous window, or nil if it keeps none. It knows that window's grants, but no plans.
func (l *Limit) Previous() *Limit { return l.Default().previous }

// IsPresent tells whether takes go to this limit's buckets. It is false for the windows before and after the present one.
func (l *Limit) IsPresent() bool { return !l.beside }

// Holding returns the limit whose buckets have this generation: the limit itself, or a window beside it. nil: that window is not kept.
func (l *Limit) Holding(gen uint32) *Limit {
	b := &crdt.Bucket{Gen: gen}
	switch base := l.Default(); {
	case l.Window == crdt.NoWindow && b.IsQuota():
	case !l.Stale(b) && !l.isBetweenWindows(gen):
		return l
	case base.previous != nil && !base.previous.Stale(b):
		return base.previous
	case base.nextIsNear && !base.next.Stale(b):
		return base.next
	}
	return nil
}

// isBetweenWindows reports whether a generation that is not stale is that of another definition's window. Near its end, a quota accepts the whole
// range from its present window to the next one.
func (l *Limit) isBetweenWindows(gen uint32) bool {
	return l.Window != crdt.NoWindow && gen-l.First >= crdt.Generations && gen-l.First < l.Count-crdt.Generations
}

// HeldAt reports whether a quota kept the buckets of a generation around a time. If Holding finds no limit for them now, their window has ended.
func (l *Limit) HeldAt(gen uint32, at time.Time) bool {
	if l.Window == crdt.NoWindow {
		return false
	}
	start, _ := l.Interval().Around(at.Add(-time.Minute), l.zone)
	if l.keepsPrevious() {
		start, _ = l.Interval().Around(start.Add(-time.Second), l.zone)
	}
	for last := at.Add(2 * time.Minute); !start.After(last); _, start = l.Interval().Around(start, l.zone) {
		if crdt.Generation(start)/crdt.Generations == gen/crdt.Generations {
			return true
		}
		if l.Window == crdt.Lifetime {
			break
		}
	}
	return false
}

// setWindow brings a limit up to a time. Within a window, the part of the quota that this side may spend never shrinks.
func (l *Limit) setWindow(now time.Time, a *refill.Authority) {
	before := l.start
	l.Present, l.start, l.end, l.until = l.Span(now, l.zone)
	if !l.start.Equal(before) {
		l.spendable = 0
	}
	l.spendable = max(l.spendable, a.Speeds[l.Policy])
	l.Withheld = l.withheld()
}

// withheld returns the part of a quota that the other side of a partition may spend.
func (l *Limit) withheld() crdt.Milli {
	if l.Window == crdt.NoWindow || l.Unlimited || l.Strict {
		return 0
	}
	return crdt.Milli(float64(l.Capacity) * (1 - l.spendable))
}

// isLate tells whether a quota has to be brought up to now: its window is over, or has not begun, as the clock was wrong by more than nodes
// differ. Or this side may spend more of it.
func (l *Limit) isLate(now time.Time, a *refill.Authority) bool {
	return !now.Before(l.until) || l.start.Sub(now) > time.Minute || l.spendable < a.Speeds[l.Policy]
}

// Spread is how long after the next window begins a refused caller should come back: when this node's clock has surely ticked, and
// after a long window not all callers at once.
func (l *Limit) Spread() time.Duration {
	switch length := l.Interval().Length(); {
	case l.Window == crdt.NoWindow:
		return 0
	case l.Window == crdt.Minute || length > 0 && length < time.Hour:
		return TwoTicks
	}
	return TwoTicks + 6*time.Duration(rand.Uint32()) // up to 26 s: each refusal asks for it, and rand.N takes twice as long
}

// Period is the time in which a bucket fills, or that its quota is for: api.Never for a lifetime, and for calls at once.
func (l *Limit) Period() time.Duration {
	switch {
	case l.InFlight || l.Window == crdt.Lifetime:
		return api.Never
	case l.Quota().Window == crdt.NoWindow:
		return l.Rate.Time(l.Capacity)
	case l.step != nil:
		return l.step.window.Length()
	}
	return l.end.Sub(l.start)
}

// Start is when the present quota began; zero: it refills.
func (l *Limit) Start() time.Time {
	if l.step != nil {
		return l.End().Add(-l.step.window.Length())
	}
	return l.start
}

// End is when a quota begins anew; zero: it refills.
func (l *Limit) End() time.Time {
	if l.step != nil {
		return time.Unix(l.step.end.Load(), 0)
	}
	return l.end
}
