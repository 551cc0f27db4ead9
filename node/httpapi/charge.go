package httpapi

import (
	"net/http"

	"github.com/openclaw/edge/node/api"
)

// charge is POST /v1/charge/{limit}/{key}?cost=900: counts what has been used already. It is never refused for want of tokens.
func (s *API) charge(w http.ResponseWriter, c *call) (int, error) {
	asks := c.res.Asks()
	parts := make([]api.ChargedPart, len(asks))
	for i, b := range c.res.Buckets {
		a := &asks[i]
		parts[i] = api.ChargedPart{Limit: a.Limit.Name, Key: a.Limit.Shown(a.Key), Cost: a.Cost, Used: b.Used.Tokens(), Remaining: b.Level.Whole(),
			Debt: b.Debt.Tokens(), Capacity: a.Limit.Capacity.Tokens(), RefillRate: a.Limit.Rate.PerSecond(), Quota: quotaOf(a.Limit)}
	}
	s.setRateLimit(w.Header(), &c.res)
	out := api.Charged{ChargedPart: parts[c.res.TightestIndex()]}
	if len(parts) > 1 {
		out.Limits = parts
	}
	return reply(w, out)
}

// credit is POST /v1/credit/{limit}/{key}?tokens=1.
func (s *API) credit(w http.ResponseWriter, c *call) (int, error) {
	asks := c.res.Asks()
	parts := make([]api.Credited, len(asks))
	for i := range asks {
		a := &asks[i]
		parts[i] = api.Credited{Limit: a.Limit.Name, Key: a.Limit.Shown(a.Key), Tokens: a.Cost, Remaining: a.Level.Whole(),
			Capacity: a.Limit.Capacity.Tokens(), RefillRate: a.Limit.Rate.PerSecond(), Quota: quotaOf(a.Limit)}
	}
	s.setRateLimit(w.Header(), &c.res)
	out := parts[c.res.TightestIndex()]
	if len(parts) > 1 {
		out.Limits = parts
	}
	return reply(w, out)
}

// topUp is POST /v1/topup/{limit}/{key}?tokens=50: the key may use so much more of a quota, until its window ends.
func (s *API) topUp(w http.ResponseWriter, c *call) (int, error) {
	a, b := c.res.Tightest(), &c.res.Buckets[0]
	return reply(w, api.ToppedUp{Limit: a.Limit.Name, Key: a.Key, Tokens: a.Cost, ToppedUp: b.ToppedUp.Tokens(),
		Remaining: b.Level.Whole(), Capacity: b.Limit.Capacity.Tokens(), Quota: quotaOf(b.Limit)})
}
