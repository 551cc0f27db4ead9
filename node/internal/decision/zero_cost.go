package decision

import (
	"slices"

	"github.com/openclaw/edge/node/internal/limiter"
)

// mayBeFree reports whether a take may have a cost of 0. Only middleware can ask for that: the cost
// of a proxy's check may come from its client.
func (req *Request) mayBeFree() bool { return req.Op == Take && req.Middleware }

// skipFree removes the limits from which a prepared take with a cost of 0 takes nothing, so that an
// empty bucket does not deny it. A limit stays if the customer is blocked or locked out, or if it
// has count_when.
func (s *Service) skipFree(res *Result) {
	asks := slices.DeleteFunc(res.Asks(), func(a limiter.Ask) bool {
		if a.Cost != 0 || a.Blocked || isBan(a.Limit) {
			return false
		}
		return a.Exempt || a.Limit.Locks == nil || s.Limiter.LookAt(a.Limit, a.Key).LockedFor == 0
	})
	for i := range asks {
		// The lockout may end before the take is decided. Setting Report keeps a take that costs
		// nothing from starting a new lockout.
		asks[i].Report = asks[i].Report || asks[i].Cost == 0 && !isBan(asks[i].Limit)
	}
	res.skipped += res.n - len(asks)
	res.n = len(asks)
	if res.n == 1 {
		res.one[0] = asks[0]
	} else if res.n > 1 {
		res.many = res.many[:res.n]
	}
}
