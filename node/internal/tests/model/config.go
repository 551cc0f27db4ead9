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

// Special capacities.
const (
	Unlimited = 1_000_000_000_000 // counted, never denied; responses show this number
	Inherited = -1                // in an override: the capacity of the plan or the limit
)

// Size is a capacity and a refill rate. In a plan or an override, a rate of 0 means that the rate
// is inherited.
type Size struct {
	Capacity int64 // tokens
	Rate     Rate  // 0 for quotas and concurrency limits
}

// Rate is a number of tokens per week, a unit in which 1/m, 5/15m and 3/7m are all whole numbers.
type Rate int64

// ticks is how early or late a refill may be. It covers one tick of the refill clock, the two ticks
// by which nodes may refill early, and the delay until a new rate reaches all nodes.
const ticks = 250 * time.Millisecond

const week = 7 * 24 * time.Hour

// Per returns the rate of the given number of tokens per period. The period must divide a week.
func Per(tokens int64, period time.Duration) Rate { return Rate(tokens * int64(week/period)) }

// Over returns the refill during d, in units of Token.
func (r Rate) Over(d time.Duration) int64 {
	return int64(r) * d.Milliseconds() / (week.Milliseconds() / Token)
}

// Tolerance returns how far real nodes may differ from the model on a partly refilled bucket: see
// RefillTicks. It includes a rounding error, because nodes count in thousandths of a token.
func (r Rate) Tolerance() int64 {
	if r == 0 {
		return 0
	}
	return r.Over(ticks) + 3*Token/1000
}

// timeFor returns how long it takes to refill an amount in units of Token.
func (r Rate) timeFor(amount int64) time.Duration {
	return time.Duration(float64(amount) / Token / float64(r) * float64(week))
}

// Limit is one entry under limits. It has a refill rate, a Window, Sliding or InFlight.
type Limit struct {
	Name string
	Key  []string // the names of the key's parts; empty for a global limit
	Size
	Window     string
	Sliding    time.Duration  // the length of a sliding window, which must divide a week; Window is then empty
	Starts     int            // the day on which a monthly window starts; 0 means the first
	Zone       *time.Location // nil means UTC
	Then       string         // the quota that is spent next
	InFlight   bool
	Counts     string // the name of the amount that the limit counts; empty if it counts requests
	Sized      bool   // sized_by: caller
	Exempt     []string
	Shadow     bool
	Strict     bool
	WarnAt     []int64 // percent, ascending
	MaxBuckets int     // 0 means the default, which the generated tests never reach

	TTL time.Duration // the model ignores it, because the eviction of a full bucket must change no result

	OnPartition  string // empty means quorum
	When, Unless []Condition
	CountWhen    *CountWhen
	Lockout      time.Duration
	LockoutMore  []time.Duration // the durations of the second and later lockouts
}

// Clone returns a copy whose limits, groups and plans can be replaced without changing c.
func (c Config) Clone() Config {
	c.Limits = slices.Clone(c.Limits)
	c.Groups = maps.Clone(c.Groups)
	c.Plans = maps.Clone(c.Plans)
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

// HasStrict reports whether any limit is strict. A limit in shadow mode does not count as strict.
func (c Config) HasStrict() bool {
	return slices.ContainsFunc(c.Limits, func(l Limit) bool { return l.Strict && !l.Shadow })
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
