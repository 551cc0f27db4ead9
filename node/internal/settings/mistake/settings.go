package mistake

import (
	"slices"

	"github.com/openclaw/edge/crdt"
)

// Setting is the part of the limits that a mistake affects.
type Setting interface {
	// isReplaced reports whether the setting has a value in the limits now in use (working) that it
	// lacks in the new config (file).
	isReplaced(working Working, file *crdt.Set) bool
}

// Key is the Setting for the key of a limit.
type Key struct{ Limit string }

func (k Key) isReplaced(working Working, _ *crdt.Set) bool {
	old := working.Find(k.Limit)
	return old != nil && old.Key != ""
}

// Measure is the Setting for the counts or in_flight field of a limit. A mistake there changes the
// limit's unit, or turns the limit off.
type Measure struct{ Limit string }

func (m Measure) isReplaced(working Working, file *crdt.Set) bool {
	old, next := working.Find(m.Limit), file.Find(m.Limit)
	if next == nil {
		return false
	}
	if next.Unknown() == "" {
		return old != nil && old.Amount != next.Amount
	}
	return slices.ContainsFunc(namesThatReach(file, next), func(name string) bool { return isEnforced(working.Set, name) })
}

// namesThatReach returns the names of the limits and groups whose requests can use d, directly or
// through a spending chain.
func namesThatReach(set *crdt.Set, d *crdt.Definition) []string {
	names := append([]string{d.Name}, d.Groups...)
	for i := range set.Limits {
		if set.Limits[i].Then == d.Name {
			names = append(names, namesThatReach(set, &set.Limits[i])...)
		}
	}
	return names
}

// isEnforced reports whether a limit or group exists, and none of its limits or their spending
// chains is turned off.
func isEnforced(set *crdt.Set, name string) bool {
	exists := false
	for i := range set.Limits {
		d := &set.Limits[i]
		if d.Name != name && !slices.Contains(d.Groups, name) {
			continue
		}
		exists = true
		for ; d != nil; d = set.Find(d.Then) {
			if d.Unknown() != "" {
				return false
			}
		}
	}
	return exists
}

// Entry is the Setting for the capacity and rate that a plan gives a limit. After a mistake there,
// the plan's customers get the limit's defaults.
type Entry struct{ Plan, Limit string }

func (e Entry) isReplaced(working Working, file *crdt.Set) bool {
	oldDefault, nextDefault := working.Find(e.Limit), file.Find(e.Limit)
	if nextDefault == nil {
		return false
	}
	// A new limit may be the renamed first quota of a spending chain. If the plan's entry for it
	// were ignored, the plan's customers would lose that allowance and spend the next quota instead.
	if oldDefault == nil {
		return nextDefault.Then != "" && working.Find(nextDefault.Then) != nil && plansOf(working.Set)[e.Plan]
	}
	name := oldDefault.ForPlan(e.Plan).Name
	if old := working.Find(name); old != nil {
		// An empty plan entry is stored as a copy of the limit's defaults. If it is still such a
		// copy and the file keeps the entry, no value of its own is lost.
		isCopy := old.Capacity == oldDefault.Capacity && old.Rate == oldDefault.Rate
		if !isCopy || file.Find(name) == nil {
			return true
		}
	}
	// The edit may lower the limit's default capacity and grant the difference in the plan. If that
	// entry were ignored, the next quota of the chain would pay the difference.
	spendsNextSooner := nextDefault.Then != "" && nextDefault.Capacity < oldDefault.Capacity
	return spendsNextSooner && plansOf(working.Set)[e.Plan]
}

// Plans is the Setting for all entries of the named plans.
type Plans struct{ Names []string }

func (p Plans) isReplaced(working Working, file *crdt.Set) bool {
	kept := plansOf(file)
	for i := range working.Limits {
		limit, plan, ok := working.Limits[i].OfPlan()
		if !ok || !slices.Contains(p.Names, plan) {
			continue
		}
		if !kept[plan] || file.Find(limit) != nil {
			return true
		}
	}
	return false
}

// NoGroups is the Setting for an empty groups section. A generated file has one after its last
// group is removed, so it is always accepted.
type NoGroups struct{}

func (NoGroups) isReplaced(Working, *crdt.Set) bool { return false }

// NoPlans is the Setting for an empty plans section. Like NoGroups, it may be intended, so only a
// plan that has customers counts as a working value.
type NoPlans struct{}

func (NoPlans) isReplaced(working Working, _ *crdt.Set) bool { return len(working.plansInUse()) > 0 }

// PlanName is the Setting for the name of a plan. An invalid name may have been meant as any
// working plan that the file lacks.
type PlanName struct{}

func (PlanName) isReplaced(working Working, file *crdt.Set) bool {
	kept := plansOf(file)
	for plan := range plansOf(working.Set) {
		if !kept[plan] {
			return true
		}
	}
	return false
}

func plansOf(set *crdt.Set) map[string]bool {
	plans := map[string]bool{}
	for i := range set.Limits {
		if _, plan, ok := set.Limits[i].OfPlan(); ok {
			plans[plan] = true
		}
	}
	return plans
}
