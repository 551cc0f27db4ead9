package model

import (
	"maps"
	"slices"
	"time"
)

// Config is the part of a config file that decisions depend on.
type Config struct {
	Limits []Limit
	Groups map[string][]string        // names of limits, by group
	Plans  map[string]map[string]Size // by plan, then by limit
}

// Size is a capacity and a refill rate. In a plan, a rate of 0 keeps the limit's own.
type Size struct {
	Capacity  int64 // tokens
	PerMinute int64 // tokens; 0 for quotas and concurrency limits
}

// Limit is one entry under limits. It has a refill rate, a Window or InFlight.
type Limit struct {
	Name string
	Key  []string // names of the parts; none: global
	Size
	Window     string
	Zone       *time.Location // nil: UTC
	InFlight   bool
	Counts     string // name of an amount; "": requests
	Sized      bool   // sized_by: caller
	Exempt     []string
	Shadow     bool
	WarnAt     []int64 // percent, ascending
	MaxBuckets int     // 0: never reached

	OnPartition string // "": quorum
}

// Clone returns a copy whose limits, groups and plans can be replaced without changing c.
func (c Config) Clone() Config {
	c.Limits, c.Groups, c.Plans = slices.Clone(c.Limits), maps.Clone(c.Groups), maps.Clone(c.Plans)
	for name, sizes := range c.Plans {
		c.Plans[name] = maps.Clone(sizes)
	}
	return c
}

// Limit returns the limit with this name, or nil.
func (c Config) Limit(name string) *Limit {
	for i := range c.Limits {
		if c.Limits[i].Name == name {
			return &c.Limits[i]
		}
	}
	return nil
}

// Resolve returns the members of a group, the one limit with this name, or nil.
func (c Config) Resolve(target string) (limits []Limit) {
	for _, l := range c.Limits {
		if l.Name == target || slices.Contains(c.Groups[target], l.Name) {
			limits = append(limits, l)
		}
	}
	return limits
}

// KeepsPrevious reports whether the limit is a quota with a window of a day or longer.
func (l Limit) KeepsPrevious() bool {
	length, _ := time.ParseDuration(l.Window)
	return length >= 24*time.Hour || slices.Contains([]string{"day", "week", "month"}, l.Window)
}

// windowBefore is windowAt for the window before the one that contains t.
func (l Limit) windowBefore(t time.Time) int64 { return l.windowAt(time.Unix(l.windowAt(t)-1, 0)) }

// windowAt returns the start of the window that contains t, in Unix seconds. It is 0 for a limit that never resets.
func (l Limit) windowAt(t time.Time) int64 {
	if t = t.UTC(); l.Zone != nil {
		t = t.In(l.Zone)
	}
	year, month, day := t.Date()
	switch l.Window {
	case "", "lifetime":
		return 0
	case "minute":
		return t.Truncate(time.Minute).Unix()
	case "hour":
		return t.Truncate(time.Hour).Unix()
	case "day":
	case "week":
		day -= (int(t.Weekday()) + 6) % 7
	case "month":
		day = 1
	default: // a length, such as 5h
		length, err := time.ParseDuration(l.Window)
		if err != nil {
			panic(err)
		}
		epoch := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
		return epoch.Add(t.Sub(epoch).Truncate(length)).Unix()
	}
	return time.Date(year, month, day, 0, 0, 0, 0, t.Location()).Unix()
}
