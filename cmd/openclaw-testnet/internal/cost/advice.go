package cost

import (
	"cmp"
	"slices"

	"github.com/openclaw/edge/crdt"
)

// Advice is a change of the config, and the limits that it helps.
type Advice struct {
	*remedy
	Limits []string
}

// harm is a figure that a remedy lowers.
type harm int

const (
	denials harm = iota
	excess
)

// remedy is a row of the table of advice. The tests follow each one, and check that its figure falls.
type remedy struct {
	Setting, Effect string
	lowers          harm
	applies         func(t *target, fault string) bool
	follow          func(d *crdt.Definition) // nil: the user has to choose a value
	isRisky         bool                     // its price is one that the load does not show, so the verdict never recommends it
}

// remedies is in the order in which the verdict prefers them.
var remedies = []*remedy{
	{
		Setting: "on_partition: open",
		Effect:  "denies less, but each side of a partition admits the whole limit. The edit resets usage, lockouts and bans, except in quotas",
		lowers:  denials,
		applies: func(t *target, fault string) bool {
			return fault == partition && t.uses(crdt.Quorum) || fault != noFault && t.uses(crdt.Share)
		},
		follow: func(d *crdt.Definition) { d.Policy = crdt.Open },
	},
	{
		Setting: "a new or larger backup",
		Effect:  "denies less in the cut-off region, and adds to the excess",
		lowers:  denials,
		applies: func(t *target, fault string) bool {
			return fault == partition && t.uses(crdt.Quorum) && allowsBackup(t.limit)
		},
	},
	{
		Setting: "on_partition: quorum",
		Effect:  "denies less after a lost region, because the majority takes over the missing nodes' share",
		lowers:  denials,
		applies: func(t *target, fault string) bool { return fault == lostRegion && t.uses(crdt.Share) },
		follow:  func(d *crdt.Definition) { d.Policy = crdt.Quorum },
	},
	{
		Setting: "a shorter gossip.lease",
		Effect:  "denies less after a lost region, because the missing nodes are noticed sooner",
		lowers:  denials,
		applies: func(t *target, fault string) bool { return fault == lostRegion && t.uses(crdt.Quorum) },
	},
	{
		Setting: "removing strict",
		Effect:  "lets nodes decide without a leader, but allows an excess: even without a fault, a simultaneous burst can get the limit from each node",
		isRisky: true,
		lowers:  denials,
		applies: func(t *target, _ string) bool { return t.limit.Strict },
		follow:  func(d *crdt.Definition) { d.Strict = false },
	},
	{
		Setting: "on_partition: quorum",
		Effect:  "lowers the excess, because the cut-off region gets no more tokens",
		lowers:  excess,
		applies: func(t *target, fault string) bool { return fault == partition && t.uses(crdt.Open) && t.renews() },
		follow:  func(d *crdt.Definition) { d.Policy = crdt.Quorum },
	},
	{
		Setting: "removing backup",
		Effect:  "lowers the excess, because each cut-off node allows its backup on top of the limit",
		lowers:  excess,
		applies: func(t *target, fault string) bool {
			return fault == partition && t.uses(crdt.Quorum) && t.limit.Backup != nil
		},
		follow: func(d *crdt.Definition) { d.Backup = nil },
	},
	{
		Setting: "strict: true",
		Effect:  "stops the excess, but requests wait for the leader and are denied without a majority; it excludes on_partition and backup",
		lowers:  excess,
		applies: func(t *target, _ string) bool { return !t.limit.Strict && t.limit.CountWhen == nil },
		follow: func(d *crdt.Definition) {
			d.Strict = true
			d.Policy, d.Backup = crdt.Quorum, nil
		},
	},
}

// uses reports whether a value of on_partition governs the target.
func (t *target) uses(p crdt.Policy) bool { return !t.limit.Strict && t.limit.Policy == p }

// renews reports whether a limit gets its capacity back during a fault. If not, on_partition makes
// little difference.
func (t *target) renews() bool {
	return rateOf(t.limit)*t.duration.Seconds() >= float64(t.limit.Capacity.Whole())
}

func allowsBackup(d *crdt.Definition) bool {
	return d.Rate != (crdt.Rate{}) && d.Window == crdt.NoWindow && d.CountWhen == nil
}

// helps reports whether the remedy would lower a figure of a row. A group has no settings of its own.
func (r *remedy) helps(t *target, row *Row) bool {
	harmed := row.exceeds
	if r.lowers == denials {
		harmed = row.Denied > 0
	}
	return harmed && !t.group && r.applies(t, row.Fault)
}

// advise returns each remedy that helps, once.
func advise(sections []*Section) (advice []Advice) {
	for _, r := range remedies {
		var limits []string
		for _, s := range sections {
			if slices.ContainsFunc(s.Rows, func(row Row) bool { return r.helps(s.target, &row) }) {
				limits = append(limits, s.target.name)
			}
		}
		if len(limits) > 0 {
			advice = append(advice, Advice{r, slices.Compact(limits)})
		}
	}
	return advice
}

// changed applies a change to the limits that the advice names. It returns only what their requests
// can need: these limits, the later quotas of spending chains, and the plan entries of both.
func (a Advice) changed(all []crdt.Definition, change func(*crdt.Definition)) (limits []crdt.Definition) {
	needed := slices.Clone(a.Limits)
	for _, d := range all {
		if d.Then != "" {
			needed = append(needed, d.Then)
		}
	}
	for _, d := range all {
		if slices.Contains(a.Limits, d.Name) {
			change(&d)
		}
		d.Groups = nil
		limit, _, _ := d.OfPlan()
		if slices.Contains(needed, cmp.Or(limit, d.Name)) {
			limits = append(limits, d)
		}
	}
	return limits
}
