package config

import (
	"fmt"
	"regexp"
	"slices"
	"time"
	_ "time/tzdata" // for machines that have none: all nodes need the same days

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// What a file may say of limits.
const (
	maxCapacity   = uint64(crdt.MaxCapacity / crdt.Token)
	maxMaxBuckets = 16_000_000
	maxFill       = 50 * 365 * 24 * time.Hour // twice that must fit a duration
	tightCapacity = 0.4                       // seconds of refill below which lawful traffic over regions may be refused
)

var limitName = regexp.MustCompile(`^[a-z0-9_.-]{1,64}$`)

func (r *reader) limits(list []limitSchema) []crdt.Definition {
	if len(list) == 0 && len(r.problems) == 0 {
		r.fail(position{1, 1}, "limits: none; write at least one, such as limits: [{name: per-user, capacity: 100, refill_rate: 10}]")
	}
	if len(list) > crdt.MaxLimits {
		r.fail(list[crdt.MaxLimits].position, "limits: %d of them; write at most %d", len(list), crdt.MaxLimits)
		return nil
	}
	seen := map[string]position{}
	defs := make([]crdt.Definition, len(list))
	for i := range list {
		l, path := &list[i], fmt.Sprintf("limits[%d]", i)
		defs[i] = r.limit(l, path)
		if first, twice := seen[l.Name.value]; twice && l.Name.good {
			r.fail(l.Name.pos, "%s.name: a second limit named %q (the first is on line %d); give it a name of its own", path, l.Name.value, first.line)
		}
		seen[l.Name.value] = l.Name.pos
	}
	return defs
}

func (r *reader) limit(l *limitSchema, path string) crdt.Definition {
	d := crdt.Definition{Name: l.Name.value, Policy: l.OnPartition.value, Shadow: l.Shadow.value,
		MaxBuckets: uint32(l.MaxBuckets.or(defaultMaxBuckets)), Key: r.keySpec(l, path+".key")}
	switch {
	case !l.Name.set:
		r.fail(l.position, "%s.name: missing; write name: per-user", path)
	case l.Name.good && !limitName.MatchString(l.Name.value):
		r.fail(l.Name.pos, "%s.name: %q; write 1 to 64 of a-z, 0-9, '-', '_' and '.'", path, l.Name.value)
	}
	d.Capacity = r.capacity(l.Capacity, l.position, path)
	r.comesBack(l, &d, path)
	r.warnAt(l, &d, path)
	if l.MaxBuckets.good && (l.MaxBuckets.value < 1 || l.MaxBuckets.value > maxMaxBuckets) {
		r.fail(l.MaxBuckets.pos, "%s.max_buckets: write 1 to %d", path, maxMaxBuckets)
	}
	r.duration(&d.TTL, l.TTL, path+".ttl", time.Second, 365*24*time.Hour)
	if b := l.Backup; b != nil {
		d.Backup = &crdt.Backup{Capacity: r.capacity(b.Capacity, b.position, path+".backup")}
		d.Backup.Rate = r.rate(b.RefillRate, d.Backup.Capacity, b.position, path+".backup")
	}
	if tokens := float64(d.Capacity / crdt.Token); tokens > 0 && tokens < tightCapacity*d.Rate.PerSecond() {
		r.warn(l.Capacity.pos, "%s.capacity: %v is less than %v s of refill; across regions, requests within the limit may be refused; write at least %.0f",
			path, tokens, tightCapacity, tightCapacity*d.Rate.PerSecond()+0.5)
	}
	d.Normalize()
	return d
}

// comesBack reads when what was used comes back: all the time, with the next window, or in a way that this version does not
// have yet.
func (r *reader) comesBack(l *limitSchema, d *crdt.Definition, path string) {
	ways := 0
	if !r.inFlight(l, d, path) {
		ways, d.UnknownWords = 1, unsupportedInFlight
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
			r.fail(it.pos, "%s.%s: a second way in which tokens come back; write one of the two", path, it.name)
		}
	}
	if ways == 0 || l.RefillRate.set {
		d.Rate = r.rate(l.RefillRate, d.Capacity, l.position, path)
	}
	r.window(l, d, path)
	r.measure(l, d, path)
	r.sizedBy(l, d, path)
	r.exempt(l, d, path)
}

func (r *reader) window(l *limitSchema, d *crdt.Definition, path string) {
	d.Window, d.Zone = l.Window.value, l.TimeZone.value
	r.starts(l, d, path)
	if l.Backup != nil && l.Window.set {
		r.fail(l.Backup.position, "%s.backup: a quota has none; write on_partition: share or open, and each side of a partition may spend new ones", path)
	}
	if !l.TimeZone.good {
		return
	}
	if !l.Window.set {
		r.fail(l.TimeZone.pos, "%s.time_zone: only a window has one; leave it out", path)
	}
	if d.Window.Length() > 0 && d.Zone != "UTC" {
		r.fail(l.TimeZone.pos, "%s.time_zone: windows of %s are the same in all zones; leave it out", path, d.Window)
	}
	if _, err := time.LoadLocation(d.Zone); err != nil || d.Zone == "Local" || len(d.Zone) > crdt.MaxName {
		r.fail(l.TimeZone.pos, "%s.time_zone: there is no zone %q; write one such as Europe/Berlin, or leave it out for UTC", path, d.Zone)
	}
}

// starts reads on which day a month begins.
func (r *reader) starts(l *limitSchema, d *crdt.Definition, path string) {
	switch day := l.Starts; {
	case !day.set || l.Window.set && !l.Window.good:
	case d.Window != crdt.Month:
		r.fail(day.pos, "%s.starts: only a month has a day to begin on; write window: month beside it, or leave it out", path)
	case day.good && (day.value < 1 || day.value > 28):
		r.fail(day.pos, "%s.starts: write a day from 1 to 28, which every month has", path)
	case day.good:
		d.Window = crdt.MonthFrom(int(day.value))
	}
}

// capacity is that of a limit or of its backup bucket.
func (r *reader) capacity(capacity at[uint64], pos position, path string) crdt.Milli {
	switch {
	case !capacity.set:
		r.fail(pos, "%s.capacity: missing; write how many tokens a full bucket holds, such as capacity: 100", path)
	case capacity.good && (capacity.value < 1 || capacity.value > maxCapacity):
		r.fail(capacity.pos, "%s.capacity: write a whole number from 1 to %d", path, maxCapacity)
	}
	return crdt.Milli(min(capacity.value, maxCapacity)) * crdt.Token
}

func (r *reader) rate(rate at[crdt.Rate], capacity crdt.Milli, pos position, path string) crdt.Rate {
	switch {
	case !rate.set:
		r.fail(pos, "%s.refill_rate: missing; write tokens per second, such as refill_rate: 10 (or \"1000/h\"), or window: day for a quota", path)
	case rate.good && rate.value.Time(capacity) > maxFill:
		r.fail(rate.pos, "%s.refill_rate: %s fills the bucket in more than 50 years; write a higher rate or a lower capacity", path, rate.value)
	}
	return rate.value
}

// refer checks a name that a setting refers to.
func (r *reader) refer(a at[string], pos position, path string, known []string) {
	switch {
	case len(r.problems) >= maxProblems: // it would not be told, and looking for what was meant takes long
	case !a.set:
		r.fail(pos, "%s: missing; write the name of a limit", path)
	case a.good && !slices.Contains(known, a.value):
		r.fail(a.pos, "%s: no limit is named %q; %s", path, a.value, api.DidYouMean(a.value, known, "write the name of one under limits"))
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
func (r *reader) groups(groups mapping[[]at[string]], limits []crdt.Definition) {
	names := namesOf(limits)
	if len(groups) > crdt.MaxLimits {
		r.fail(groups[crdt.MaxLimits].Name.pos, "groups: %d of them; write at most %d", len(groups), crdt.MaxLimits)
		return
	}
	for _, g := range groups {
		name, path := g.Name.value, "groups."+g.Name.value
		keyless, keyed := false, false
		switch n := len(g.Value); {
		case !limitName.MatchString(name):
			r.fail(g.Name.pos, "groups: %q; write 1 to 64 of a-z, 0-9, '-', '_' and '.'", name)
		case slices.Contains(names, name):
			r.fail(g.Name.pos, "%s: a limit has this name; write another", path)
		case n == 0 || n > crdt.MaxGroup:
			r.fail(g.Name.pos, "%s: %d limits; write 1 to %d, such as [burst, daily]", path, n, crdt.MaxGroup)
		}
		for i, member := range g.Value {
			r.refer(member, g.Name.pos, fmt.Sprintf("%s[%d]", path, i), names)
			at := slices.Index(names, member.value)
			switch {
			case at < 0:
			case slices.Contains(limits[at].Groups, name):
				r.fail(member.pos, "%s[%d]: %s a second time; write each limit once", path, i, member.value)
			default:
				limits[at].Groups = append(limits[at].Groups, name)
				keyless, keyed = keyless || limits[at].Key == "", keyed || limits[at].Key != ""
			}
		}
		if keyless && keyed && len(r.problems) == 0 { // a key may only be misspelt
			r.warn(g.Name.pos, "%s: some of its limits have a key, and some have none, so a proxy's check of it is refused; give each limit a key", path)
		}
	}
	for i := range limits {
		slices.Sort(limits[i].Groups)
	}
}
