package page

import (
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// effects returns what a fault does to the limits in a region. Limits with the same effect share a
// sentence, and none is in two.
func (s *sight) effects(r *regionSight) (sentences []string) {
	var order []effect
	names := map[effect][]string{}
	for _, d := range slices.Concat(s.limits, s.cappedByPlans()) {
		e := r.effectOn(&d)
		if names[e] == nil && e != unaffected {
			order = append(order, e)
		}
		names[e] = append(names[e], d.Name)
	}
	slices.SortStableFunc(order, func(a, b effect) int { return strings.Compare(a.kind, b.kind) })
	for _, e := range order {
		sentences = append(sentences, fmt.Sprintf("%s (%s) %s.", e.kind, abridge(names[e]), e.outcome))
	}
	switch {
	case len(order) == 0:
		sentences = append(sentences, "All limits keep their full rate and capacity.")
	case names[unaffected] != nil:
		sentences = append(sentences, fmt.Sprintf("The other limits (%s) keep their full rate and capacity.", abridge(names[unaffected])))
	}
	return sentences
}

// cappedByPlans returns the unlimited limits as they are for each plan that gives them a capacity.
func (s *sight) cappedByPlans() (capped []crdt.Definition) {
	for _, entry := range s.definitions {
		name, plan, isEntry := entry.OfPlan()
		i := slices.IndexFunc(s.limits, func(d crdt.Definition) bool { return d.Name == name && d.Capacity == crdt.Unlimited })
		if isEntry && i >= 0 {
			d := s.limits[i]
			d.Name, d.Capacity = name+" on the plan "+plan, entry.Capacity
			capped = append(capped, d)
		}
	}
	return capped
}

// effect is a sentence about limits, without their names.
type effect struct{ kind, outcome string }

var (
	unaffected   effect
	strictDenies = effect{"Strict limits", "deny every request"}
)

// effectOn derives the effect on a limit from what the nodes report, because the same policy has
// different effects in a partition, after a clean stop, and behind one broken link.
func (r *regionSight) effectOn(d *crdt.Definition) effect {
	share := r.speed(d.Policy)
	isQuota := d.Window != crdt.NoWindow && !d.Interval().Short()
	switch {
	case d.Shadow:
		return effect{"Shadow limits", "deny nothing"}
	case d.Capacity == crdt.Unlimited:
		return unaffected
	case d.Strict && r.deniesStrict():
		return strictDenies
	case d.Strict:
		return unaffected
	case d.InFlight:
		return reduced("Concurrency limits", share, "deny every reservation", "allow %s of their capacity, rounded down")
	case d.Sliding > 0:
		return reduced("Sliding windows", share, "stop refilling after one window", "refill at %s of their rate after one window")
	case isQuota && (d.Window == crdt.Lifetime || d.CountWhen != nil): // a ban ignores what a partition withholds
		return unaffected
	case isQuota:
		return reduced("Quotas", share, "get nothing when they reset", "get %s of their capacity when they reset")
	}
	return reduced("Rate limits", share, "do not refill", "refill at %s of their rate")
}

// reduced returns the effect of having only a share of a limit. The outcome partly is a format for
// the percentage.
func reduced(kind string, share float64, none, partly string) effect {
	switch share {
	case 0:
		return effect{kind, none}
	case 1:
		return unaffected
	}
	return effect{kind, fmt.Sprintf(partly, fmt.Sprintf("%.0f%%", 100*share))}
}

// minorityNotes returns what else follows from having no majority.
func (s *sight) minorityNotes(r *regionSight) (sentences []string) {
	add := func(applies bool, sentence string) {
		if applies {
			sentences = append(sentences, sentence)
		}
	}
	limitsWhere := func(selects func(*crdt.Definition) bool) (names []string) {
		for i := range s.limits {
			if d := &s.limits[i]; !d.Strict && !d.Shadow && selects(d) {
				names = append(names, d.Name)
			}
		}
		return names
	}
	backups := limitsWhere(func(d *crdt.Definition) bool { return d.Backup != nil && d.Policy == crdt.Quorum })
	serves := r.served > 0 && s.at-r.served < servedLately
	add(backups != nil && serves, "The nodes use their backup buckets for "+abridge(backups)+".")
	add(backups != nil && !serves, "Backup buckets are ready for "+abridge(backups)+".")

	isSplit := slices.ContainsFunc(s.regions, func(other *regionSight) bool { return other != r && len(other.up()) > 0 })
	open := limitsWhere(func(d *crdt.Definition) bool { return d.Policy == crdt.Open })
	add(isSplit && open != nil, "Open limits ("+abridge(open)+") admit the whole limit on each side.")
	balances := limitsWhere(func(d *crdt.Definition) bool { return !d.InFlight })
	add(isSplit && balances != nil, "Each side can spend what was left of a limit, except for strict and concurrency limits.")

	isReady := slices.ContainsFunc(r.nodes, func(n *nodeSight) bool { return n.Ready })
	add(!isReady, "The nodes return 503 from /readyz, so load balancers avoid them.")
	return sentences
}
