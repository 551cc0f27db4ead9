package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/view"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
)

// bucket handles GET /v1/buckets/{limit}/{key}, which reads a bucket without consuming tokens. For
// a group, it returns the bucket of each limit that is not in shadow mode.
func (s *API) bucket(w http.ResponseWriter, c *call) (int, error) {
	s.setRateLimit(w, &c.res)
	all := api.Buckets{Limits: []api.Bucket{}}
	for i, a := range c.res.Asks() {
		body := s.bucketBody(c, i)
		if a.Limit.Name == c.req.Name {
			return reply(w, body)
		}
		if !a.Limit.Shadow {
			all.Limits = append(all.Limits, body)
		}
	}
	return reply(w, all)
}

// reset handles POST /v1/reset/{limit}/{key}. It responds with the state of the buckets after the
// reset.
func (s *API) reset(w http.ResponseWriter, c *call) (int, error) {
	// Limits must not be nil, as clients reject null.
	all := api.Buckets{Limits: []api.Bucket{}, Again: c.res.Key.Again(), Skipped: c.res.SkippedBalances()}
	all.NothingFound = decision.NothingFound(&c.res)
	for i, a := range c.res.Asks() {
		all.Limits = append(all.Limits, s.bucketBody(c, i))
		if all.Again != nil {
			all.Limits[i].Cleared = new(a.Cost)
		}
		all.Limits[i].RestoredTopUps = decision.RestoredTopUps(&c.res, i)
	}
	return reply(w, all)
}

func (s *API) bucketBody(c *call, i int) api.Bucket {
	res := &c.res
	k := view.Of(&s.decisions, res.Asks()[i].Key, &res.Buckets[i])
	if c.req.HasAddressBlock(k.Numbers) {
		k.Block()
	}
	body := k.Body()
	body.ReadAs = readAs(res.AssumedSecret())
	return body
}

// usage handles GET /v1/usage?org=acme&window=previous. It reports each limit whose keys are all in
// the query.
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
	var keys []view.Key
	limits, _ := s.Limiter.Limits()
	client := view.ClientOf(limits, p)
	for _, l := range limits {
		missing := func(key string) bool { return p.Value(key) == "" }
		lacksWindow := previous && l.Previous() == nil
		if l.Shadow || l.Sized() || slices.ContainsFunc(l.Keys, missing) || lacksWindow {
			continue
		}
		key, list := limit.GlobalKey, &body.Shared
		if len(l.Keys) > 0 {
			if key, err = s.decisions.UsageKey(l, p); err != nil {
				return body, err
			}
			list = &body.Limits
		}
		k := s.stateOf(l, key, previous)
		k.Narrow(client)
		if (&decision.Request{Name: l.Name, Keys: p}).HasAddressBlock(l) {
			k.Block()
		}
		keys, *list = append(keys, k), append(*list, k.Used())
	}
	if !previous {
		body.Why = view.Why(body.Customers, keys)
		body.Chains = view.Chains(keys)
		body.TopUps = s.latestTopUps(keys)
	}
	return body, nil
}

func (s *API) stateOf(l *limiter.Limit, key string, previous bool) view.Key {
	if previous {
		return view.Previous(&s.decisions, l, key)
	}
	return view.Current(&s.decisions, l, key)
}
