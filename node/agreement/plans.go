package agreement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// CaughtUp is called once, when a starting node has loaded its customers, and before it is ready.
// The function assigned returns the number of customers of each plan. Until this call, every plan
// is assumed to have some.
func (a *Agreement) CaughtUp(assigned func() map[string]int) { a.assigned.Store(&assigned) }

// CheckPlans returns an error if a file guards plans and removes one that has customers. Unless
// hasMajority is set, every plan is assumed to have some, because the other side of a partition may
// have assigned it.
func (a *Agreement) CheckPlans(f File, hasMajority bool) error {
	if !f.GuardsPlans {
		return nil
	}
	return a.checkRemoved(f.Name, removedPlans(a.Newest().Limits, f.Limits), hasMajority)
}

// checkRemoved returns an error if one of the plans that a file removes has customers, or may have some.
func (a *Agreement) checkRemoved(file string, plans []string, hasMajority bool) error {
	advice := "and this node cannot tell whether customers have it, because it is starting or has no majority; put it back, or reload once the node is ready and has a majority"
	assigned := a.assigned.Load()
	if len(plans) > 0 && hasMajority && assigned != nil { // counting customers visits all of them
		customers := (*assigned)()
		plans = slices.DeleteFunc(plans, func(plan string) bool { return customers[plan] == 0 })
		advice = "which customers still have; put it back, move them to another plan with `openclaw-edge plan set`, and then remove it. `openclaw-edge plan list` shows them"
	}
	if len(plans) == 0 {
		return nil
	}
	return fmt.Errorf("%s: removes the plan %s, %s", file, strings.Join(plans, " and the plan "), advice)
}

// removedPlans returns the sorted names of the plans that working has and file lacks.
func removedPlans(working, file []crdt.Definition) []string {
	kept := plansOf(file)
	return slices.DeleteFunc(plansOf(working), func(plan string) bool { return slices.Contains(kept, plan) })
}

func plansOf(limits []crdt.Definition) (plans []string) {
	for i := range limits {
		if _, plan, ok := limits[i].OfPlan(); ok {
			plans = append(plans, plan)
		}
	}
	slices.Sort(plans)
	return slices.Compact(plans)
}
