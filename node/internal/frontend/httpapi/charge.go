package httpapi

import (
	"net/http"
	"strconv"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

// charge handles POST /v1/charge/{limit}/{key}?cost=900, which records usage that has already
// happened. It is never denied for lack of tokens.
func (s *API) charge(w http.ResponseWriter, c *call) (int, error) {
	res, asks := &c.res, c.res.Asks()
	s.setRateLimit(w, res)
	return replyWith(w, func(b []byte) []byte {
		b = s.appendCharged(append(b, '{'), res, res.TightestIndex())
		if len(asks) > 1 {
			b = append(b, `,"limits":[`...)
			for i := range asks {
				b = s.appendCharged(append(b, '{'), res, i)
				b = append(appendSpent(b, res, asks[i:i+1]), "},"...)
			}
			b[len(b)-1] = ']'
		}
		return append(appendSpent(appendOutcome(b, res), res, asks), '}')
	})
}

// appendCharged appends the fields of an api.ChargedPart for the i-th ask, without "spent".
func (s *API) appendCharged(b []byte, res *decision.Result, i int) []byte {
	a, bucket := &res.Asks()[i], &res.Buckets[i]
	f := s.rendered.Of(a.Limit)
	b = strconv.AppendFloat(append(f.appendCost(b, a), `,"used":`...), bucket.Used.Tokens(), 'f', -1, 64)
	b = strconv.AppendInt(append(b, `,"remaining":`...), bucket.Level.Whole(), 10)
	b = strconv.AppendFloat(append(b, `,"debt":`...), bucket.Debt.Tokens(), 'f', -1, 64)
	return s.appendTerms(b, f, res, a)
}

// credit handles POST /v1/credit/{limit}/{key}?tokens=1. A refund with an idempotency key has the
// same response.
func (s *API) credit(w http.ResponseWriter, c *call) (int, error) {
	asks := c.res.Asks()
	parts := make([]api.Credited, len(asks))
	for i := range asks {
		a, t := &asks[i], c.res.Terms(&asks[i])
		parts[i] = api.Credited{Limit: a.Limit.Name, Key: a.Limit.Shown(a.Key), Tokens: a.Cost, Remaining: a.Level.Whole(),
			Capacity: t.Base().Tokens(), ToppedUp: t.ToppedUp.Tokens(), RefillRate: a.Limit.RefillRate().PerSecond(),
			Quota: quotaOf(t), Spent: c.res.Spent(asks[i : i+1])}
	}
	s.setRateLimit(w, &c.res)
	out := parts[c.res.TightestIndex()]
	out.Again, out.Spent = c.res.Key.Again(), c.res.Spent(asks)
	if len(parts) > 1 {
		out.Limits = parts
	}
	if c.res.Key == decision.KeyUnknown {
		return writeJSON(w, http.StatusAccepted, out), nil
	}
	return reply(w, out)
}
