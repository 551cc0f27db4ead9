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

	previous, next *Limit // see addWindows
	beside         bool   // this is the previous or the next window of a quota, or holds lockouts
}

// keepsPrevious reports whether a quota keeps its previous window, for billing: it does if the window is a day or longer.
func (l *Limit) keepsPrevious() bool {
	switch length := l.Interval().Length(); {
	case length > 0:
		return length >= 24*time.Hour
	case l.Window == crdt.Lifetime:
		return false
	}
	return l.Window >= crdt.Day
}

// addWindows gives a quota its previous window if it keeps that, and its next one if another node may have begun it.
func (g *Registry) addWindows(l *Limit) {
	if l.Window == crdt.NoWindow {
		return
	}
	nextIsNear := l.Count > crdt.Generations
	l.Count = crdt.Generations
	beside := func(id uint16, at time.Time) *Limit {
		other := *l
		other.ID += id
		other.span, other.derived, other.Withheld = span{zone: l.zone, beside: true, spendable: 1}, new(derivedValues), 0
		other.start, other.end = l.Interval().Around(at, l.zone)
		other.First = crdt.Generation(other.start)
		g.setSeries(&other, nil)
		if l.plans != nil { // it has the grants of its own window
			other.plans = &byPlan{customers: l.plans.customers, limits: []*Limit{&other}}
		}
		return &other
	}
	if l.keepsPrevious() {
		l.previous = beside(1, l.start.Add(-time.Second))
	}
	if nextIsNear {
		l.next = beside(2, l.end)
	}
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
	case !l.Stale(b):
		return l
	case base.previous != nil && !base.previous.Stale(b):
		return base.previous
	case base.next != nil && !base.next.Stale(b):
		return base.next
	}
	return nil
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
	case l.refillsPer() > 0:
		return l.refillsPer()
	case l.Window == crdt.NoWindow:
		return l.Rate.Time(l.Capacity)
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
