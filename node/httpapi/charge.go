package httpapi

import (
	"net/http"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/view"
)

// charge is POST /v1/charge/{limit}/{key}?cost=900: counts what has been used already. It is never refused for want of tokens.
func (s *API) charge(w http.ResponseWriter, c *call) (int, error) {
	asks := c.res.Asks()
	parts := make([]api.ChargedPart, len(asks))
	for i, b := range c.res.Buckets {
		a := &asks[i]
		parts[i] = api.ChargedPart{Limit: a.Limit.Name, Key: a.Limit.Shown(a.Key), Cost: a.Cost, Used: b.Used.Tokens(), Remaining: b.Level.Whole(),
			Debt: b.Debt.Tokens(), Capacity: a.Limit.Base().Tokens(), ToppedUp: a.Limit.ToppedUp().Tokens(), RefillRate: a.Limit.RefillRate().PerSecond(), Quota: view.Quota(a.Limit)}
	}
	s.setRateLimit(w.Header(), &c.res)
	out := api.Charged{ChargedPart: parts[c.res.TightestIndex()], Again: c.res.Key.Again()}
	if len(parts) > 1 {
		out.Limits = parts
	}
	return reply(w, out)
}

// credit is POST /v1/credit/{limit}/{key}?tokens=1. A refund with an idempotency key has the same response.
func (s *API) credit(w http.ResponseWriter, c *call) (int, error) {
	asks := c.res.Asks()
	parts := make([]api.Credited, len(asks))
	for i := range asks {
		a := &asks[i]
		parts[i] = api.Credited{Limit: a.Limit.Name, Key: a.Limit.Shown(a.Key), Tokens: a.Cost, Remaining: a.Level.Whole(),
			Capacity: a.Limit.Base().Tokens(), ToppedUp: a.Limit.ToppedUp().Tokens(), RefillRate: a.Limit.RefillRate().PerSecond(), Quota: view.Quota(a.Limit)}
	}
	s.setRateLimit(w.Header(), &c.res)
	out := parts[c.res.TightestIndex()]
	if out.Again = c.res.Key.Again(); len(parts) > 1 {
		out.Limits = parts
	}
	if c.res.Key == decision.KeyUnknown {
		return writeJSON(w, http.StatusAccepted, out), nil
	}
	return reply(w, out)
}
