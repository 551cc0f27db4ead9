package decision

import (
	"slices"

	"github.com/openclaw/edge/node/internal/limiter"
)

// Counts reports whether a node would count a logged request in the limit of asks[i], which has
// count_when. asks have been decided together. status is that of the response, or 0 if it is
// unknown, in which case needsStatus reports whether the answer depends on it.
func Counts(req *Request, asks []limiter.Ask, i, status int) (counts, needsStatus bool) {
	res := Result{n: len(asks), many: asks, one: [1]limiter.Ask{asks[0]}}
	res.conclude(!slices.ContainsFunc(asks, func(a limiter.Ask) bool { return !a.Allowed }))
	req.markCounting(&res)
	c := asks[i].Limit.CountWhen
	switch {
	case res.counting&(1<<i) == 0:
		return false, false
	case c.Statuses == nil:
		return res.matches(c), false
	}
	return res.Allowed && c.HasStatus(status), res.Allowed && status == 0
}
