package crdt

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Bounds of a set.
const (
	MaxLimits    = 1000
	MaxGroupSize = 64        // limits of a group
	MaxName      = 64        // bytes of a limit's name
	maxKeySpec   = 400       // bytes of a definition's Key
	MaxVersion   = 1<<48 - 1 // that a file may have: a date with seconds fits
	maxSetBytes  = 1 << 20
	maxTTL       = 10 * 365 * 24 * time.Hour
)

// Set is the limits of a cluster, and the groups that they are in. All of it is one value, and the newest one is in force on all nodes. It is
// immutable.
type Set struct {
	Edition Edition
	Limits  []Definition // sorted by name
	wire    []byte
	tagged  bool
	needs   int // see NeedsVersion
}

// Edition names a set. Of two sets, the newer one has more forced changes, then the higher version, then the larger hash.
type Edition struct {
	Number uint64 // forced changes in 8 bits, then the version of the file in 48
	Hash   uint64 // of the set's bytes
}

// Version returns the version in the file.
func (e Edition) Version() uint64 { return e.Number & MaxVersion }

// Forced returns how often a set was forced, whatever the version before it was. That is the way back from a version that was too high.
func (e Edition) Forced() uint64 { return e.Number >> 48 }

// Compare returns a positive number if e is newer than o.
func (e Edition) Compare(o Edition) int {
	return cmp.Or(cmp.Compare(e.Number, o.Number), cmp.Compare(e.Hash, o.Hash))
}

// Newer tells whether s replaces o. Of two different sets, one always replaces the other.
func (s *Set) Newer(o *Set) bool {
	return cmp.Or(s.Edition.Compare(o.Edition), bytes.Compare(s.wire, o.wire)) > 0
}

// Same tells whether both sets have the same limits, whatever their versions.
func (s *Set) Same(o *Set) bool {
	return slices.EqualFunc(s.Limits, o.Limits, func(a, b Definition) bool { return a.Same(&b) })
}

// Find returns the limit of this name; nil if there is none.
func (s *Set) Find(name string) *Definition {
	i, ok := slices.BinarySearchFunc(s.Limits, name, func(d Definition, name string) int { return strings.Compare(d.Name, name) })
	if !ok {
		return nil
	}
	return &s.Limits[i]
}

// NewSet makes a set. version is that of the file, and forced how often a set was forced so far.
func NewSet(forced, version uint64, defs []Definition) (*Set, error) {
	if version > MaxVersion {
		return nil, fmt.Errorf("version %d: must be at most %d", version, uint64(MaxVersion))
	}
	if forced > 255 {
		return nil, fmt.Errorf("limits were force-reloaded %d times (maximum 255); stop all nodes, then start them with the same config file", forced)
	}
	s := &Set{Limits: slices.Clone(defs)}
	slices.SortFunc(s.Limits, func(a, b Definition) int { return strings.Compare(a.Name, b.Name) })
	for i := range s.Limits {
		d := &s.Limits[i]
		d.exempt = newNetworks(d.Exempt)
	}
	s.tagged = !fitText(s.Limits)
	if err := s.validate(); err != nil {
		return nil, err
	}
	s.Edition.Number, s.needs = forced<<48|version, s.neededVersion()
	s.wire = s.encode()
	s.Edition.Hash = xxhash.Sum64(s.wire)
	if len(s.wire) > maxSetBytes {
		return nil, fmt.Errorf("limits: encoded size is %d bytes (maximum %d)", len(s.wire), maxSetBytes)
	}
	return s, nil
}

// Bytes returns the encoded set, which must not be changed.
func (s *Set) Bytes() []byte { return s.wire }

// NeedsVersion returns the lowest gossip version whose nodes enforce all limits of the set, or 0 if
// every node that can join the cluster does.
func (s *Set) NeedsVersion() int { return s.needs }

// neededVersion computes NeedsVersion.
func (s *Set) neededVersion() (version int) {
	for i := range s.Limits {
		version = max(version, s.Limits[i].needsVersion())
	}
	return version
}

func (s *Set) validate() error {
	if len(s.Limits) == 0 || len(s.Limits) > MaxLimits {
		return fmt.Errorf("limits: %d defined, must be 1 to %d", len(s.Limits), MaxLimits)
	}
	for i := range s.Limits {
		if err := s.Limits[i].validate(); err != nil {
			return err
		}
		if i > 0 && s.Limits[i-1].Name >= s.Limits[i].Name {
			return fmt.Errorf("limit %q: defined twice or out of order", s.Limits[i].Name)
		}
	}
	if err := s.validateGroups(); err != nil {
		return err
	}
	return s.validateChains()
}

func (s *Set) validateGroups() error {
	sizes := map[string]int{}
	for i := range s.Limits {
		for j, name := range s.Limits[i].Groups {
			sizes[name]++
			switch d := &s.Limits[i]; {
			case name == "" || len(name) > MaxName:
				return fmt.Errorf("group %q: the name must be 1 to %d bytes long", name, MaxName)
			case j > 0 && d.Groups[j-1] >= name:
				return fmt.Errorf("group %q: limit %q is listed twice or out of order", name, d.Name)
			case sizes[name] > MaxGroupSize:
				return fmt.Errorf("group %q: must have at most %d limits", name, MaxGroupSize)
			case s.Find(name) != nil:
				return fmt.Errorf("group %q: a limit already has this name", name)
			}
		}
	}
	if len(sizes) > MaxLimits {
		return fmt.Errorf("groups: %d defined (maximum %d)", len(sizes), MaxLimits)
	}
	return nil
}

func (d *Definition) validate() error {
	fail := func(what string) error { return fmt.Errorf("limit %q: %s", d.Name, what) }
	if problem := cmp.Or(d.problem(), d.slidingProblem()); problem != "" {
		return fail(problem)
	}
	if err := d.checkConditions(); err != nil {
		return fail(err.Error())
	}
	switch {
	case d.Name == "" || len(d.Name) > MaxName:
		return fail("the name must be 1 to 64 bytes long")
	case d.Capacity < Token && d.Capacity != 0 || d.Capacity > Unlimited:
		return fail(fmt.Sprintf("capacity must be 0 to %d tokens, or unlimited", MaxCapacity/Token))
	case d.MaxRate != Rate{} && (d.Capacity == 0 || d.Capacity == Unlimited):
		return fail("a limit that callers size needs a maximum capacity")
	case d.Strict && (d.Policy != Quorum || d.Backup != nil):
		return fail("a strict limit cannot have on_partition or backup")
	case d.Window == Custom && d.customLength == 0:
		return fail("a custom window needs a length; use SetInterval")
	case d.Capacity != Unlimited && d.Capacity > d.Interval().MaxCapacity():
		return fail(fmt.Sprintf("a window shorter than a minute allows at most %d tokens per second", MaxRate))
	case d.Lockout != 0 && (d.Lockout < time.Second || d.Lockout > MaxLockout || d.Lockout%time.Millisecond > 0 || d.InFlight):
		return fail("lockout must be 1s to 365d, and does not apply to a concurrency limit")
	case !d.hasValidSteps():
		return fail(fmt.Sprintf("lockout must have at most %d durations of 1s to 365d, none shorter than the one before", MaxLockoutSteps))
	case d.Rate == Rate{} && d.Window == NoWindow && d.Sliding == 0 && d.spelledWords() == "" && d.Unknown() == "":
		return fail("refill rate must be positive")
	case d.Rate != Rate{} && d.Window != NoWindow || d.Window >= windows && !d.Window.Own():
		return fail("a window cannot have a refill rate")
	case len(d.Zone) > MaxName:
		return fail("unknown time zone")
	case d.Policy >= Policies:
		return fail("unknown policy")
	case d.TTL < 0 || d.TTL > maxTTL:
		return fail("ttl must be positive and at most ten years")
	case d.MaxBuckets == 0 || d.MaxBuckets > 16_000_000:
		return fail("max_buckets must be 1 to 16000000")
	case len(d.Key) > maxKeySpec:
		return fail("key is too long")
	case d.WarnAt > 100 || !d.warnsInOrder():
		return fail("warn_at thresholds must be in ascending order and at most 100%")
	case d.WarnBelow < 0 || d.WarnBelow > MaxCapacity.Whole() || d.WarnBelow > 0 && d.WarnAt > 0:
		return fail(fmt.Sprintf("warn_below must be 1 to %d tokens, and excludes warn_at", MaxCapacity/Token))
	case d.Backup != nil && (d.Backup.Capacity < Token || d.Backup.Capacity > MaxCapacity || d.Backup.Rate == Rate{}):
		return fail("backup requires a capacity and a positive refill rate")
	}
	return nil
}
