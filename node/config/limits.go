package config

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"time"
	_ "time/tzdata" // for machines that have none: all nodes need the same days

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// What a file may say of limits.
const (
	maxFill       = 50 * 365 * 24 * time.Hour // twice that must fit a duration
	tightCapacity = 0.4                       // seconds of refill below which lawful traffic over regions may be refused
)

var limitName = regexp.MustCompile(`^[a-z0-9_.-]{1,64}$`)

func (r *reader) limits(list []limitSchema) []crdt.Definition {
	if len(list) == 0 && len(r.problems) == 0 {
		r.fail(position{1, 1}, "limits: at least one limit is required; add `limits: [{name: per-user, capacity: 100, refill_rate: 10}]`")
	}
	if len(list) > crdt.MaxLimits {
		r.fail(list[crdt.MaxLimits].position, "limits: has %d limits; the maximum is %d", len(list), crdt.MaxLimits)
		return nil
	}
	seen := map[string]position{}
	defs := make([]crdt.Definition, len(list))
	for i := range list {
		l, path := &list[i], fmt.Sprintf("limits[%d]", i)
		defs[i] = r.limit(l, path)
		if first, twice := seen[l.Name.value]; twice && l.Name.good {
			r.fail(l.Name.pos, "%s.name: duplicate name %q, first used on line %d; limit names must be unique", path, l.Name.value, first.line)
		}
		seen[l.Name.value] = l.Name.pos
	}
	r.chains(list, defs)
	return defs
}

func (r *reader) limit(l *limitSchema, path string) crdt.Definition {
	d := crdt.Definition{Name: l.Name.value, Policy: l.OnPartition.value, Shadow: l.Shadow.value,
		MaxBuckets: uint32(l.MaxBuckets.or(defaultMaxBuckets)), Key: r.keySpec(l, path+".key")}
	switch {
	case !l.Name.set:
		r.fail(l.position, "%s.name: missing; add a unique name, such as `name: per-user`", path)
	case l.Name.good && !limitName.MatchString(l.Name.value):
		r.fail(l.Name.pos, "%s.name: invalid name %q; use 1 to 64 lowercase letters, digits, '.', '_' or '-'", path, l.Name.value)
	}
	r.needCapacity(l.Capacity.set, l.position, path)
	d.Capacity = crdt.Milli(l.Capacity.value)
	r.comesBack(l, &d, path)
	r.fitsWindow(l.Capacity, &d, path)
	r.lockout(l, &d, path)
	r.strict(l, &d, path)
	r.warnAt(l, &d, path)
	r.warnBelow(l, &d, path)
	d.When, d.Unless = r.conditions(&l.When, path+".when"), r.conditions(&l.Unless, path+".unless")
	r.forwardedConditions(l.When.pos, d.When, path+".when")
	r.forwardedConditions(l.Unless.pos, d.Unless, path+".unless")
	r.countWhen(l, &d, path)
	d.TTL = l.TTL.or(d.TTL)
	if b := l.Backup; b != nil {
		r.needCapacity(b.Capacity.set, b.position, path+".backup")
		d.Backup = &crdt.Backup{Capacity: crdt.Milli(b.Capacity.value) * crdt.Token}
		d.Backup.Rate = r.rate(b.RefillRate, d.Backup.Capacity, path+".backup")
		if !b.RefillRate.set {
			r.fail(b.position, "%s.backup.refill_rate: missing; add the tokens per second, such as `refill_rate: 10`", path)
		}
	}
	if tokens := float64(d.Capacity / crdt.Token); !d.Strict && tokens > 0 && tokens < tightCapacity*d.Rate.PerSecond() {
		r.warn(l.Capacity.pos, "%s.capacity: %.0f is less than %v seconds of refill, so traffic within the limit may be denied in a multi-region cluster; use at least `capacity: %.0f`",
			path, tokens, tightCapacity, math.Ceil(tightCapacity*d.Rate.PerSecond()))
	}
	return d
}

// comesBack reads when what was used comes back: all the time, with the next window, or in a way that this version does not
// have yet.
func (r *reader) comesBack(l *limitSchema, d *crdt.Definition, path string) {
	ways := 0
	if !r.inFlight(l, path) {
		ways = 1 // it has been reported, so do not ask for a refill_rate too
	}
	for _, it := range []struct {
		name string
		set  bool
		pos  position
	}{{"refill_rate", l.RefillRate.set, l.RefillRate.pos}, {"window", l.Window.set, l.Window.pos}, {"in_flight", l.inFlight, l.InFlight.pos()}} {
		if !it.set {
			continue
		}
		if ways++; ways == 2 {
			r.fail(it.pos, "%s.%s: a limit can have only one of refill_rate, window and in_flight; remove all but one", path, it.name)
		}
	}
	if ways == 0 && l.Sliding.value {
		r.fail(l.position, "%s.window: missing; add the length of the sliding window, such as `window: 15m`", path)
		return
	}
	if ways == 0 && isZeroOrUnlimited(l.Capacity) {
		l.Window = at[crdt.Interval]{value: crdt.Interval{Window: crdt.Lifetime}, pos: l.position, set: true, good: true}
	} else if ways == 0 {
		r.fail(l.position, "%s.refill_rate: missing; add `refill_rate: 10` for a token bucket, `window: day` for a quota, or `in_flight: true` for a concurrency limit", path)
	}
	d.Rate = r.rate(l.RefillRate, d.Capacity, path)
	if l.Sliding.value {
		r.slidingWindow(l, d, path)
	} else {
		r.window(l, d, path)
	}
	r.measure(l, d, path)
	r.sizedBy(l, d, path)
	r.exempt(l, d, path)
}

func (r *reader) window(l *limitSchema, d *crdt.Definition, path string) {
	d.SetInterval(l.Window.value)
	d.Zone = l.TimeZone.value
	r.starts(l, d, path)
	if l.Backup != nil && l.Window.set {
		r.fail(l.Backup.position, "%s.backup: does not apply to a quota; remove it, and use on_partition to control the quota in a partition", path)
	}
	if !l.TimeZone.good {
		return
	}
	switch _, err := time.LoadLocation(d.Zone); {
	case !l.Window.set:
		r.fail(l.TimeZone.pos, "%s.time_zone: applies only to a limit with a window; remove it", path)
	case d.Interval().Length() > 0 && d.Zone != "UTC":
		r.fail(l.TimeZone.pos, "%s.time_zone: does not apply to the fixed-duration window %s, which always uses UTC; remove it", path, d.Interval())
	case err != nil || d.Zone == "Local" || len(d.Zone) > crdt.MaxName:
		r.fail(l.TimeZone.pos, "%s.time_zone: unknown time zone %q; use an IANA name, such as `Europe/Berlin` or `UTC`", path, d.Zone)
	}
}

// starts reads on which day a month begins.
func (r *reader) starts(l *limitSchema, d *crdt.Definition, path string) {
	switch day := l.Starts; {
	case !day.set || l.Window.set && !l.Window.good:
	case d.Window != crdt.Month:
		r.fail(day.pos, "%s.starts: applies only with window: month; remove it", path)
	case day.good:
		d.Window = crdt.MonthFrom(int(day.value))
	}
}

func (r *reader) needCapacity(given bool, pos position, path string) {
	if !given {
		r.fail(pos, "%s.capacity: missing; add the number of tokens in a full bucket, such as `capacity: 100`", path)
	}
}

// isZeroOrUnlimited tells whether a capacity is 0 or unlimited. Such a limit does not depend on when tokens come back.
func isZeroOrUnlimited(c at[capacity]) bool {
	return c.good && (c.value == 0 || c.value == capacity(crdt.Unlimited))
}

func (r *reader) fitsWindow(c at[capacity], d *crdt.Definition, path string) {
	switch most := d.LargestCapacity(); {
	case isZeroOrUnlimited(c) || crdt.Milli(c.value) <= most:
	case d.Sliding > 0:
		r.fail(c.pos, "%s.capacity: the maximum for this sliding window is %d; reduce it, or use a longer window", path, most.Whole())
	default:
		r.fail(c.pos, "%s.capacity: the maximum for the window %s is %d; reduce it, or use a window of at least a minute", path, d.Interval(), most.Whole())
	}
}

func (r *reader) strict(l *limitSchema, d *crdt.Definition, path string) {
	d.Strict = l.Strict.value
	if d.Strict && l.OnPartition.set {
		r.fail(l.OnPartition.pos, "%s.on_partition: does not apply to a strict limit, which only a majority serves; remove it", path)
	}
	if d.Strict && l.Backup != nil {
		r.fail(l.Backup.position, "%s.backup: would let a strict limit be exceeded; remove it", path)
	}
}

func (r *reader) rate(rate at[crdt.Rate], capacity crdt.Milli, path string) crdt.Rate {
	if rate.good && capacity != crdt.Unlimited && rate.value.Time(capacity) > maxFill {
		r.fail(rate.pos, "%s.refill_rate: at %s, the bucket takes more than 50 years to fill; increase the rate or reduce the capacity", path, rate.value)
	}
	return rate.value
}

// maxSuggestions is the number of problems after which an unknown limit gets no suggestion. Each
// one compares the name with those of all limits.
const maxSuggestions = 20

// refer checks a name that a setting refers to.
func (r *reader) refer(a at[string], pos position, path string, known []string) {
	switch {
	case len(r.problems) >= maxProblems: // it would not be told
	case !a.set:
		r.fail(pos, "%s: missing; set it to the name of a limit", path)
	case a.good && !slices.Contains(known, a.value):
		if len(r.problems) >= maxSuggestions {
			known = nil
		}
		r.fail(a.pos, "%s: unknown limit %q; %s", path, a.value, api.DidYouMean(a.value, known, "use a name that is defined under limits"))
	}
}

func namesOf(limits []crdt.Definition) (names []string) {
	for i := range limits {
		names = append(names, limits[i].Name)
	}
	return names
}

func groupsOf(limits []crdt.Definition) (names []string) {
	for i := range limits {
		names = append(names, limits[i].Groups...)
	}
	return names
}

// groups tells the limits which groups they are in.
func (r *reader) groups(f *fileSchema, limits []crdt.Definition) {
	groups := f.Groups
	names := namesOf(limits)
	if len(groups) > crdt.MaxLimits {
		r.fail(groups[crdt.MaxLimits].Name.pos, "groups: has %d groups; the maximum is %d", len(groups), crdt.MaxLimits)
		return
	}
	for _, g := range groups {
		name, path := g.Name.value, "groups."+g.Name.value
		keyless, keyed := false, false
		switch n := len(g.Value); {
		case !limitName.MatchString(name):
			r.fail(g.Name.pos, "groups: invalid name %q; use 1 to 64 lowercase letters, digits, '.', '_' or '-'", name)
		case slices.Contains(names, name):
			r.fail(g.Name.pos, "%s: a limit has the same name; rename the group", path)
		case n == 0 || n > crdt.MaxGroupSize:
			r.fail(g.Name.pos, "%s: has %d limits; a group needs 1 to %d", path, n, crdt.MaxGroupSize)
		}
		for i, member := range g.Value {
			r.refer(member, g.Name.pos, fmt.Sprintf("%s[%d]", path, i), names)
			at := slices.Index(names, member.value)
			switch {
			case at < 0:
			case slices.Contains(limits[at].Groups, name):
				r.fail(member.pos, "%s[%d]: duplicate limit %s; remove it", path, i, member.value)
			default:
				limits[at].Groups = append(limits[at].Groups, name)
				keyless, keyed = keyless || limits[at].Key == "", keyed || limits[at].Key != ""
			}
		}
		isForVotes := f.Ratings != nil && f.Ratings.Limit.value == name // the rater is the key of a limit without one
		if keyless && keyed && !isForVotes && len(r.problems) == 0 {    // a key may only be misspelt
			r.warn(g.Name.pos, "%s: only some limits in this group have a key, so proxy checks of the group are rejected; set key on every limit in it", path)
		}
	}
	for i := range limits {
		slices.Sort(limits[i].Groups)
	}
}
