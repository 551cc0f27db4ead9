package datachange

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// Differences describes all that differs between two versions of the limits, by the name of the
// limit. That includes the changes that affect no data.
func Differences(before, after *crdt.Set) map[string][]string {
	all := map[string][]string{}
	note := func(d *crdt.Definition, changes ...string) {
		name, plan, isEntry := d.OfPlan()
		for _, change := range changes {
			switch {
			case isEntry && name == "": // a plan that sets no limit
				all["plan "+plan] = append(all["plan "+plan], change)
			case isEntry:
				all[name] = append(all[name], "in plan "+plan+": "+change)
			default:
				all[d.Name] = append(all[d.Name], change)
			}
		}
	}
	for i := range after.Limits {
		next := &after.Limits[i]
		if old := before.Find(next.Name); old == nil {
			note(next, "added")
		} else if !old.Same(next) {
			note(next, differencesOf(old, next)...)
		}
	}
	for i := range before.Limits {
		if old := &before.Limits[i]; after.Find(old.Name) == nil {
			note(old, "removed")
		}
	}
	return all
}

// shownSettings are the settings whose values fit into a message. "" means that one is not set.
var shownSettings = []struct {
	name  string
	value func(*crdt.Definition) string
}{
	{"type", displayedKind},
	{"key", func(d *crdt.Definition) string { return d.Key }},
	{"capacity", capacityOf},
	{"refill_rate", func(d *crdt.Definition) string {
		if rate := cmp.Or(d.MaxRate, d.Rate); rate != (crdt.Rate{}) {
			return rate.InWholeTokens()
		}
		return ""
	}},
	{"window", anyWindowOf},
	{"counts", func(d *crdt.Definition) string { return cmp.Or(d.Amount, "requests") }},
	{"on_partition", func(d *crdt.Definition) string { return d.Policy.String() }},
	{"strict", func(d *crdt.Definition) string { return fmt.Sprint(d.Strict) }},
	{"shadow", func(d *crdt.Definition) string { return fmt.Sprint(d.Shadow) }},
	{"then", func(d *crdt.Definition) string { return d.Then }},
	{"groups", func(d *crdt.Definition) string { return strings.Join(d.Groups, ", ") }},
	{"ttl", func(d *crdt.Definition) string { return ifSet(d.TTL) }},
	{"max_buckets", func(d *crdt.Definition) string { return ifSet(d.MaxBuckets) }},
	{"warn_below", func(d *crdt.Definition) string { return ifSet(d.WarnBelow) }},
}

// namedSettings are the settings that a message only names. Each function copies one.
var namedSettings = []struct {
	name string
	copy func(to, from *crdt.Definition)
}{
	{"when", func(to, from *crdt.Definition) { to.When = from.When }},
	{"unless", func(to, from *crdt.Definition) { to.Unless = from.Unless }},
	{"count_when", func(to, from *crdt.Definition) { to.CountWhen = from.CountWhen }},
	{"backup", func(to, from *crdt.Definition) { to.Backup = from.Backup }},
	{"warn_at", func(to, from *crdt.Definition) { to.WarnAt, to.WarnMore = from.WarnAt, from.WarnMore }},
	{"lockout", func(to, from *crdt.Definition) { to.Lockout, to.LockoutMore = from.Lockout, from.LockoutMore }},
}

// differencesOf describes two definitions of one name that are not the same.
func differencesOf(old, next *crdt.Definition) (changes []string) {
	for _, setting := range shownSettings {
		if from, to := setting.value(old), setting.value(next); from != to {
			changes = append(changes, fmt.Sprintf("%s changes from %s to %s", setting.name, cmp.Or(from, "none"), cmp.Or(to, "none")))
		}
	}
	for _, setting := range namedSettings {
		mixed := *old
		setting.copy(&mixed, next)
		if !mixed.Same(old) {
			changes = append(changes, setting.name+" changes")
		}
	}
	if !slices.Equal(old.Exempt, next.Exempt) {
		changes = append(changes, fmt.Sprintf("exempt changes from %d to %d networks", len(old.Exempt), len(next.Exempt)))
	}
	if changes == nil && old.Zone != next.Zone {
		return []string{"time_zone changes, without effect"}
	}
	if changes == nil {
		return []string{"a setting of another release changes"}
	}
	return changes
}

func ifSet[T comparable](value T) string {
	var unset T
	if value == unset {
		return ""
	}
	return fmt.Sprint(value)
}

func capacityOf(d *crdt.Definition) string {
	if d.Capacity == crdt.Unlimited {
		return "unlimited"
	}
	return fmt.Sprint(d.Capacity.Whole())
}

// anyWindowOf is windowOf for a limit of any type.
func anyWindowOf(d *crdt.Definition) string {
	switch {
	case d.Sliding > 0:
		return crdt.IntervalOf(d.Sliding).String()
	case d.Window == crdt.NoWindow:
		return ""
	}
	return windowOf(d)
}
