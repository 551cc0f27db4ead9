package node_test

import (
	"slices"

	"github.com/openclaw/edge/node/internal/model"
)

// knownFault names a fault of the product that the model test works around. The model describes the correct behavior.
type knownFault string

const (
	warningsIgnoreTopUps    knownFault = "warn_at ignores top-ups in the capacity"
	topUpNeedsFreeBucket    knownFault = "a top-up is rejected at max_buckets"
	renewalStaysInOldWindow knownFault = "a renewal after the end of a window is settled against the old window"
	planAppliesOnNextUse    knownFault = "a bucket that refills follows its customer's plan only from its next use on each node"
	smallPlanDropsDebt      knownFault = "a debt is forgiven if the customer's plan is smaller than the limit"
	restartIgnoresPlans     knownFault = "a node that starts refills and caps buckets by the limit's size instead of the plan's"
	restartDropsBuckets     knownFault = "a node that starts at max_buckets drops buckets that are in use"
)

// exclusions lists the faults that are not fixed yet. After a fix, delete the entry, its constant and the code that refers to it.
var exclusions = []knownFault{
	warningsIgnoreTopUps,
	topUpNeedsFreeBucket,
	renewalStaysInOldWindow,
	planAppliesOnNextUse,
	smallPlanDropsDebt,
	restartIgnoresPlans,
	restartDropsBuckets,
}

func excluded(fault knownFault) bool { return slices.Contains(exclusions, fault) }

// excludeBetweenSteps works around the faults that any operation can trigger.
func (w *world) excludeBetweenSteps() {
	for _, b := range w.model.Buckets() {
		l, size := w.model.Config.Limit(b.Limit), w.model.SizeOf(b)
		if l.PerMinute == 0 || l.Sized || b.Unknown {
			continue
		}
		if excluded(smallPlanDropsDebt) && size.Capacity < l.Capacity && b.Used > size.Capacity*model.Token {
			b.Unknown = true
		}
		if w.hadPlan[b] = w.hadPlan[b] || size != l.Size; w.hadPlan[b] && excluded(planAppliesOnNextUse) {
			for w.at = range w.cluster.members {
				w.readBucket(b)
			}
		}
	}
}

// excludeAtStart works around the faults of a node that loads its buckets.
func (w *world) excludeAtStart() {
	for _, b := range w.model.Buckets() {
		l := w.model.Config.Limit(b.Limit)
		planned := w.hadPlan[b] || l.PerMinute > 0 && !l.Sized && w.model.SizeOf(b) != l.Size
		if excluded(restartIgnoresPlans) && planned || excluded(restartDropsBuckets) && w.model.Crowded(*l) {
			b.Unknown = true
		}
	}
}
