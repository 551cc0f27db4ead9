package crdt

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// MaxChain is the maximum number of quotas in a spending chain. See Definition.Then.
const MaxChain = 4

// chainError describes an invalid spending chain.
type chainError struct {
	limit, group, reason string
}

func (e *chainError) Error() string {
	if e.group != "" {
		return fmt.Sprintf("group %q: %s", e.group, e.reason)
	}
	return fmt.Sprintf("limit %q: then: %s", e.limit, e.reason)
}

// InvalidChain returns the parts of the error, so that the config reader can report a line number.
// If group is set, the mistake is at the limit's entry in that group. Otherwise it is at the
// limit's `then` setting.
func (e *chainError) InvalidChain() (limit, group, reason string) { return e.limit, e.group, e.reason }

func (s *Set) validateChains() error {
	for i := range s.Limits {
		d := &s.Limits[i]
		if reason := s.linkProblem(d); reason != "" {
			return &chainError{limit: d.Name, reason: reason}
		}
	}
	reached := map[string]map[string]string{} // group name -> quota name -> the group member whose chain includes the quota
	for i := range s.Limits {
		d := &s.Limits[i]
		chain, reason := s.chainOf(d)
		if reason != "" {
			return &chainError{limit: d.Name, reason: reason}
		}
		for _, group := range d.Groups {
			if reached[group] == nil {
				reached[group] = map[string]string{}
			}
			if reason := addChain(reached[group], chain); reason != "" {
				return &chainError{d.Name, group, reason}
			}
		}
	}
	return nil
}

// addChain adds the quotas in the chain of one group member to the map reached. It returns the
// reason why the group is now invalid, or "".
func addChain(reached map[string]string, chain []string) string {
	for _, name := range chain {
		if other, twice := reached[name]; twice {
			return fmt.Sprintf("reaches the quota %s twice, through %s and %s; remove one of them from the group", name, other, chain[0])
		}
		reached[name] = chain[0]
	}
	if len(reached) > MaxGroupSize {
		return fmt.Sprintf("has more than %d limits, including those that `then` names; split the group", MaxGroupSize)
	}
	return ""
}

// chainOf returns the names of the quotas in the chain that starts at d, or the reason why the
// chain is invalid. The caller must have checked every limit with linkProblem.
func (s *Set) chainOf(d *Definition) (chain []string, reason string) {
	chain = []string{d.Name}
	for ; d.Then != ""; d = s.Find(d.Then) {
		cycle := slices.Contains(chain, d.Then)
		chain = append(chain, d.Then)
		if cycle {
			return nil, strings.Join(chain, " -> ") + " is a cycle; remove `then` from the quota that is spent last"
		}
	}
	if len(chain) > MaxChain {
		return nil, fmt.Sprintf("the chain %s has %d quotas; the maximum is %d", strings.Join(chain, " -> "), len(chain), MaxChain)
	}
	return chain, ""
}

// linkProblem returns the reason why d cannot be followed by the quota named in d.Then, or "" if it
// can.
func (s *Set) linkProblem(d *Definition) string {
	if d.Then == "" {
		return ""
	}
	next := s.Find(d.Then)
	if next == nil || next.PlanEntry {
		return fmt.Sprintf("unknown limit %.64q", d.Then)
	}
	if reason := cmp.Or(d.chainProblem(), next.chainProblem()); reason != "" {
		return reason
	}
	switch {
	case d.Key != next.Key:
		return fmt.Sprintf("%s and %s have different keys; give all quotas of a chain the same key", d.Name, next.Name)
	case !strings.EqualFold(d.Amount, next.Amount):
		return fmt.Sprintf("%s counts %s, but %s counts %s; give all quotas of a chain the same counts",
			d.Name, cmp.Or(d.Amount, "requests"), next.Name, cmp.Or(next.Amount, "requests"))
	case len(next.When)+len(next.Unless) > 0:
		return next.Name + " has conditions; only the first quota of a chain can have when or unless"
	case len(next.Exempt) > 0:
		return next.Name + " has exemptions; only the first quota of a chain can have exempt"
	}
	return ""
}

// chainProblem returns why a limit cannot be part of any chain, or "".
func (d *Definition) chainProblem() string {
	const remove = ", which a chain does not support; remove it"
	switch {
	case d.PlanEntry:
		return "a plan can only change the capacity and the rate"
	case d.MaxRate != Rate{}:
		return d.Name + " has sized_by" + remove
	case d.Backup != nil:
		return d.Name + " has a backup" + remove
	case d.Sliding > 0:
		return d.Name + " has a sliding window; every limit of a chain needs a fixed one, such as `window: month`"
	case d.Window == NoWindow || d.InFlight:
		return d.Name + " is not a quota; every limit of a chain needs a window, such as `window: month`"
	case d.Interval().Short():
		return fmt.Sprintf("%s has the window %s; a chain needs windows of at least a minute", d.Name, d.Interval())
	case d.Lockout > 0:
		return d.Name + " has a lockout" + remove
	case d.Shadow:
		return d.Name + " has shadow mode" + remove
	case d.CountWhen != nil:
		return d.Name + " has count_when" + remove
	}
	return ""
}
