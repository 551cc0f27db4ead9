package httpapi

import (
	"strconv"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/view"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
)

// appendChainTerms appends the equivalent of rendered.terms for a spending chain. It cannot be
// precomputed, because the sums differ between customers.
func (s *API) appendChainTerms(b []byte, t decision.Terms) []byte {
	b = strconv.AppendFloat(append(b, `,"capacity":`...), t.Base().Tokens(), 'f', -1, 64)
	b = append(b, `,"refill_rate":0`...)
	if t.ToppedUp > 0 {
		b = strconv.AppendFloat(append(b, `,"topped_up":`...), t.ToppedUp.Tokens(), 'f', -1, 64)
	}
	if t.Unlimited {
		b = append(b, `,"unlimited":true`...)
	}
	return append(b, s.rendered.Of(t.Window).window...)
}

// quotaOf returns the fields of a response that only quotas have.
func quotaOf(t decision.Terms) api.Quota {
	q := view.Quota(t.Window)
	q.Unlimited = t.Unlimited
	return q
}

// appendSpent appends the JSON field "spent", which lists the tokens that each quota of a spending
// chain has paid. It appends nothing if no chain has paid for the request.
func appendSpent(b []byte, res *decision.Result, asks []limiter.Ask) []byte {
	start := len(b)
	for i := range asks {
		if a := &asks[i]; (a.Chain.Summed || a.Chain.Former != nil) && res.Allowed {
			for name, tokens := range decision.Shares(res.Set(), a.Limit, &a.Chain.Spent, a.Chain.Former) {
				b = appendShare(b, start, name, tokens)
			}
		}
	}
	return b
}

// appendSettledSpent is appendSpent for a settlement.
func (s *API) appendSettledSpent(b []byte, parts []reserve.Settled) []byte {
	start := len(b)
	for i := range parts {
		if p := &parts[i]; p.Spent != [crdt.MaxChain]int64{} || p.Former != nil {
			set := s.Limiter.InForce()
			for name, tokens := range decision.Shares(set, set.Find(p.Estimate.Limit), &p.Spent, p.Former) {
				b = appendShare(b, start, name, tokens)
			}
		}
	}
	return b
}

// appendShare adds one quota's tokens to the JSON field "spent", which is b[start:].
func appendShare(b []byte, start int, name string, tokens int64) []byte {
	if len(b) == start {
		b = append(b, `,"spent":{`...)
	} else {
		b[len(b)-1] = ','
	}
	return append(strconv.AppendInt(append(appendString(b, name), ':'), tokens, 10), '}')
}
