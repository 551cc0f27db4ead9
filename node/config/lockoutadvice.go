package config

import (
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
)

// checkLockouts warns about a lockout that can never start, because a tighter limit of its group
// denies first and denied requests count nowhere.
func (r *reader) checkLockouts(list []limitSchema, limits []crdt.Definition) {
	for i := range limits {
		d := &limits[i]
		if d.Lockout == 0 || d.CountWhen != nil {
			continue
		}
		for j := range limits {
			other := &limits[j]
			if group := sharedGroup(d, other); group != "" && guards(other, d) && isTighter(other, d) {
				r.warn(list[i].Lockout[0].pos, "limits[%d].lockout: never starts in the group %s, because %s denies requests before they use up %s; to count those denials, add `count_when: {denied_by: %s}`",
					i, group, other.Name, d.Name, other.Name)
				break
			}
		}
	}
}

// guards reports whether every request that d counts has to pass the limit other first, with the
// same cost and key.
func guards(other, d *crdt.Definition) bool {
	isOrdinary := !other.Shadow && !other.InFlight && other.CountWhen == nil && other.Then == ""
	isAlike := other.Key == d.Key && other.Amount == d.Amount && d.MaxRate == crdt.Rate{}
	coversWhen := other.When == nil || reflect.DeepEqual(other.When, d.When)
	coversUnless := other.Unless == nil || reflect.DeepEqual(other.Unless, d.Unless)
	coversExempt := other.Exempt == nil || slices.Equal(other.Exempt, d.Exempt)
	covers := coversWhen && coversUnless && coversExempt
	return isOrdinary && isAlike && covers
}

// isTighter reports whether the requests that a limit allows can never use up d. It errs towards false.
func isTighter(tight, d *crdt.Definition) bool {
	capacity, period := d.Capacity.Tokens(), periodOf(d)
	if d.Rate == (crdt.Rate{}) {
		areFixed := d.Sliding == 0 && tight.Sliding == 0
		isAligned := areFixed && tight.Zone == d.Zone && (tight.Interval() == d.Interval() || dividesDay(tight, period))
		return mostWithin(tight, period, isAligned) < capacity
	}
	rate := tight.Rate.PerSecond()
	if tight.Rate == (crdt.Rate{}) {
		rate = tight.Capacity.Tokens() / periodOf(tight)
	}
	return rate <= d.Rate.PerSecond() && mostWithin(tight, math.SmallestNonzeroFloat32, false) < capacity
}

// periodOf returns the length of a limit's window in seconds: that of January for a month, and
// infinity for a lifetime or without a window.
func periodOf(d *crdt.Definition) float64 {
	switch {
	case d.Sliding > 0:
		return d.Sliding.Seconds()
	case d.Window == crdt.NoWindow || d.Window == crdt.Lifetime:
		return math.Inf(1)
	}
	start, end := d.Interval().Around(time.Date(2001, time.January, 28, 0, 0, 0, 0, time.UTC), time.UTC)
	return end.Sub(start).Seconds()
}

// dividesDay reports whether a limit's windows start with each day, and with each window of the
// given length.
func dividesDay(d *crdt.Definition, period float64) bool {
	own := periodOf(d)
	return math.Mod((24*time.Hour).Seconds(), own) == 0 && math.Mod(period, own) == 0
}

// mostWithin returns the most tokens that a limit allows within so many seconds. isAligned says
// that they begin with one of its windows.
func mostWithin(d *crdt.Definition, seconds float64, isAligned bool) float64 {
	capacity := d.Capacity.Tokens()
	switch {
	case d.Rate != crdt.Rate{}:
		return capacity + d.Rate.PerSecond()*seconds
	case d.Window == crdt.Lifetime:
		return capacity
	case isAligned || d.Sliding > 0:
		return capacity * math.Ceil(seconds/periodOf(d))
	}
	return capacity * (math.Ceil(seconds/periodOf(d)) + 1)
}
