package decision

import (
	"crypto/rand"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
)

// charge executes a charge without an idempotency key. If the charge reaches a strict quota of a
// chain, the leader has to split it among the quotas, and the charge gets a random idempotency key.
// If the leader does not respond, this node records the charge itself, and the key keeps it from
// counting twice.
func (s *Service) charge(req *Request, res *Result) error {
	if s.ChargeReachesStrict(res) && res.Key == NoKey {
		keyed := *req
		keyed.IdempotencyKey, keyed.TTL = rand.Text(), reserve.MinTTL
		done, err := s.once(limiter.OpCharge, &keyed, res)
		res.Key = NoKey
		if done {
			return err
		}
	}
	s.ChargeHere(req, res)
	if res.HasStrict() {
		res.applied = new(s.Limiter.Share(res.Asks(), nil))
	}
	return nil
}

// ChargeReachesStrict reports whether a prepared charge reaches a strict quota of a spending chain.
// The leader has to split such a charge among the quotas, so use Execute for it, not ChargeHere.
func (s *Service) ChargeReachesStrict(res *Result) bool {
	return slices.ContainsFunc(res.Asks(), func(a limiter.Ask) bool { return limiter.ChargeReachesStrict(s.Limiter, &a) })
}

// checkRefund rejects the refund of a spending chain that has no idempotency key, because only the
// key's record says which quota has paid. A guess could turn an allowance into credits.
func checkRefund(taken []limiter.Ask) error {
	for i := range taken {
		if a := &taken[i]; a.IsChain() {
			return api.Refuse("%s continues with %s, so its refund needs the %s of the take; to give tokens to one quota, use a credit",
				a.Limit.Name, a.Limit.Then, IdempotencyArg)
		}
	}
	return nil
}

// sumChains replaces the first quota's usage, debt and level in a refreshed result by the totals of
// its whole chain.
func (s *Service) sumChains(res *Result) {
	asks := res.Asks()
	for i := range asks {
		a, sum := &asks[i], &res.Buckets[i]
		if a.IsChain() {
			limiter.ReadChain(s.Limiter, a)
			left := max(0, sum.Level)
			for _, next := range s.Limiter.AppendFollowers(nil, asks[i:i+1]) {
				b := s.Bucket(next.Limit, next.Key)
				sum.Used, sum.Debt = sum.Used+b.Used, sum.Debt+b.Debt
				left += max(0, b.Level)
			}
			a.Level = min(a.Level, left) // ReadChain omits usage that the leader of strict limits has yet to charge
			sum.Level = a.Level
		}
	}
}

// MayBeStrict reports whether a request names a strict limit, or spends a chain that leads to one.
func (s *Service) MayBeStrict(req *Request) bool {
	isStrict := func(l *limiter.Limit) bool { return l.Strict }
	follows := req.Op.takes() || req.Op == Charge
	return slices.ContainsFunc(s.Limits(req), func(l *limiter.Limit) bool {
		return l.Strict || follows && slices.ContainsFunc(req.Set.AppendChain(make([]*limiter.Limit, 0, crdt.MaxChain), l), isStrict)
	})
}
