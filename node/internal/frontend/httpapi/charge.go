package httpapi

import (
	"net/http"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

// charge handles POST /v1/charge/{limit}/{key}?cost=900, which records usage that has already
// happened. It is never denied for lack of tokens.
func (s *API) charge(w http.ResponseWriter, c *call) (int, error) {
	asks := c.res.Asks()
	parts := make([]api.ChargedPart, len(asks))
	for i, b := range c.res.Buckets {
		a, t := &asks[i], c.res.Terms(&asks[i])
		parts[i] = api.ChargedPart{Limit: a.Limit.Name, Key: a.Limit.Shown(a.Key), Cost: a.Cost, Used: b.Used.Tokens(), Remaining: b.Level.Whole(),
			Debt: b.Debt.Tokens(), Capacity: t.Base().Tokens(), ToppedUp: t.ToppedUp.Tokens(), RefillRate: a.Limit.RefillRate().PerSecond(), Quota: quotaOf(t)}
		if spent := c.res.Spent(asks[i : i+1]); spent != nil {
			parts[i].Spent = new(spent)
		}
	}
	s.setRateLimit(w.Header(), &c.res)
	out := api.Charged{ChargedPart: parts[c.res.TightestIndex()], Again: c.res.Key.Again(), Applied: decision.Applied(&c.res), Spent: c.res.Spent(asks)}
	if len(parts) > 1 {
		out.Limits = parts
	}
	return reply(w, out)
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
	s.setRateLimit(w.Header(), &c.res)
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
