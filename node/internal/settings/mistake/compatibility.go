package mistake

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// RemovedPlanInUse returns a Mistake for which Check rejects the file at path if it lacks a working
// plan that has customers, or may have some.
func RemovedPlanInUse(path string) Mistake { return Mistake{path, removedPlans{}} }

// NeedsMajority reports whether a starting node can check the mistakes only once it has the limits
// and customers of a majority.
func NeedsMajority(mistakes []Mistake) bool {
	return slices.ContainsFunc(mistakes, func(m Mistake) bool { _, ok := m.setting.(removedPlans); return ok })
}

// removedPlans is the Setting for the working plans that a file must keep.
type removedPlans struct{}

func (p removedPlans) isReplaced(working Working, file *crdt.Set) bool {
	return len(p.names(working, file)) > 0
}

func (p removedPlans) names(working Working, file *crdt.Set) []string {
	kept := plansOf(file)
	removed := slices.DeleteFunc(slices.Sorted(maps.Keys(plansOf(working.Set))), func(plan string) bool { return kept[plan] })
	if len(removed) == 0 { // counting customers visits all of them
		return removed
	}
	inUse := working.plansInUse()
	return slices.DeleteFunc(removed, func(plan string) bool { return !slices.Contains(inUse, plan) })
}

func (p removedPlans) err(path string, working Working, file *crdt.Set) error {
	names := p.names(working, file)
	advice := "which customers still have; put it back, move them to another plan with `openclaw-edge plan set`, and then remove it. `openclaw-edge plan list` shows them"
	if working.Assigned == nil {
		advice = "and this node cannot tell whether customers have it, because it is starting or has no majority; put it back, or reload once the node is ready and has a majority"
	}
	return fmt.Errorf("%s: removes the plan %s, %s", path, strings.Join(names, " and the plan "), advice)
}
