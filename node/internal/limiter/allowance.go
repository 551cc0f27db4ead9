package limiter

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// CheckNoAllowance rejects the top-up of a lifetime quota that has an allowance. Such a quota is
// renewed by resets, and each would give the top-up away again. All plans count, because the
// customer may move to any of them.
func (n *Limiter) CheckNoAllowance(l *Limit, key string) error {
	if l.Window != crdt.Lifetime {
		return nil
	}
	hasAllowance := func(l *Limit) bool { return l.Base() > 0 && !l.Unlimited }
	plans := n.Plans()
	var where string
	switch i := slices.IndexFunc(plans, func(plan string) bool { return hasAllowance(l.InPlan(plan)) }); {
	case hasAllowance(l.Default()):
		where = "by default"
	case i >= 0:
		where = "in the plan " + plans[i]
	case hasAllowance(l.For(key)):
		where = "in this customer's override"
	default:
		return nil
	}
	return api.WithCode(api.CodeNotApplied, api.Refuse("%s is a lifetime quota with an allowance %s, so it could not be reset once this top-up is spent; "+
		"nothing was changed; top up a separate quota with a capacity of 0, and link the two with then", l.Name, where))
}
