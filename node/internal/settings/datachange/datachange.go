// Package datachange finds the changes between two versions of the limits that can affect customer
// data.
package datachange

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
)

const quota = "quota" // see kindOf

const listOrphans = "List them with `openclaw-edge plan list --orphaned`"

// Change is an edit that resets customer data, changes its meaning, or leaves it without a limit,
// key or plan to apply to.
type Change struct {
	Warning string
	Limit   string // "" for the removal of a key or a plan

	keys []string // the keys whose accounts it concerns
	plan string
}

// Between compares two versions of the limits, whose definitions must be normalized.
func Between(before, after []crdt.Definition) (changes []Change) {
	was, now := catalogOf(before), catalogOf(after)
	for _, old := range was.limits {
		i, kept := slices.BinarySearchFunc(now.limits, old, byName)
		if !kept {
			warning := fmt.Sprintf("limit %s is removed or renamed: its usage, top-ups and overrides stop applying, and a limit with another name starts unused; a revert within 30 days brings them back", old.Name)
			changes = append(changes, Change{Warning: warning, Limit: old.Name})
			continue
		}
		var keys []string
		if !sameKeyValues(old, now.limits[i]) {
			keys, _ = old.KeyNames()
		}
		for _, change := range changesOf(old, now.limits[i]) {
			warning := fmt.Sprintf("limit %s: %s", old.Name, change)
			changes = append(changes, Change{Warning: warning, Limit: old.Name, keys: keys})
		}
	}
	for _, key := range was.keys {
		if !slices.ContainsFunc(now.keys, func(name string) bool { return strings.EqualFold(name, key) }) {
			warning := fmt.Sprintf("no limit is keyed by %s any more: plans, blocks and overrides of %[1]s=... stop applying. %s, and remove them with `openclaw-edge plan clear`", key, listOrphans)
			changes = append(changes, Change{Warning: warning, keys: []string{key}})
		}
	}
	for _, plan := range was.plans {
		if !slices.Contains(now.plans, plan) {
			warning := fmt.Sprintf("plan %s is removed or renamed: its customers get the default limits. %s, and remove them with `openclaw-edge plan remove`", plan, listOrphans)
			changes = append(changes, Change{Warning: warning, plan: plan})
		}
	}
	return changes
}

// KeyNames returns the names of all keys that the limits have.
func KeyNames(limits []crdt.Definition) []string { return catalogOf(limits).keys }

// catalog lists the limits, keys and plans that customer data can refer to, each sorted by name.
type catalog struct {
	limits      []*crdt.Definition
	keys, plans []string
}

func catalogOf(defs []crdt.Definition) (c catalog) {
	for i := range defs {
		d := &defs[i]
		if _, plan, ok := d.OfPlan(); ok {
			c.plans = append(c.plans, plan)
			continue
		}
		keys, _ := d.KeyNames()
		c.limits, c.keys = append(c.limits, d), append(c.keys, keys...)
	}
	slices.SortFunc(c.limits, byName)
	slices.Sort(c.keys)
	slices.Sort(c.plans)
	c.keys, c.plans = slices.Compact(c.keys), slices.Compact(c.plans)
	return c
}

func byName(a, b *crdt.Definition) int { return strings.Compare(a.Name, b.Name) }

// changesOf describes the changes of one limit that affect its data.
func changesOf(old, next *crdt.Definition) (changes []string) {
	compare := func(setting string, of func(*crdt.Definition) string, effect string) {
		if from, to := of(old), of(next); from != to {
			changes = append(changes, fmt.Sprintf("%s changes from %s to %s: %s", setting, from, to, effect))
		}
	}
	switch {
	case sameKeyValues(old, next):
	case slices.EqualFunc(keyParts(old), keyParts(next), sameButForPrefix):
		compare("key", keyOf, "usage, top-ups, plans and overrides stay with the old values, so a customer whose value changes starts without them; blocks keep their addresses")
	default:
		compare("key", keyOf, "usage, top-ups, plans, blocks and overrides stay with the old values, so a customer whose value changes starts without them")
	}
	if old.Unknown() != "" || next.Unknown() != "" { // a limit with an unknown setting is not enforced, so its other settings cannot be compared
		return changes
	}
	switch {
	case kindOf(old) != kindOf(next):
		compare("type", displayedKind, "usage and top-ups do not carry over; a revert within 30 days brings them back")
		return changes
	case old.Window != crdt.NoWindow && !old.Interval().Short():
		compare("window", windowOf, "usage and top-ups are reset, unless both windows began at the same moment; a revert within 30 days brings them back")
	case !old.InFlight:
		compare("on_partition", func(d *crdt.Definition) string { return d.Policy.String() }, "usage is reset")
	}
	if length := lengthOf(next); 0 < length && length < old.Sliding {
		compare("window", func(d *crdt.Definition) string { return crdt.IntervalOf(lengthOf(d)).String() },
			"takes that are older than the new window stop counting, and a revert does not bring them back")
	}
	compare("counts", func(d *crdt.Definition) string { return cmp.Or(d.Amount, "requests") }, "usage, top-ups and overrides are not converted to the new unit")
	return changes
}

// sameKeyValues reports whether both limits derive the same bucket keys from a request, whatever
// the parts are called.
func sameKeyValues(old, next *crdt.Definition) bool {
	return slices.Equal(keyParts(old), keyParts(next))
}

// sameButForPrefix reports whether two parts of a key are equal apart from ipv4_prefix and ipv6_prefix.
func sameButForPrefix(a, b key.Part) bool { return a == b || a.Source == key.IP && b.Source == key.IP }

// keyParts parses a limit's key setting.
func keyParts(d *crdt.Definition) []key.Part {
	_, places := d.KeyNames()
	return key.Parts(key.Parse(places))
}

func keyOf(d *crdt.Definition) string { return cmp.Or(d.Key, "none") }

func kindOf(d *crdt.Definition) string {
	switch {
	case d.InFlight:
		return "concurrency limit"
	case d.Window != crdt.NoWindow && !d.Interval().Short():
		return quota
	case d.MaxRate != crdt.Rate{}:
		return "caller-sized limit"
	}
	return "refilling limit"
}

// displayedKind is like kindOf, but names sliding windows separately, for messages. kindOf does not
// distinguish them from token buckets, because an edit from one to the other keeps the usage.
func displayedKind(d *crdt.Definition) string {
	if d.Sliding > 0 {
		return "sliding window"
	}
	return kindOf(d)
}

// lengthOf returns the length of a sliding window or of a fixed window that is a duration, and
// otherwise 0.
func lengthOf(d *crdt.Definition) time.Duration { return cmp.Or(d.Sliding, d.Interval().Length()) }

func windowOf(d *crdt.Definition) string {
	text := d.Interval().String()
	if day := d.Window.Starts(); day > 0 {
		text += fmt.Sprintf(" (starts %d)", day)
	}
	if d.Window == crdt.Minute || d.Window == crdt.Lifetime || d.Interval().Length() > 0 { // these windows are the same in all time zones
		return text
	}
	return text + " in " + cmp.Or(d.Zone, "UTC")
}
