package decision

import (
	"slices"

	"github.com/openclaw/edge/node/internal/audit"
	"github.com/openclaw/edge/node/limiter"
)

// Refund gives back what a take has consumed if it was allowed, and overwrites res. req is that take. Unlike a credit, it selects the same limits,
// keys and amounts as the take did, so middleware can count only some responses. With the take's idempotency key, the tokens return
// once, and to the window of the take.
func (s *Service) Refund(req *Request, res *Result) error {
	if err := s.Prepare(req, res); err != nil {
		return err
	}
	if done, err := s.once(limiter.OpRefund, req, res); done {
		res.allow()
		return err
	}
	taken := slices.DeleteFunc(res.Asks(), func(a limiter.Ask) bool { return a.Exempt || a.Cost == 0 })
	return s.credit(audit.Refund, req, taken)
}
