package cost

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// maxWorst is the number of limits that fit on a phone's first screen, together with the
// recommendation.
const maxWorst = 3

// Verdict is the summary of a report. It leaves out groups, whose figures repeat those of their limits.
type Verdict struct {
	Headline, Scene string
	Worst           []finding
	Notes           []string
}

// finding is a limit, represented by the plan that suffers most.
type finding struct {
	*Section
	Plans string // when its other customers are denied, and the largest excess of any plan
}

// ranked returns the sections by what the partition costs them. Denials come before an excess, and
// first those of customers with a plan. Groups come last.
func (r *Report) ranked() []*Section {
	class := func(s *Section) int {
		row := s.row(partition)
		switch {
		case s.target.group:
			return 4
		case s.target.plan.name != "" && row.cutOff.deniedShare() >= 0.1: // more than a brief interruption
			return 0
		case row.Denied > 0:
			return 1
		case row.exceeds:
			return 2
		}
		return 3
	}
	return slices.SortedStableFunc(slices.Values(r.Sections), func(a, b *Section) int {
		x, y := a.row(partition), b.row(partition)
		return cmp.Or(cmp.Compare(class(a), class(b)), cmp.Compare(y.cutOff.deniedShare(), x.cutOff.deniedShare()), cmp.Compare(y.overuse, x.overuse))
	})
}

// ByLimit returns the sections of each limit or group. The limits and their plans are both ranked.
// If a limit denies nobody, the plan with the most tokens of excess comes first.
func (r *Report) ByLimit() (limits [][]*Section) {
	for _, s := range r.ranked() {
		i := slices.IndexFunc(limits, func(plans []*Section) bool { return plans[0].target.name == s.target.name })
		if i < 0 {
			limits = append(limits, []*Section{s})
		} else {
			limits[i] = append(limits[i], s)
		}
	}
	for _, plans := range limits {
		if plans[0].row(partition).Denied == 0 {
			slices.SortStableFunc(plans, byExcess)
		}
	}
	return limits
}

// byExcess orders sections by their excess in the partition, the largest first.
func byExcess(a, b *Section) int {
	return cmp.Compare(b.row(partition).Excess, a.row(partition).Excess)
}

// limitsWhere returns the names of the limits that match in at least one plan.
func (r *Report) limitsWhere(matches func(*Section) bool) (names []string) {
	for _, s := range r.Sections {
		if !s.target.group && matches(s) {
			names = append(names, s.target.name)
		}
	}
	return slices.Compact(names)
}

// Verdict says what a partition costs.
func (r *Report) Verdict() Verdict {
	all := r.limitsWhere(func(*Section) bool { return true })
	if len(all) == 0 {
		return Verdict{Headline: "No limit could be measured", Notes: r.NotMeasured}
	}
	v := Verdict{
		Headline: fmt.Sprintf("A partition of %s denies no customer who is within a limit", elapsed(r.duration)),
		Scene:    "One of three regions is cut off. Its customers keep calling it, at up to 80% of their limits.",
	}
	denying := r.limitsWhere(func(s *Section) bool { return s.row(partition).Denied > 0 })
	if len(denying) > 0 {
		limits := fmt.Sprintf("%d of %d limits", len(denying), len(all))
		if len(denying) == 1 {
			limits = quotedList(denying)
		}
		v.Headline = fmt.Sprintf("In a partition of %s, customers are wrongly denied by %s", elapsed(r.duration), limits)
		if shadows := r.limitsWhere(func(s *Section) bool { return s.row(partition).Denied > 0 && s.target.limit.Shadow }); shadows != nil {
			v.Headline += ", once you remove shadow from " + quotedList(shadows)
		}
	}
	var named []string
	for _, plans := range r.ByLimit() {
		s := plans[0]
		if len(named) < maxWorst && !s.target.group && s.row(partition).suffers() {
			named = append(named, s.target.name)
			v.Worst = append(v.Worst, finding{s, strings.TrimSpace(otherPlans(plans[1:]) + " " + largestExcess(plans))})
		}
	}
	note := func(format string, matches func(*Section) bool) {
		if names := r.limitsWhere(matches); len(names) > 0 {
			v.Notes = append(v.Notes, fmt.Sprintf(format, quotedList(names)))
		}
	}
	note("Customers are also denied by %s.", func(s *Section) bool { return s.row(partition).Denied > 0 && !slices.Contains(named, s.target.name) })
	if strict := r.needingAMajority(); len(strict) > 0 {
		v.Notes = append(v.Notes, "A strict limit needs a majority, also within a group. For "+quotedList(strict)+", move the traffic to another region.")
	}
	note("Customers who are denied by %s can stay locked out after the partition.", func(s *Section) bool {
		return s.row(partition).Denied > 0 && s.target.limit.Lockout > 0 && !s.target.limit.Strict
	})
	note("Later quotas do not pay for what the partition withholds from %s, so customers keep their credits.", func(s *Section) bool {
		return s.row(partition).Denied > 0 && s.target.limit.Then != ""
	})
	note("A longer partition, or one at another time, can cause denials by %s.", func(s *Section) bool {
		starves := !s.target.uses(crdt.Open) && s.target.limit.Window != crdt.Lifetime
		return starves && !slices.Contains(denying, s.target.name)
	})
	note("With the present config, a heavy user who calls all regions gets at least 1.5 times the limit from %s.", func(s *Section) bool {
		return s.row(partition).exceeds && s.row(partition).overuse >= 1.5
	})
	if s := slices.MinFunc(r.Sections, byExcess); s.row(partition).exceeds && !s.target.group && !slices.Contains(named, s.target.name) {
		v.Notes = append(v.Notes, fmt.Sprintf("The largest excess is %s of %s.", amount(s.row(partition).Excess, s.Unit), s.Name))
	}
	note("Even the healthy cluster denies some customers of %s.", func(s *Section) bool { return s.row(noFault).Denied > 0 })
	note("The figures of %s are those after you remove shadow.", func(s *Section) bool { return s.target.limit.Shadow })
	v.Notes = append(v.Notes, r.otherFaults())
	return v
}

// needingAMajority returns the limits and groups that deny requests in the partition, and include a
// strict limit.
func (r *Report) needingAMajority() (names []string) {
	for _, s := range r.Sections {
		if s.row(partition).Denied > 0 && s.target.has(func(d crdt.Definition) bool { return d.Strict }) {
			names = append(names, s.target.name)
		}
	}
	return slices.Compact(names)
}

// otherPlans says when the denials begin in the remaining sections of a limit.
func otherPlans(sections []*Section) string {
	var plans []string
	for _, s := range sections {
		if row := s.row(partition); row.Denied > 0 {
			plans = append(plans, row.onset()+" "+s.planNote())
		}
	}
	if len(plans) == 0 {
		return ""
	}
	return "Other customers are denied " + list(plans) + "."
}

// largestExcess names the largest excess among the plans of a limit, if the summary of the first
// plan is about denials instead.
func largestExcess(plans []*Section) string {
	s := slices.MinFunc(plans, byExcess)
	if plans[0].row(partition).Denied == 0 || !s.row(partition).exceeds {
		return ""
	}
	text := "A heavy user gets up to " + amount(s.row(partition).Excess, s.Unit) + " too many"
	if len(plans) > 1 {
		text += " " + s.planNote()
	}
	return text + "."
}

func (s *Section) planNote() string {
	if s.target.plan.name == "" {
		return "(no plan)"
	}
	return "(plan " + s.target.plan.name + ")"
}

// otherFaults names the longest denials in the faults during which callers move to another region.
func (r *Report) otherFaults() string {
	const subject = "A lost region, a crash or a rolling restart, in which callers move to another region, "
	text := subject + "denies no customer."
	longest := 0
	for _, s := range r.Sections {
		for _, fault := range []string{lostRegion, crash, rollingRestart} {
			if row := s.row(fault); row.DeniedFor > longest {
				longest = row.DeniedFor
				text = english.Sprintf("%sdenies customers for up to %d s (%s: %s).", subject, longest, fault, s.Name)
			}
		}
	}
	return text
}
