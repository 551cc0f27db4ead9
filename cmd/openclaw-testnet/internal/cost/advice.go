package cost

import "github.com/openclaw/edge/crdt"

// remedy is a row of the table of advice. The tests follow each one, and check that its figure falls.
type remedy struct {
	setting string
	effect  string
	applies func(d *crdt.Definition, r *Row) bool
}

var remedies = []remedy{
	{"strict: true", "stops the excess, but requests wait for the leader and are denied without a majority; remove on_partition and backup with it", func(d *crdt.Definition, r *Row) bool {
		return r.ExcessFor > 0 && !d.Strict && d.CountWhen == nil
	}},
	{"on_partition: quorum", "lowers the excess, because the cut-off region gets no more tokens", func(d *crdt.Definition, r *Row) bool {
		return r.ExcessFor > 0 && r.Fault == partition && d.Policy == crdt.Open && renews(d)
	}},
	{"removing backup", "lowers the excess, because each cut-off node allows its backup on top of the limit", func(d *crdt.Definition, r *Row) bool {
		return r.ExcessFor > 0 && r.Fault == partition && d.Backup != nil && d.Policy == crdt.Quorum
	}},
	{"on_partition: open", "denies less, but each side of a partition admits the whole limit", func(d *crdt.Definition, r *Row) bool {
		starved := r.Fault == partition && d.Policy == crdt.Quorum || r.Fault != noFault && d.Policy == crdt.Share
		return r.Denied > 0 && !d.Strict && starved
	}},
	{"a new or larger backup", "denies less in the cut-off region, and adds to the excess", func(d *crdt.Definition, r *Row) bool {
		return r.Denied > 0 && r.Fault == partition && d.Policy == crdt.Quorum && allowsBackup(d)
	}},
	{"on_partition: quorum", "denies less, because the majority takes over the missing nodes' share", func(d *crdt.Definition, r *Row) bool {
		return r.Denied > 0 && r.Fault == lostRegion && d.Policy == crdt.Share
	}},
	{"a shorter gossip.lease", "denies less, because the missing nodes are noticed sooner", func(d *crdt.Definition, r *Row) bool {
		return r.Denied > 0 && r.Fault == lostRegion && !d.Strict && d.Policy == crdt.Quorum
	}},
	{"removing strict", "lets nodes decide without a leader, but allows an excess", func(d *crdt.Definition, r *Row) bool {
		return r.Denied > 0 && d.Strict
	}},
}

// renews reports whether a limit gets its capacity back during a fault. If not, on_partition makes little difference.
func renews(d *crdt.Definition) bool {
	return rateOf(d)*(faultEnd-faultStart).Seconds() >= float64(d.Capacity.Whole())
}

func allowsBackup(d *crdt.Definition) bool {
	return d.Rate != (crdt.Rate{}) && d.Window == crdt.NoWindow && !d.Strict && d.CountWhen == nil
}

// advise returns the settings that would lower the figures of a row. A group has no settings of its own.
func advise(t *target, row *Row) (advice []Advice) {
	for _, r := range remedies {
		if !t.group && r.applies(t.limit, row) {
			advice = append(advice, Advice{r.setting, r.effect})
		}
	}
	return advice
}
