package cost

import (
	"cmp"
	"math"
	"strings"
	"time"

	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/openclaw/edge/crdt"
)

// english formats numbers with separators.
var english = message.NewPrinter(language.English)

// Section is the figures of one limit or group, for one plan.
type Section struct {
	Name, Kind string
	Unit       string // of Excess
	Notes      []string
	Rows       []Row
	Chart      *chart // of the partition; nil if that costs nothing

	target  *target
	healthy []outcome // of the cluster without a fault, once that has been played
}

// add appends the row of a fault.
func (s *Section) add(c comparison) {
	var usual int64
	if s.healthy != nil { // over the same time as this run
		usual = comparison{c.target, c.fault, c.reference, s.healthy}.row(0).Excess
	}
	if c.fault.Name == noFault {
		s.healthy = c.cluster
	}
	row := c.row(usual)
	s.Rows = append(s.Rows, row)
	if row.Fault == partition && row.suffers() {
		s.Chart = c.chart(&row)
	}
}

// row returns the figures of a fault, which are zero if it was not played.
func (s *Section) row(fault string) *Row {
	for i := range s.Rows {
		if s.Rows[i].Fault == fault {
			return &s.Rows[i]
		}
	}
	return &Row{}
}

func (r *Row) suffers() bool { return r.Denied > 0 || r.exceeds }

// Summary says what the partition does to the customers.
func (s *Section) Summary() string {
	r := s.row(partition)
	switch {
	case r.cutOff.denied+r.elsewhere.denied > 0:
		text := english.Sprintf("Denials begin %s. The cut-off region loses %s of its requests", r.onset(), percent(r.cutOff.deniedShare()))
		if r.elsewhere.denied > 0 {
			text += ", and the others " + percent(r.elsewhere.deniedShare())
		}
		if s.target.limit.Strict {
			text += ", because a strict limit needs a majority"
		}
		return text + "."
	case r.Denied > 0:
		return "Denies " + r.DeniedText() + "."
	case r.exceeds:
		return english.Sprintf("A heavy user gets %.1f times its limit: up to %s too many.", r.overuse, amount(r.Excess, s.Unit))
	}
	return "No denials, and no notable excess."
}

// section describes a target and its load.
func (t *target) section(reference []outcome, written spelling) *Section {
	s := &Section{target: t, Name: t.title(), Kind: t.kind(written), Unit: cmp.Or(t.limit.Amount, "tokens")}
	if t.limit.InFlight {
		s.Unit = "slots"
	}
	note := func(applies bool, format string, args ...any) {
		if applies {
			s.Notes = append(s.Notes, english.Sprintf(format, args...))
		}
	}
	heavy := 0
	for _, r := range t.requests {
		if r.heavy {
			heavy++
		}
	}
	admitted := len(t.admissions(reference))
	note(true, "The heavy key asks for %s, %d at a time, and one node allows %d.", amount(int64(heavy)*t.cost, s.Unit), t.cost, int64(admitted)*t.cost)
	note(admitted == heavy, "The load does not reach this limit, so a real excess can be higher.")
	note(t.hold > 0, "A caller holds its slot for %v.", t.hold)
	note(t.has(func(d crdt.Definition) bool { return d.Shadow }), "Shadow mode denies nothing. The figures are those after you remove shadow.")
	note(t.limit.CountWhen != nil, "Every request counts, as if it matched count_when.")
	return s
}

func (t *target) kind(written spelling) string {
	d := t.limit
	kind := english.Sprintf("capacity %d, refill_rate %v", d.Capacity.Whole(), written.rate(d, t.plan.name))
	switch {
	case d.InFlight:
		kind = english.Sprintf("%d in flight", d.Capacity.Whole())
	case d.Sliding > 0:
		kind = english.Sprintf("%d in any %v", d.Capacity.Whole(), written.window(d))
	case d.Window != crdt.NoWindow:
		kind = english.Sprintf("%d per %v", d.Capacity.Whole(), written.window(d))
	}
	if d.Then != "" {
		kind += ", then " + d.Then
	}
	if d.Lockout > 0 {
		kind += ", lockout"
	}
	if d.Backup != nil {
		kind += ", backup"
	}
	switch {
	case t.group:
		return english.Sprintf("group, under the load of its tightest limit, %s", d.Name)
	case d.Strict:
		return kind + ", strict"
	}
	return kind + ", on_partition " + d.Policy.String()
}

// amount returns a count with its unit, which is given in the plural.
func amount(count int64, unit string) string {
	if count == 1 {
		unit = strings.TrimSuffix(unit, "s")
	}
	return english.Sprintf("%d %s", count, unit)
}

// ExcessText describes the excess in a unit.
func (r *Row) ExcessText(unit string) string {
	switch {
	case r.Excess == 0:
		return "none"
	case r.ExcessFor == 0:
		return amount(r.Excess, unit) + ", no worse than healthy"
	case !r.exceeds: // whether replication lets one request more through is a matter of chance
		return amount(r.Excess, unit) + ", at most one request"
	case r.Unpaid:
		return english.Sprintf("%s, for %d s and still at the end", amount(r.Excess, unit), r.ExcessFor)
	}
	return english.Sprintf("%s, for %d s", amount(r.Excess, unit), r.ExcessFor)
}

// DeniedText describes the denials of lawful requests.
func (r *Row) DeniedText() string {
	if r.Denied == 0 {
		return "none"
	}
	return english.Sprintf("%d of %s, for %d s, beginning %s", r.Denied, amount(int64(r.Lawful), "requests"), r.DeniedFor, r.onset())
}

// onset says when the denials begin.
func (r *Row) onset() string {
	switch {
	case r.DeniedAfter < 0:
		return "before the fault"
	case r.DeniedAfter < time.Second:
		return "at once"
	}
	return "after " + elapsed(r.DeniedAfter)
}

// elapsed formats a time in whole seconds, such as 75 s or 2 min 30 s.
func elapsed(d time.Duration) string {
	s := int(d.Seconds())
	switch {
	case s < 120:
		return english.Sprintf("%d s", s)
	case s%60 == 0:
		return english.Sprintf("%d min", s/60)
	}
	return english.Sprintf("%d min %d s", s/60, s%60)
}

// percent formats a share. 0% means none, and 100% means all.
func percent(share float64) string {
	if share > 0 && share < 0.01 {
		return "under 1%"
	}
	if share < 1 {
		share = min(share, 0.99)
	}
	return english.Sprintf("%.0f%%", math.Round(100*share))
}
