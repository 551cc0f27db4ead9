package decision

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/request/key"
)

// A limit with count_when takes nothing when a request is decided. Prepare marks the asks whose
// condition the request matches. They are counted after the decision, or when the response is observed.

func isBan(l *limiter.Limit) bool { return l.CountWhen != nil }

// KeyGuesser is implemented by a KeySource that makes up a key if the request lacks one.
type KeyGuesser interface {
	IsGuess(l *limiter.Limit, bucket string) bool
}

// skipsBans reports whether the request leaves out the limits with count_when. A group's charge or
// credit does, or a success would cancel a guess.
func (req *Request) skipsBans(limits []*limiter.Limit) bool {
	return (req.Op == Charge || req.Op == Credit) && isGroup(req, limits)
}

// markCounting sets res.counting for a prepared take or reservation.
func (req *Request) markCounting(res *Result) {
	asks := res.Asks()
	for i := range asks {
		a := &asks[i]
		if !isBan(a.Limit) || a.Exempt || a.Report {
			continue
		}
		guesser, mayGuess := req.Source.(KeyGuesser)
		if match.Counts(a.Limit.Rule, &match.Request{Attributes: req.Attributes}) && (!mayGuess || !guesser.IsGuess(a.Limit, a.Key)) {
			res.counting |= 1 << i
		}
	}
}

// count counts a decided request in the limits that count allowed requests or denials. A retry with
// an idempotency key has been counted before.
func (s *Service) count(res *Result) {
	if res.counting == 0 || res.Key == KeyAgain {
		return
	}
	cause := denials.Cause{By: denials.ByRequest, Request: res.request}
	if !res.Allowed {
		cause.By = denials.ByDenial
	}
	asks := res.Asks()
	for i := range asks {
		if a := &asks[i]; res.counting&(1<<i) != 0 && res.matches(a.Limit.CountWhen) {
			s.Limiter.Count(a.Limit, a.Key, cause)
		}
	}
}

// matches reports whether the outcome of a request is one that c counts.
func (r *Result) matches(c *crdt.CountWhen) bool {
	if c.DeniedBy == nil {
		return r.Allowed && c.Statuses == nil
	}
	return r.Reason == api.ReasonRateLimited &&
		slices.ContainsFunc(r.Asks(), func(a limiter.Ask) bool { return isUsedUp(&a) && slices.Contains(c.DeniedBy, a.Limit.Name) })
}

// isUsedUp reports whether an ask was denied because its own key has used up the limit. That
// excludes an overflow bucket, and tokens that a partition withholds.
func isUsedUp(a *limiter.Ask) bool {
	lacksTokens := crdt.Milli(max(1, a.Cost))*crdt.Token > a.Level+a.Limit.Withheld
	return ReasonOf(a) == api.ReasonRateLimited && !a.Shared && (a.LockedFor > 0 || lacksTokens)
}

// Watch is a bucket that counts the response to a request, if it has one of the limit's statuses.
type Watch struct {
	Limit *limiter.Limit
	Key   string
	cause denials.Cause
}

// Watches returns the buckets that may count the response to an allowed request, or nil. The result
// stays valid when r is reused.
func (s *Service) Watches(r *Result) (all []Watch) {
	r.eachWatch(func(a *limiter.Ask) {
		cause := s.Limiter.Denials().Keep(denials.Cause{Request: r.request})
		all = append(all, Watch{a.Limit, strings.Clone(a.Key), cause})
	})
	return all
}

// AppendStatuses appends the statuses with which the response to an allowed request may count, each
// once.
func AppendStatuses(statuses []string, r *Result) []string {
	r.eachWatch(func(a *limiter.Ask) { statuses = appendNew(statuses, a.Limit.CountWhen.Statuses...) })
	return statuses
}

func (r *Result) eachWatch(visit func(*limiter.Ask)) {
	if r.counting == 0 || !r.Allowed {
		return
	}
	asks := r.Asks()
	for i := range asks {
		if r.counting&(1<<i) != 0 && asks[i].Limit.CountWhen.Statuses != nil {
			visit(&asks[i])
		}
	}
}

// Report counts a response in the watches that have its status, and returns how many have counted it.
func (s *Service) Report(watches []Watch, status int) (counted int) {
	for _, w := range watches {
		w.cause.By, w.cause.Status = denials.ByStatus, status
		l := s.Limiter.Find(w.Limit.Name) // a reload or a new window may have replaced the limit
		if l != nil && isBan(l) && l.CountWhen.HasStatus(status) && s.Limiter.Count(l, w.Key, w.cause) {
			counted++
		}
	}
	return counted
}

// Observe counts the response to a request that was decided earlier, and returns how many buckets
// have counted it. req is that request. A limit whose key a described request lacks is skipped.
func (s *Service) Observe(req *Request, status int) (counted int, err error) {
	limits := s.Limits(req)
	if limits == nil {
		return 0, s.NotALimit(req)
	}
	var watches []Watch
	cause := denials.Cause{Request: req.described()}
	subject := match.Request{Attributes: req.Attributes}
	for _, l := range limits {
		if !isBan(l) || !l.CountWhen.HasStatus(status) || l.Unsupported() != nil {
			continue
		}
		if !match.Counts(l.Rule, &subject) || !l.Rule.Applies(&subject) {
			continue
		}
		k, err := req.keyFor(l)
		if err != nil && req.Attributes == nil {
			return 0, err
		}
		if err != nil || l.ExemptsCustomer(k.Parts()) {
			continue
		}
		watches = append(watches, Watch{l, k.Bucket, cause})
		for _, other := range key.Others(&k) {
			watches = append(watches, Watch{l, other.Bucket, cause})
		}
	}
	return s.Report(watches, status), nil
}
