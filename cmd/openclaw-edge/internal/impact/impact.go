// Package impact compares two versions of the limits, and describes the changes that customers will
// notice. Changes that affect their stored data are described by config.DataWarnings.
package impact

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// Warnings returns one message for each lower capacity, rate or max_buckets, for each limit that
// loses strict, count_when or half of a long address list, and for each spending chain that skips
// or reorders its quotas.
func Warnings(before, after []crdt.Definition) (warnings []string) {
	was, now := catalogOf(before), catalogOf(after)
	for _, name := range slices.Sorted(maps.Keys(was.limits)) {
		if now.limits[name] != nil {
			warnings = append(warnings, sizeWarnings(name, was, now)...)
			warnings = append(warnings, boundWarnings(was.limits[name], now.limits[name])...)
			if old, next := countNetworks(was.limits[name]), countNetworks(now.limits[name]); old >= longList && next <= old/2 {
				warnings = append(warnings, fmt.Sprintf("limit %s: its address ranges fall from %d to %d; check that its lists are complete", name, old, next))
			}
			warnings = append(warnings, chainWarnings("limit "+name, was.chain(name), now.chain(name))...)
		}
		if next := now.limits[name]; next != nil && !next.Strict && was.limits[name].Strict {
			warnings = append(warnings, "limit "+name+": without strict, a burst can exceed it, and a crash can lose its latest usage")
		}
		if next := now.limits[name]; next != nil && next.CountWhen == nil && was.limits[name].CountWhen != nil {
			warnings = append(warnings, "limit "+name+": without count_when, it counts every request that it applies to")
		}
	}
	for _, group := range slices.Sorted(maps.Keys(was.groups)) {
		warnings = append(warnings, groupWarnings(group, was, now)...)
	}
	return warnings
}

func boundWarnings(old, next *crdt.Definition) []string {
	from, to := old.MaxBuckets, next.MaxBuckets
	if to >= from || next.InFlight {
		return nil
	}
	effect := "keys that have used at most one token are evicted: they get that token back, and leave the usage export"
	switch {
	case next.Strict:
		effect = "new keys are denied"
	case next.CountWhen != nil && next.Capacity == crdt.Token:
		effect = "new keys are not counted"
	}
	return []string{fmt.Sprintf("limit %s: max_buckets falls from %d to %d; beyond that number, %s", next.Name, from, to, effect)}
}

// longList is the number of address ranges from which a list was probably downloaded, and may have
// been cut off.
const longList = 10

func countNetworks(d *crdt.Definition) int {
	n := len(d.Exempt)
	for _, c := range slices.Concat(d.When, d.Unless) {
		n += len(c.Networks)
	}
	return n
}

// catalog indexes a set of definitions.
type catalog struct {
	limits map[string]*crdt.Definition
	plans  map[string]map[string]*crdt.Definition // by plan and limit
	groups map[string][]string
}

func catalogOf(defs []crdt.Definition) catalog {
	c := catalog{map[string]*crdt.Definition{}, map[string]map[string]*crdt.Definition{}, map[string][]string{}}
	for i := range defs {
		d := &defs[i]
		if limit, plan, ok := d.OfPlan(); ok {
			if c.plans[plan] == nil {
				c.plans[plan] = map[string]*crdt.Definition{}
			}
			c.plans[plan][limit] = d
			continue
		}
		c.limits[d.Name] = d
		for _, group := range d.Groups {
			c.groups[group] = append(c.groups[group], d.Name)
		}
	}
	return c
}

// chain returns the names of a limit and of the quotas that follow it.
func (c catalog) chain(name string) (names []string) {
	for d := c.limits[name]; d != nil && !slices.Contains(names, d.Name); d = c.limits[d.Then] {
		names = append(names, d.Name)
	}
	return names
}

// sizeWarnings compares the defaults of a limit, and then its values in each plan that has or had
// an entry for it.
func sizeWarnings(name string, was, now catalog) []string {
	warnings := reductions("limit "+name, was.limits[name], now.limits[name])
	for _, plan := range slices.Sorted(maps.Keys(was.plans)) {
		old, next := was.plans[plan][name], now.plans[plan][name]
		if old != nil || next != nil {
			subject := fmt.Sprintf("limit %s in plan %s", name, plan)
			warnings = append(warnings, reductions(subject, cmp.Or(old, was.limits[name]), cmp.Or(next, now.limits[name]))...)
		}
	}
	return warnings
}

func reductions(subject string, old, next *crdt.Definition) (warnings []string) {
	if next.Capacity < old.Capacity {
		warnings = append(warnings, fmt.Sprintf("%s: capacity falls from %s to %s", subject, capacityText(old), capacityText(next)))
	}
	from, to := rateOf(old), rateOf(next)
	// For the same window, the capacity warning already covers the lower rate.
	sameWindow := old.Window != crdt.NoWindow && old.Interval() == next.Interval() || old.Sliding > 0 && old.Sliding == next.Sliding
	if to != (crdt.Rate{}) && from.Above(to) && !sameWindow {
		warnings = append(warnings, fmt.Sprintf("%s: rate falls from %s to %s", subject, rateText(from), rateText(to)))
	}
	return warnings
}

// rateOf returns the rate of a token bucket, a sliding window or a window shorter than a minute,
// and otherwise the zero value.
func rateOf(d *crdt.Definition) crdt.Rate {
	if d.Capacity == crdt.Unlimited || d.InFlight {
		return crdt.Rate{}
	}
	if d.Sliding == 0 && !d.Interval().Short() {
		return cmp.Or(d.MaxRate, d.Rate)
	}
	rate, _ := crdt.RateOf(uint64(d.Capacity.Whole()), cmp.Or(d.Sliding, d.Interval().Length())) // a capacity of 0 has no rate
	return rate
}

func rateText(r crdt.Rate) string {
	text := r.InWholeTokens()
	if !strings.Contains(text, "/") {
		text += "/s"
	}
	return text
}

func capacityText(d *crdt.Definition) string {
	if d.Capacity == crdt.Unlimited {
		return "unlimited"
	}
	return fmt.Sprint(d.Capacity.Whole())
}

// chainWarnings compares two spending orders. A quota that is only added causes no warning.
func chainWarnings(subject string, old, next []string) []string {
	change := fmt.Sprintf("%s: the spending chain changes from %s to %s", subject, strings.Join(old, " -> "), strings.Join(next, " -> "))
	if skipped := without(old, next); len(skipped) > 0 {
		return []string{fmt.Sprintf("%s: it skips %s, even for customers who have a balance there", change, strings.Join(skipped, " and "))}
	}
	if kept := without(next, without(next, old)); !slices.Equal(kept, old) {
		return []string{change + ": its quotas are spent in another order"}
	}
	return nil
}

// groupWarnings returns warnings for the spending chains that a group now enters at a different quota.
func groupWarnings(group string, was, now catalog) (warnings []string) {
	for _, removed := range without(was.groups[group], now.groups[group]) {
		for _, added := range without(now.groups[group], was.groups[group]) {
			old, next := was.chain(removed), now.chain(added)
			if len(without(old, next)) < len(old) { // they have a quota in common
				warnings = append(warnings, chainWarnings("group "+group, old, next)...)
			}
		}
	}
	return warnings
}

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}
