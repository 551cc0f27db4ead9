package decision

import (
	"slices"
	"strings"
	"unsafe"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
)

// price sets the cost of an ask, which is the request's take from one limit. It also applies the
// capacity and rate that the caller has supplied, if any.
func (s *Service) price(req *Request, res *Result, a *limiter.Ask) (err error) {
	if a.Limit.Shadow { // resolve has already checked the enforced limits
		if err := a.Limit.Unsupported(); err != nil {
			return err
		}
	}
	if a.Limit.Sized() {
		if err := s.size(req, res, a); err != nil {
			return err
		}
	}
	a.Cost, err = req.costOf(a.Limit, res)
	return err
}

// size gives an ask's limit the capacity and rate that the caller supplied. Each rate has its own
// bucket, so it also adds the rate to the ask's key.
func (s *Service) size(req *Request, res *Result, a *limiter.Ask) error {
	customer := a.Key
	l := a.Limit.Clamped(limit.Size{Capacity: crdt.MaxCapacity})
	switch {
	case req.badSize != nil:
		return req.badSize
	case req.HasSize && req.Clamp:
		l = l.Clamped(req.Size)
	case req.HasSize:
		var err error
		if l, err = l.In(req.Size); err != nil {
			return err
		}
	}
	start := len(res.keys)
	res.keys = limit.AppendSized(res.keys, customer, l.Rate)
	a.Limit = l
	a.Key = unsafe.String(&res.keys[start], len(res.keys)-start) // these bytes are not overwritten until res is reused
	if req.Op == Read && !req.HasSize {
		return s.needsSize(l, customer)
	}
	return nil
}

// needsSize rejects a read that gives no size if the customer has used tokens at a rate other than
// the limit's maximum. Each rate has its own bucket, so the read would show the bucket of the
// maximum rate, which would wrongly look unused.
func (s *Service) needsSize(largest *limiter.Limit, customer string) error {
	for _, rate := range largest.Rates() {
		l := largest.Clamped(limit.Size{Capacity: largest.Capacity, Rate: rate})
		if l.Rate == largest.Rate {
			continue
		}
		if used := s.Limiter.LookAt(l, l.SizedKey(customer)).Used; used > 0 {
			return api.Refuse("%s is sized by its callers, and this key has used %v tokens at a refill rate of %v; to read that bucket, add capacity=N and refill_rate=%v",
				l.Name, used.Tokens(), rate, rate)
		}
	}
	return nil
}

// costOf returns what a request costs one of its limits.
func (req *Request) costOf(l *limiter.Limit, res *Result) (int64, error) {
	all := res.Asks()
	switch {
	case l.InFlight && req.Op != Reserve && req.Op != Read:
		return 0, l.MustGiveBack()
	case l.InFlight:
		return 1, nil
	case req.Op == Reset, req.Op.takes() && isBan(l):
		return 0, nil
	case req.Missing == MissingIsCost:
		return req.cost(), nil
	case l.Amount == "" && req.Op == Credit && slices.ContainsFunc(all, func(a limiter.Ask) bool { return a.Limit.Amount != "" }):
		return 0, nil // a credit that names amounts does not affect limits that count requests
	case l.Amount == "":
		return req.cost(), nil
	}
	at := slices.IndexFunc(req.Amounts, func(a Amount) bool { return strings.EqualFold(a.Name, l.Amount) })
	givesTokens := req.HasCost && (req.Op == Credit || req.Op == TopUp) // the request has the argument "tokens"
	switch {
	case givesTokens && (at >= 0 || len(all) > 1):
		return 0, api.Refuse("tokens: %s counts %s; omit tokens and send the amount as %s", req.Name, l.Amount, l.Amount)
	case at >= 0:
		return req.Amounts[at].Value, nil
	case req.HasCost && len(all)+res.skipped == 1:
		return req.Cost, nil
	case req.Missing == MissingIsZero || req.Op == Credit || req.Op == Read || req.maySkip(l):
		return 0, nil
	// If the group has only one enforced limit, the cost is that limit's amount. Adding shadow
	// limits or bans to a group thus does not break its callers.
	case req.HasCost && len(slices.DeleteFunc(slices.Clone(enforced(req.Set.Named(req.Name), nil)), isBan)) == 1:
		return req.Cost, nil
	}
	return 0, missingAmount(l.Amount)
}

func missingAmount(name string) error {
	return api.Refuse("%s is missing; add %s=N (in JSON, a field of that name), where N is the amount and can be 0", name, name)
}
