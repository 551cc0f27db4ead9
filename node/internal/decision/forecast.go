package decision

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
)

// The queues of waiting requests use this file to inspect a request before they execute it. Nothing
// here takes tokens, counts a denial or starts a lockout.

// Forecast returns how long a prepared ask has to wait, or 0 if it fits now. The parameter ahead is
// the number of tokens that other requests will use first, and may be negative.
func (s *Service) Forecast(a limiter.Ask, ahead int64) time.Duration {
	if a.Exempt {
		return 0
	}
	want := min(max(1, a.Cost)+ahead, crdt.MaxUsed)
	if a.IsChain() {
		a.Allowed, a.Cost = false, want
		limiter.ReadChain(s.Limiter, &a)
		a.Allowed = a.Chain.Unlimited || a.Level.Whole() >= want
	} else {
		b := s.Bucket(a.Limit, a.Key)
		b.Level -= crdt.Milli(want-1) * crdt.Token // Predict tests for one token, so subtract the rest of the cost first
		a = s.Limiter.Predict(&b, a.Key)
		if a.Undecided { // the strict limit has no leader now, but one may be elected during the wait, so use the local level
			a.Undecided, a.Allowed = false, b.Level >= crdt.Token
			s.Limiter.Waits(&a.Decision)
		}
		if a.Limit.Sliding > 0 && b.Level < crdt.Token && a.ResetAfter != api.Never {
			a.ResetAfter = max(a.LockedFor, s.Limiter.SlidingWait(a.Limit, a.Key, want))
		}
	}
	if a.Allowed {
		return 0
	}
	return max(time.Millisecond, a.ResetAfter)
}

// Refundable returns the number of tokens that reservations may still give back to an ask's bucket
// or chain. That includes settlements whose refund has not been applied yet.
func (s *Service) Refundable(a limiter.Ask) (tokens int64) {
	if a.Limit.InFlight {
		return s.Reservations.Reserved(a.Limit, a.Key)
	}
	for _, part := range s.Limiter.AppendFollowers([]limiter.Ask{a}, []limiter.Ask{a}) {
		_, b := s.Limiter.CopyBucket(part.Limit, part.Key)
		if confirmed, final := s.Reservations.Confirmed(part.Limit, part.Key); !final {
			used := b.Used()
			if part.Limit.Sliding > 0 {
				used = b.InWindow()
			}
			tokens += max(0, used-confirmed+crdt.Token-1).Whole()
		}
	}
	return tokens
}

// Postpone turns a prepared result into a denial. The parameter by is the index of the ask that
// denies, and wait is the time until a retry.
func (s *Service) Postpone(res *Result, by int, wait time.Duration) {
	res.allow()
	s.Refresh(res)
	s.sumChains(res)
	a := &res.Asks()[by]
	a.Allowed = false
	a.RetryAfter, a.ResetAfter = wait, wait
	a.LockedFor = res.Buckets[by].LockedFor
	res.Allowed, res.Reason = false, api.ReasonRateLimited
}

// Identify returns the hash that identifies a prepared request with an idempotency key. All retries
// of the request have the same hash.
func (req *Request) Identify(res *Result) [12]byte { return req.hash(res.Asks()) }

// IsRetry reports whether this node has a record of an earlier attempt of a prepared request with
// an idempotency key.
func (s *Service) IsRetry(req *Request, res *Result) bool {
	op := limiter.Operation{Asks: res.Asks(), Key: req.Identify(res)}
	if op.Asks[0].Limit.Name != req.Name {
		op.Group = req.Name
	}
	return reserve.Keyed{R: s.Reservations}.Knows(&op)
}
