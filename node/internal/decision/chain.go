package decision

import (
	"crypto/rand"
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/reserve"
)

// charge executes a charge without an idempotency key. If it reaches a strict quota of a chain, the coordinator splits it. That needs a key, because
// this node counts the charge itself if it gets no response.
func (s *Service) charge(req *Request, res *Result) error {
	if slices.ContainsFunc(res.Asks(), func(a limiter.Ask) bool { return limiter.ChargeReachesStrict(s.Limiter, &a) }) && res.Key == NoKey {
		keyed := *req
		keyed.IdempotencyKey, keyed.TTL = rand.Text(), reserve.MinTTL
		done, err := s.once(limiter.OpCharge, &keyed, res)
		if res.Key = NoKey; done {
			return err
		}
	}
	s.ChargeHere(req, res)
	s.Limiter.Share(res.Asks(), nil)
	return nil
}

// checkRefund rejects the refund of a chain without a key. Guessing which quota has paid could turn an allowance into credits.
func checkRefund(taken []limiter.Ask) error {
	for i := range taken {
		if a := &taken[i]; a.IsChain() {
			return api.Refuse("%s continues with %s, so its refund needs the %s of the take; to give tokens to one quota, use a credit",
				a.Limit.Name, a.Limit.Then, IdempotencyArg)
		}
	}
	return nil
}
