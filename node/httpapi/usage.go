package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/limiter"
)

// bucket is GET /v1/buckets/{limit}/{key}: a look that takes nothing. Of a group it shows the bucket of each limit.
func (s *API) bucket(w http.ResponseWriter, c *call) (int, error) {
	s.setRateLimit(w.Header(), &c.res)
	all := api.Buckets{Limits: []api.Bucket{}}
	for i, a := range c.res.Asks() {
		body := s.bucketBody(a.Key, &c.res.Buckets[i])
		if a.Limit.Name == c.req.Name {
			return reply(w, body)
		}
		if !a.Limit.Shadow {
			all.Limits = append(all.Limits, body)
		}
	}
	return reply(w, all)
}

// reset is POST /v1/reset/{limit}/{key}. It returns the buckets that it has reset, as they are afterwards.
func (s *API) reset(w http.ResponseWriter, c *call) (int, error) {
	all := api.Buckets{Limits: []api.Bucket{}} // clients reject null
	for i, a := range c.res.Asks() {
		all.Limits = append(all.Limits, s.bucketBody(a.Key, &c.res.Buckets[i]))
	}
	return reply(w, all)
}

func (s *API) bucketBody(key string, b *limiter.Bucket) api.Bucket {
	slots := make([]api.Slot, len(b.Slots))
	for i, o := range b.Slots {
		slots[i] = api.Slot{Node: o.Node, Writer: o.Writer, Taken: o.Taken.Tokens(), Credited: o.Credited.Tokens()}
	}
	return api.Bucket{Limit: b.Limit.Name, Key: b.Limit.Shown(key), Tokens: b.Level.Whole(), Used: b.Used.Tokens(), Reserved: s.reserved(b, key),
		Capacity: b.Limit.Base().Tokens(), ToppedUp: b.ToppedUp.Tokens(), RefillRate: b.Limit.RefillRate().PerSecond(), Quota: quotaOf(b.Limit), Debt: b.Debt.Tokens(), Slots: slots,
		LockedForMS: b.LockedFor.Milliseconds()}
}

// reserved is how much of what is used is estimates.
func (s *API) reserved(b *limiter.Bucket, key string) float64 {
	return min(float64(s.Reservations.Reserved(b.Limit, key)), b.Used.Tokens())
}

// usage is GET /v1/usage?org=acme&window=previous: each limit whose keys are all given.
func (s *API) usage(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	p, err := readParams(w, r)
	if err != nil {
		return 0, err
	}
	body, err := account.InOneSet(s.Limiter, func() (api.Usage, error) { return s.usageOf(p) })
	if err != nil {
		return 0, err
	}
	return reply(w, body)
}

func (s *API) usageOf(p decision.Args) (body api.Usage, err error) {
	previous := false
	if window, given := p.Get("window"); given && !decision.HasName(s.Limiter.KeyNames(), "window") {
		if previous = window == "previous"; !previous && window != "current" {
			return body, api.Refuse("window must be current or previous")
		}
		p = slices.DeleteFunc(slices.Clone(p), func(a decision.Arg) bool { return strings.EqualFold(a.Name, "window") })
	}
	if len(p) == 0 {
		return body, api.Refuse("the customer is missing; specify a key, as in /v1/usage?org=acme")
	}
	body = api.Usage{Customers: []api.Customer{}, Limits: []api.Used{}}
	for _, customer := range p {
		c, err := s.customerOf(customer.Name, customer.Value)
		if err != nil {
			return body, err
		}
		body.Customers = append(body.Customers, c)
	}
	slices.SortFunc(body.Customers, func(a, b api.Customer) int { return strings.Compare(a.Customer, b.Customer) })
	limits, _ := s.Limiter.Limits()
	for _, l := range limits {
		missing := func(key string) bool { return p.Value(key) == "" }
		if l.Shadow || l.Sized() || len(l.Keys) == 0 || slices.ContainsFunc(l.Keys, missing) || previous && l.Previous() == nil {
			continue
		}
		key, err := s.decisions.UsageKey(l, p)
		if err != nil {
			return body, err
		}
		body.Limits = append(body.Limits, s.usedOf(l, key, previous))
	}
	return body, nil
}

// usedOf returns what a key has used of a limit in the current window, or in the previous one, which the limit must keep. Plans have no
// history, so plan and capacity are always the current ones.
func (s *API) usedOf(l *limiter.Limit, key string, previous bool) api.Used {
	numbers := l.For(key)
	window := numbers
	if previous {
		window = l.Previous()
	}
	b := s.decisions.Bucket(window, key)
	used := api.Used{Limit: l.Name, Key: key, Counts: l.Amount, Plan: numbers.Plan(), Used: b.Used.Tokens(), Reserved: s.reserved(&b, key),
		Remaining: b.Level.Whole(), Capacity: numbers.Base().Tokens(), ToppedUp: b.ToppedUp.Tokens(), RefillRate: numbers.RefillRate().PerSecond(), Quota: quotaOf(window)}
	used.Unlimited = numbers.Unlimited
	if previous {
		used.Remaining = (numbers.Base() + b.ToppedUp - b.Used).Whole()
	}
	if start := window.Start().UTC(); window.Quota().Window != crdt.NoWindow && window.Window != crdt.Lifetime {
		used.StartsAt = &start
	}
	return used
}
