package decision

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/limiter"
)

// Refund gives back what a take has consumed if it was allowed, and overwrites res. req is that
// take. Unlike a credit, it selects the same limits, keys and amounts as the take did, so
// middleware can count only some responses. With the take's idempotency key, the tokens return
// once, and only if the take has a record. With the key or with Request.Age, they return to the
// window of the take.
func (s *Service) Refund(req *Request, res *Result) error {
	if err := s.Prepare(req, res); err != nil {
		return err
	}
	if s.Start != nil {
		s.Start.Use()
	}
	if done, err := s.once(limiter.OpRefund, req, res); done {
		res.allow()
		return err
	}
	taken := slices.DeleteFunc(res.Asks(), func(a limiter.Ask) bool { return a.Exempt || a.Cost == 0 })
	if err := checkRefund(taken); err != nil {
		return err
	}
	takenAt := s.Limiter.Now().Add(-req.Age)
	var current, ended []limiter.Ask
	for _, a := range taken {
		if req.Age > 0 && a.Limit.Sliding > 0 {
			a.TakenAt = max(1, s.Limiter.TimeOfTake(a.Limit).Add(-req.Age).UnixMilli())
		}
		if req.Age > 0 && a.Limit.Window != crdt.NoWindow && takenAt.Before(a.Limit.Start()) {
			ended = append(ended, a)
		} else {
			current = append(current, a)
		}
	}
	if err := s.credit(audit.Refund, req, current); err != nil {
		return err
	}
	for _, a := range ended {
		req.Caller.Record(Credited(s.Event(audit.Refund, &a, req.Key), a.Cost, a.Cost))
		s.Limiter.AdjustPrevious(a.Limit.Name, a.Key, -a.Cost, takenAt)
	}
	return nil
}
