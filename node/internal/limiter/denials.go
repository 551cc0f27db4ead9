package limiter

import (
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter/denials"
)

// LogDenials adds the result of a take or a reservation to the denial log: one denial if it was
// denied, and one for each limit in shadow mode that would have denied it. Only the node that
// responds calls it, once.
func LogDenials(n *Limiter, asks []Ask, request func(ask int) denials.Request) {
	tightest := Tightest(asks)
	for i := range asks {
		a := &asks[i]
		isDenial := a == tightest && !a.Allowed
		lacksKey := a.Exempt && a.Limit.Shadow && a.Key == ""
		if a.Report || !isDenial && !a.Untaken && !lacksKey {
			continue
		}
		var r denials.Request
		if request != nil {
			r = request(i)
		}
		n.LogDenial(&a.Decision, a.Key, r)
	}
}

// LogDenial records one decision in the denial log.
func (n *Limiter) LogDenial(d *Decision, key string, r denials.Request) {
	denial := denials.Denial{Limit: d.Limit, Key: d.Limit.Shown(key), Reason: api.ReasonRateLimited, Shadow: d.Allowed, Locked: d.LockedFor > 0, Cost: d.Cost}
	switch {
	case d.Exempt:
		denial.Reason = api.ReasonNoKey
	case d.Blocked:
		denial.Reason = api.ReasonBlocked
	case d.TooLarge:
		denial.Reason = api.ReasonExceedsCapacity
	case d.Undecided:
		denial.Reason = api.ReasonUndecided
	}
	n.denials.Record(&denial, r)
}
