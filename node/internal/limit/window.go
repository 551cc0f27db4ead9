package limit

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// A limit with a window is a quota, such as 1,000 a day. A bucket's generation identifies its
// window, so nothing has to be reset at a boundary: yesterday's bucket simply counts as unused (see
// crdt.Present). The current window depends only on the wall clock. A partition does not change
// when a window starts, only how much of the new quota each side may spend.

// span describes the current window of a quota.
type span struct {
	zone       *time.Location
	start, end time.Time // zero if the limit is not a quota
	until      time.Time // when Registry.Roll has to rebuild the limit
	spendable  float64   // the fraction of the quota that this side of a partition may spend

	previous, next *Limit // see addWindows
	beside         bool   // the limit is a quota's previous or next window, or the internal limit that stores lockouts
}

// keepsPrevious reports whether a quota keeps its previous window, for billing: it does if the
// window is a day or longer.
func (l *Limit) keepsPrevious() bool {
	length := l.Interval().Length()
	switch {
	case length > 0:
		return length >= 24*time.Hour
	case l.Window == crdt.Lifetime:
		return false
	}
	return l.Window >= crdt.Day
}

// addWindows creates the limits for the windows adjacent to a quota's current one. It sets
// l.previous if the quota keeps its previous window, and l.next if the next window is so close that
// another node may have started it.
func (g *Registry) addWindows(l *Limit) {
	if l.Window == crdt.NoWindow {
		return
	}
	nextIsNear := l.Count > crdt.Generations
	l.Count = crdt.Generations
	beside := func(at time.Time) *Limit {
		other := *l
		other.derived = new(derivedValues)
		other.Withheld = 0
		other.span = span{zone: l.zone, beside: true, spendable: 1}
		other.start, other.end = l.Interval().Around(at, l.zone)
		other.First = crdt.Generation(other.start)
		g.setSeries(&other, nil)
		if l.plans != nil { // so that top-ups are looked up for that window
			other.plans = &byPlan{customers: l.plans.customers, limits: []*Limit{&other}, clients: l.plans.clients}
		}
		return &other
	}
	if l.keepsPrevious() {
		l.previous = beside(l.start.Add(-time.Second))
	}
	if nextIsNear {
		l.next = beside(l.end)
	}
}

// Previous returns the limit for a quota's previous window, or nil if the quota does not keep it.
// That limit includes the window's top-ups, but has no variants with the capacities of plans.
func (l *Limit) Previous() *Limit { return l.Default().previous }

// IsPresent reports whether takes use this limit's buckets. It is false for a quota's previous and
// next window, and for the internal limit whose buckets store another limit's lockouts.
func (l *Limit) IsPresent() bool { return !l.beside }

// Holding returns the limit that holds buckets of generation gen, which is l itself or its previous
// or next window. It returns nil if the generation belongs to none of them.
func (l *Limit) Holding(gen uint32) *Limit {
	b := &crdt.Bucket{Gen: gen}
	base := l.Default()
	switch {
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

// HeldAt reports whether the quota kept buckets of generation gen (the number that identifies a
// window) at about the given time. If the quota did, and Holding now returns nil for gen, the
// window of those buckets has ended since.
func (l *Limit) HeldAt(gen uint32, at time.Time) bool {
	if l.Window == crdt.NoWindow {
		return false
	}
	start, _ := l.Interval().Around(at.Add(-time.Minute), l.zone)
	if l.keepsPrevious() {
		start, _ = l.Interval().Around(start.Add(-time.Second), l.zone)
	}
	last := at.Add(2 * time.Minute)
	for !start.After(last) {
		if crdt.Generation(start)/crdt.Generations == gen/crdt.Generations {
			return true
		}
		if l.Window == crdt.Lifetime {
			break
		}
		_, end := l.Interval().Around(start, l.zone)
		start = end
	}
	return false
}

// setWindow sets the limit's window to the one that contains now, and updates the share of the
// quota that this side of a partition may spend. That share never shrinks within a window. kept
// holds the shares from before a restart.
func (l *Limit) setWindow(now time.Time, a *refill.Authority, kept map[string]float64) {
	before := l.start
	l.Present, l.start, l.end, l.until = l.Span(now, l.zone)
	if !l.start.Equal(before) {
		l.spendable = 0
	}
	window, share := l.ShareOf()
	l.spendable = max(share, a.Speeds[l.Policy], kept[window])
	l.Withheld = l.withheld()
}

// ShareOf returns the fraction of a quota that this node may spend, and a name for its current
// window that is the same after a restart.
func (l *Limit) ShareOf() (window string, share float64) {
	return fmt.Sprintf("%s %v %d %d", l.Name, l.Policy, l.start.Unix(), l.end.Unix()), l.spendable
}

// withheld returns the part of a quota that the other side of a partition may spend.
func (l *Limit) withheld() crdt.Milli {
	if l.Window == crdt.NoWindow || l.Unlimited || l.Strict {
		return 0
	}
	return crdt.Milli(float64(l.Capacity) * (1 - l.spendable))
}

// isLate reports whether a quota has to be rebuilt. That is the case if its window has ended or is
// about to, if the window starts further in the future than clock skew explains, or if this side of
// a partition may now spend a larger share.
func (l *Limit) isLate(now time.Time, a *refill.Authority) bool {
	return !now.Before(l.until) || l.start.Sub(now) > time.Minute || l.spendable < a.Speeds[l.Policy]
}

// Spread returns the delay to add to the Retry-After of a caller that waits for the next window. A
// node starts a window only when its clock ticks, and the delay ensures that this has happened. For
// windows of an hour or more, the delay has a random part, so that callers do not all return at once.
func (l *Limit) Spread() time.Duration {
	length := l.Interval().Length()
	switch {
	case l.Window == crdt.NoWindow:
		return 0
	case l.Window == crdt.Minute || length > 0 && length < time.Hour:
		return TwoTicks
	}
	return TwoTicks + 6*time.Duration(rand.Uint32()) // up to 26 s; every denial calls this, and rand.N takes twice as long
}

// Period returns the length of the limit's window, or for a token bucket the time to refill from
// empty. It returns api.Never for a lifetime quota and for a concurrency limit.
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

// Start returns the start of the current window, or the zero time if the limit has no fixed window.
func (l *Limit) Start() time.Time {
	if l.step != nil {
		return l.End().Add(-l.step.window.Length())
	}
	return l.start
}

// End returns the end of the current window, or the zero time if the limit has no fixed window.
func (l *Limit) End() time.Time {
	if l.step != nil {
		return time.Unix(l.step.end.Load(), 0)
	}
	return l.end
}
