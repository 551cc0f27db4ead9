package crdt

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Policy is what a partition does to a limit, and so which refill clock its buckets live on.
type Policy uint8

// The policies; node/internal/clock/refill/DESIGN.md has their clocks.
const (
	Quorum   Policy = iota // a side without a majority stops refilling
	Share                  // each side refills at (its members)/n
	Open                   // each side refills fully
	Policies = 3
)

var policyNames = [Policies]string{"quorum", "share", "open"}

func (p Policy) String() string { return policyNames[p] }

// ParsePolicy reads a policy's name.
func ParsePolicy(text string) (Policy, error) {
	if i := slices.Index(policyNames[:], text); i >= 0 {
		return Policy(i), nil
	}
	return 0, fmt.Errorf("policy %q: must be quorum, share or open", text)
}

// MaxCapacity is the largest capacity of a limit.
const MaxCapacity = 1_000_000_000_000 * Token

// Unlimited stands for the capacity of a limit, a plan or an override that counts usage and denies nothing.
const Unlimited = MaxCapacity + 1

// MaxUsed is the most tokens that may be charged for one request.
const MaxUsed = int64(MaxCapacity / Token)

// Estimate is what a request has reserved of a limit. It never changes. See package reservations.
type Estimate struct {
	Limit, Key string
	Node       string // that made the reservation
	Cost       int64  // tokens
	Apart      bool   // nothing was taken from the key's bucket
}

// Backup is a bucket of this node alone, for keys whose bucket is empty while refill has stopped in a partition.
type Backup struct {
	Capacity Milli
	Rate     Rate
}

// Definition is a limit as the config defines it. A new setting is a field here, and a row of the table in settags.go.
type Definition struct {
	Name       string
	Capacity   Milli // may be 0 or Unlimited
	Rate       Rate
	Sliding    time.Duration // instead of Rate and Window: the length of a sliding window, in which at most Capacity may be taken
	Window     Window        // instead of Rate: everything comes back when the next window begins
	Zone       string        // time zone of Window; "": UTC
	Policy     Policy
	TTL        time.Duration // how long a full bucket is kept; 0: see IdleTTL
	MaxBuckets uint32        // on each node
	Backup     *Backup       // nil: none
	Key        string        // where a request carries the key: [NAME:]PART+…, see KeyNames
	Groups     []string      // sorted; one request can take from all limits of a group
	Shadow     bool          // counts, and refuses nothing
	WarnAt     uint8         // percent of the capacity from which on callers are warned; 0: they are not
	WarnMore   []uint8       // more of these, in ascending order
	Lockout    time.Duration // how long a key is denied after it has exhausted the limit; 0: there is no lockout
	When       []Condition   // the limit applies only to requests that match one of these; none: to all
	Unless     []Condition   // it does not apply to requests that match one of these
	Strict     bool          // one node makes the decisions, and a majority stores them
	Settings

	LockoutMore []time.Duration // the second and further lockouts of a key; none: all last as long as Lockout

	Then string // the quota that pays for what this one cannot; "": none

	WarnBelow int64 // tokens; a lower balance causes a webhook event. 0: none

	CountWhen *CountWhen // nil: the limit takes the cost of every request that it allows

	// spelling is Settings as they were read from the text format, or "" if that was their canonical
	// spelling. It lets a stored set encode to the same bytes, and so keep its hash.
	spelling string

	customLength time.Duration // of a Custom window, see Interval

	Present // never sent
}

// Present is what a node knows of a limit at the moment. The zero value is right for a limit that refills.
type Present struct {
	First    uint32  // the first generation of buckets that counts
	Count    uint32  // how many generations count; 0: all from First on
	Withheld Milli   // the part of the capacity that the other side of a partition may spend
	Early    Milli   // refill that a take may spend before the clock's next tick; less than a token
	Idle     Instant // how long an untouched bucket is kept once it is full, see IdleTTL; 0: for ever

	TimeOfDay TimeOfDay // the clock of a sliding window's cells; for use within this module
}

// Stale tells whether a bucket is of a window that is over, or that has not begun. Then nothing is used of it. The subtractions wrap around:
// so a generation below First is too large, and a Count of 0 allows all.
func (p *Present) Stale(b *Bucket) bool { return b.Gen-p.First > p.Count-1 }

// KeyNames returns the names of the key's parts for callers, such as org and user, and where a request carries each part, such as
// header=X-Org. A part without a name is called by its header, query parameter, cookie or claim, or ip, path, method or host. If all requests share one bucket there are no parts, and
// if the config says nothing there is one: key.
func (d *Definition) KeyNames() (names, places []string) {
	switch d.Key {
	case "global":
		return nil, nil
	case "":
		return []string{"key"}, []string{""}
	}
	for part := range strings.SplitSeq(d.Key, "+") {
		name, place, named := strings.Cut(part, ":")
		if !named {
			place = part
			source, _, _ := strings.Cut(part, ",")
			kind, value, _ := strings.Cut(source, "=")
			if name = kind; kind == "header" || kind == "query" || kind == "cookie" {
				name = value
			} else if kind == "claim" {
				name = claimKeyName(value)
			}
		}
		names, places = append(names, name), append(places, place)
	}
	return names, places
}

// MostUsed returns the most that may be used of a bucket: the capacity and the largest debt. The debt of a quota has a bound of MaxCapacity.
// Otherwise it is a day's refill, or the capacity if that is more, so that one mistaken charge does not block a key for years. In shadow mode
// a bucket that refills has no debt: keys would have to wait when that mode ends.
func (d *Definition) MostUsed() Milli {
	switch {
	case d.Window != NoWindow:
		return d.Capacity + MaxCapacity
	case d.Shadow:
		return d.Capacity
	}
	return d.Capacity + max(d.Capacity, d.Rate.Fill(0, Instant(24*time.Hour)))
}

// IdleTTL returns how long a full bucket is kept if nobody uses it: TTL, or by default twice the time to fill, and at least ten minutes.
// Buckets of quotas are kept until their window ends.
func (d *Definition) IdleTTL() Instant {
	switch {
	case d.TTL > 0:
		return Instant(d.TTL)
	case d.Rate == Rate{}:
		return Instant(10 * time.Minute)
	}
	return Instant(max(10*time.Minute, 2*d.Rate.Time(d.Capacity)))
}

// EmptyPlan returns a definition for a plan that changes no limit. Customers can have such a plan, too.
func EmptyPlan(name string) Definition {
	return Definition{Capacity: Token, MaxBuckets: 1}.ForPlan(name)
}

// ForPlan returns the definition as a plan's entry for the limit. Its name is LIMIT@PLAN, and only
// its capacity and its rate count. The other fields that it copies are part of the set's hash, so
// they must not change.
func (d Definition) ForPlan(plan string) Definition {
	return Definition{
		Name: d.Name + "@" + plan, Capacity: d.Capacity, Rate: d.Rate, Settings: Settings{PlanEntry: true},
		Window: d.Window, customLength: d.customLength, Zone: d.Zone, Policy: d.Policy, TTL: d.TTL, MaxBuckets: d.MaxBuckets, Backup: d.Backup,
		Key: d.Key, Shadow: d.Shadow, WarnAt: d.WarnAt, Present: d.Present,
	}
}

// OfPlan returns the limit and the plan that a definition belongs to; false if it is a limit itself, or has unknown settings.
func (d *Definition) OfPlan() (limit, plan string, ok bool) {
	if !d.PlanEntry || d.Unknown() != "" {
		return "", "", false
	}
	return strings.Cut(d.Name, "@")
}

// warnsInOrder reports whether the warning thresholds ascend, up to 100%.
func (d *Definition) warnsInOrder() bool {
	last := d.WarnAt
	for _, share := range d.WarnMore {
		if share <= last || last == 0 {
			return false
		}
		last = share
	}
	return last <= 100
}
