package cost

import (
	"context"
	"fmt"
	"slices"
)

// recommendation is the one setting that the verdict names.
type recommendation struct {
	Advice
	Trial string // what it changed when the partition was played again
}

// Lead returns the words before the setting.
func (r *recommendation) Lead() string {
	if r.lowers == excess {
		return "If the excess matters, consider"
	}
	return "Consider"
}

// recommend plays the partition again with the advice followed, and picks the first advice that
// lowers its figure.
func (r *Report) recommend(ctx context.Context, cfg Config) error {
	played := slices.DeleteFunc(slices.Clone(r.Faults), func(f fault) bool { return f.Name != partition })
	for i, a := range r.Advice {
		helps := slices.ContainsFunc(r.Sections, func(s *Section) bool { return a.helps(s.target, s.row(partition)) })
		if !helps || a.follow == nil || a.isRisky {
			continue
		}
		cfg.announce("Trying %s.", a.Setting)
		changed := cfg
		changed.Limits = a.changed(cfg.Limits, a.follow)
		trial, err := measure(ctx, changed, played)
		if err != nil {
			return fmt.Errorf("trying %s: %w", a.Setting, err)
		}
		before, after := r.total(a.Limits), trial.total(a.Limits)
		if !a.improved(before, after) {
			continue
		}
		loss := "still lost no request to these limits"
		if before.cutOff.denied+after.cutOff.denied > 0 {
			loss = fmt.Sprintf("lost %s of all requests to these limits, instead of %s", percent(after.cutOff.deniedShare()), percent(before.cutOff.deniedShare()))
		}
		r.Recommended = &recommendation{a, fmt.Sprintf(
			"In a second run with this change, the cut-off region %s. A heavy user got up to %.1f times its limit instead of %.1f.", loss, after.overuse, before.overuse)}
		r.Advice = slices.Delete(r.Advice, i, i+1)
		break
	}
	return nil
}

func (r *remedy) improved(before, after Row) bool {
	if r.lowers == excess {
		return after.Excess < before.Excess
	}
	return after.Denied < before.Denied
}

// total returns what the partition costs some limits together, in all plans.
func (r *Report) total(limits []string) (sum Row) {
	for _, s := range r.Sections {
		if !slices.Contains(limits, s.target.name) {
			continue
		}
		row := s.row(partition)
		sum.Denied += row.Denied
		sum.Excess += row.Excess
		sum.cutOff.allowed += row.cutOff.allowed
		sum.cutOff.denied += row.cutOff.denied
		sum.overuse = max(sum.overuse, row.overuse)
	}
	return sum
}
