package rating

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// A vote is a take from the limit or group that ratings.limit names.

// resolve prepares the take of a vote, and returns its limits.
func (c *Call) resolve(takes *decision.Service, name string) ([]*limiter.Limit, error) {
	c.req = decision.Request{Name: name, Source: c, Cost: 1, HasCost: true, Missing: decision.MissingIsZero}
	c.named = c.named[:0]
	c.isPaid = false
	limits := takes.Limits(&c.req)
	if limits == nil {
		decision.RejectionsOf(takes.Limiter).UnknownLimit(name)
		return nil, &api.Refusal{Status: http.StatusNotFound, Code: api.CodeUnknownLimit,
			Detail: fmt.Sprintf("votes are rate limited by %q, but no such limit exists; set ratings.limit in the config to a name from GET /v1/limits, as in ratings: {limit: NAME}", name)}
	}
	if len(c.Keys) == 0 {
		return limits, nil
	}
	for name, value := range c.Keys {
		if err := c.named.Add(name, value); err != nil {
			return nil, err
		}
	}
	var known []string
	for _, l := range limits {
		known = append(known, l.Keys...)
	}
	slices.Sort(known)
	return limits, c.named.Only("key", slices.Compact(known))
}

// Key implements decision.KeySource. Each part comes from the ballot's keys, or else from the
// request. The payer stands in for the others.
func (c *Call) Key(l *limiter.Limit) (k key.Key, err error) {
	payer := cmp.Or(c.Payer, c.Rater)
	parts := key.Parts(l.KeySpec)
	values := make([]string, 0, key.MaxParts)
	var hasAny, lacksAddress bool
	for i := range parts {
		value := c.named.Value(l.Keys[i])
		if value == "" && c.Sender != nil && parts[i].Source != key.None {
			if value, err = c.Sender.KeyPart(&parts[i]); err != nil {
				return k, err
			}
		}
		hasAny = hasAny || value != ""
		lacksAddress = lacksAddress || value == "" && parts[i].Source == key.IP
		values = append(values, cmp.Or(value, payer))
	}
	switch {
	case hasAny:
		k, err = key.FromValues(l.KeySpec, values, nil)
		if lacksAddress {
			err = nil // the payer need not be an address
		}
	case key.Fits(l.KeySpec, payer) || payer == "":
		k, err = key.FromPath(l.KeySpec, payer)
	default:
		k, err = key.FromPath(l.KeySpec, string(key.Append(nil, values...)))
	}
	if err = cmp.Or(err, key.Validate(k.Bucket)); err != nil {
		return k, api.Refuse("%s: %v", l.Name, err)
	}
	return k, nil
}

// pay takes from all voting limits, or from none.
func (c *Call) pay(takes *decision.Service) error {
	if err := takes.Do(&c.req, &c.Result); err != nil {
		return err
	}
	c.isPaid = c.Result.Allowed
	return c.Result.Err()
}

// payIfPossible is for the withdrawal of a stored vote, which is never denied, not even to a blocked
// payer. It reads the buckets first, because a denial would be logged, and could start a lockout.
func (c *Call) payIfPossible(takes *decision.Service) error {
	if err := c.allowUnpaid(takes); err != nil {
		return err
	}
	for i, a := range c.Result.Asks() {
		if !takes.Limiter.Predict(&c.Result.Buckets[i], a.Key).Allowed {
			return nil
		}
	}
	if c.pay(takes) != nil || !c.isPaid {
		return c.allowUnpaid(takes)
	}
	return nil
}

// allowUnpaid allows the vote, and only reads its buckets.
func (c *Call) allowUnpaid(takes *decision.Service) error {
	if err := takes.Prepare(&c.req, &c.Result); err != nil {
		return err
	}
	c.Result.Allowed = true
	asks := c.Result.Asks()
	for i := range asks {
		a := &asks[i]
		a.Allowed, a.Cost = true, 0
		a.Blocked, a.TooLarge = false, false
	}
	takes.Refresh(&c.Result)
	for i := range asks {
		if asks[i].IsChain() {
			limiter.ReadChain(takes.Limiter, &asks[i])
		}
	}
	return nil
}

// refund returns the tokens of a vote that was not recorded. If that fails, the payer loses them.
func (c *Call) refund(takes *decision.Service) {
	if c.isPaid {
		_ = takes.Refund(&c.req, &c.Result)
	}
}
