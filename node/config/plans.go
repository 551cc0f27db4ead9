package config

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/openclaw/edge/crdt"
)

// plans reads the plans section, which replaces the capacities and rates of limits for some
// customers. It returns each plan entry as an additional definition, which is replicated together
// with the limits.
func (r *reader) plans(plans mapping[planSchema], limits []crdt.Definition) (defs []crdt.Definition) {
	r.failIfEmpty("plans")
	names := namesOf(limits)
	for _, plan := range plans {
		for _, numbers := range plan.Value {
			if isDigitGroup(numbers.Name.value) && !slices.Contains(names, numbers.Name.value) {
				r.fail(numbers.Name.pos, "plans.%s: a comma has split a number; write it without separators, as in 60000", plan.Name.value)
				continue
			}
			r.refer(numbers.Name, numbers.Name.pos, "plans."+plan.Name.value, names)
		}
		before := len(limits) + len(defs)
		defs = append(defs, r.plan(plan, limits)...)
		if before <= crdt.MaxLimits && len(limits)+len(defs) > crdt.MaxLimits {
			r.fail(plan.Name.pos, "plans.%s: too many limits and plan entries; keep at most %d in total, and give single customers overrides instead of plans", plan.Name.value, crdt.MaxLimits)
		}
	}
	return defs
}

// isDigitGroup reports whether a name may be the rest of a number, as in {monthly: 60,000}.
func isDigitGroup(name string) bool { return len(name) == 3 && strings.Trim(name, "0123456789") == "" }

// plan returns the definitions of one plan, or none if its name cannot be used.
func (r *reader) plan(plan entry[planSchema], limits []crdt.Definition) (defs []crdt.Definition) {
	name := plan.Name.value
	empty := crdt.EmptyPlan(name)
	if strings.TrimSpace(name) == "" || len(empty.Name) > crdt.MaxName || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		r.fail(plan.Name.pos, "plans: invalid name %q; use 1 to %d bytes without control characters", name, crdt.MaxName-1)
		return nil
	}
	if plan.Value == nil {
		r.fail(plan.Name.pos, "plans.%s: empty; add its entries, or write `{}` for a plan with the default limits", name)
	}
	for _, numbers := range plan.Value {
		i := slices.IndexFunc(limits, func(d crdt.Definition) bool { return d.Name == numbers.Name.value })
		if i < 0 {
			continue // r.plans has reported the unknown limit
		}
		path := "plans." + name + "." + limits[i].Name
		problems := len(r.problems)
		n := numbers.Value.decode(r, path)
		d := r.planned(&n, limits[i], path).ForPlan(name)
		if len(d.Name) > crdt.MaxName {
			r.fail(numbers.Name.pos, "%s: the plan name and the limit name have %d bytes together; shorten them to at most %d",
				path, len(d.Name)-1, crdt.MaxName-1)
		}
		if limits[i].MaxRate != (crdt.Rate{}) {
			r.fail(numbers.Value.pos(), "%s: a plan cannot override a limit with sized_by: caller; remove it", path)
		}
		if len(r.problems) == problems && !n.Capacity.set && !n.RefillRate.set {
			r.fail(numbers.Name.pos, "%s: empty; set a capacity or a refill rate, or remove it", path)
		}
		defs = append(defs, d)
	}
	if len(defs) == 0 {
		return []crdt.Definition{empty}
	}
	return defs
}

// planned returns d with the capacity and refill rate of a plan entry. A value that the entry omits
// stays unchanged.
func (r *reader) planned(n *planNumbers, d crdt.Definition, path string) crdt.Definition {
	if d.Key == "global" {
		r.fail(n.position, "%s: a plan cannot override a global limit, because all customers share its bucket; remove it", path)
	}
	if n.Capacity.set {
		d.Capacity = crdt.Milli(n.Capacity.value)
		r.fitsWindow(n.Capacity, &d, path)
	}
	if n.RefillRate.set && (d.Rate == crdt.Rate{}) {
		r.fail(n.RefillRate.pos, "%s.refill_rate: the limit has no refill rate to override; remove it", path)
	} else if n.RefillRate.set {
		d.Rate = r.rate(n.RefillRate, d.Capacity, path)
	}
	return d
}
