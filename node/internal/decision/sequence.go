package decision

import (
	"github.com/openclaw/edge/node/internal/limiter"
)

// TakeEach executes prepared takes in order. Each is allowed or denied on its own, but those of
// strict limits share one wait for the leader. So a ban that one take starts applies to the next,
// unless a strict take precedes them.
func (s *Service) TakeEach(parts []Result) {
	finish := func(p *Result) {
		p.conclude(p.Allowed)
		LogDenials(s, p)
		s.count(p)
	}
	s.Limiter.Prefetch(len(parts), func(i int) []limiter.Ask { return parts[i].Asks() })
	finished := 0
	s.Limiter.DrawEach(func(yield func([]limiter.Ask, *bool) bool) {
		for i := range parts {
			if !yield(parts[i].Asks(), &parts[i].Allowed) {
				return
			}
			if finished == i && !parts[i].HasStrict() { // it has not been queued for the leader
				finish(&parts[i])
				finished++
			}
		}
	})
	for i := finished; i < len(parts); i++ {
		finish(&parts[i])
	}
	s.commitAllUnlimited(parts)
}

// HasStrict reports whether one of the limits is strict.
func (r *Result) HasStrict() bool {
	asks := r.Asks()
	for i := range asks { // slices.ContainsFunc would copy each
		if asks[i].Limit.Strict || asks[i].Chain.ReachesStrict {
			return true
		}
	}
	return false
}

// CreditAll executes prepared credits as one operation. req is any of them: they must have the same
// Caller and Key.
func (s *Service) CreditAll(req *Request, parts []*Result) error {
	var asks []limiter.Ask
	for _, p := range parts {
		asks = append(asks, p.Asks()...)
	}
	var all Result
	all.reset(len(asks))
	copy(all.Asks(), asks)
	if err := s.Execute(req, &all); err != nil {
		return err
	}
	asks = all.Asks()
	for _, p := range parts {
		asks = asks[copy(p.Asks(), asks):]
		p.Allowed = true
	}
	return nil
}

// ChargeHere applies a prepared charge to this node's buckets. Pass its asks to Limiter.Share
// afterward, alone or with those of other charges.
func (s *Service) ChargeHere(req *Request, res *Result) {
	asks := res.Asks()
	for i := range asks {
		switch a := &asks[i]; {
		case a.IsChain():
			s.Limiter.ChargeChain(a)
		case a.Exempt:
		case isBan(a.Limit) && a.Cost > 0:
			s.Limiter.ChargeBan(req.Set.Find(a.Limit.Name), a.Key, a.Cost, res.request)
		default:
			s.Limiter.AdjustAt(req.Set.Find(a.Limit.Name), a.Key, a.Cost)
		}
	}
}
