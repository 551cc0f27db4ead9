package decision

import (
	"slices"

	"github.com/openclaw/edge/node/internal/limiter"
)

// A strict limit cannot deny a charge, or the take of an unlimited customer, so these succeed
// without a leader. Their responses say whether the usage is in the log.

// Applied returns the value of the response field "applied". For a charge on a strict limit, or a
// strict take of an unlimited customer, it says whether the usage is committed to the Raft log. It
// is nil for all other requests.
func Applied(res *Result) *bool { return res.applied }

// KeysWithoutBucket returns the keys that have no bucket in the window of l, but may have top-ups,
// a lockout, or usage that the leader of strict limits has yet to charge.
func (s *Service) KeysWithoutBucket(l *limiter.Limit) []string {
	keys := append(s.Limiter.IdleGrantees(l), s.Limiter.IdleLockouts(l)...)
	if !l.InFlight && s.Reservations != nil {
		keys = append(keys, s.Reservations.KeysOnlyInRecords(l)...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// noteApplied sets res.applied for an operation with an idempotency key, if it is a strict charge
// or the strict take of an unlimited customer.
func (s *Service) noteApplied(op *limiter.Operation, res *Result) {
	if !op.Allowed || !s.Limiter.HasStrict() {
		return
	}
	isCharge := op.Kind == limiter.OpCharge && res.HasStrict()
	if isCharge || op.Kind == limiter.OpTake && unlimitedBuckets(res) != nil {
		res.applied = new(!s.Reservations.IsUnpaid(op))
	}
}

// unlimitedBuckets returns the strict buckets that have counted a take, although they have no cap
// for its customer.
func unlimitedBuckets(res *Result) (buckets []limiter.Ask) {
	asks := res.Asks()
	for i := range asks {
		if a := &asks[i]; a.Limit.Strict && a.Limit.Unlimited && !a.Exempt {
			buckets = append(buckets, limiter.Ask{Key: a.Key, Deadline: a.Deadline, Decision: limiter.Decision{Limit: a.Limit}})
		}
	}
	return buckets
}

// commitUnlimited commits strict takes of unlimited customers to the Raft log, and records in each
// Result.applied whether that succeeded. It handles the takes without an idempotency key, which
// this node has already counted. It sends the leader the buckets rather than the takes, because
// merging a bucket twice is harmless. If a forwarded take got no response, this node could not tell
// whether to count it or to drop it.
func (s *Service) commitUnlimited(takes ...*Result) {
	if !s.Limiter.HasStrict() {
		return
	}
	var buckets []limiter.Ask
	var applied *bool
	for _, res := range takes {
		own := unlimitedBuckets(res)
		switch {
		case own == nil || !res.Allowed:
		case limiter.NeedsCoordinator(res.Asks()): // the leader has decided the whole take, so it is already committed
			res.applied = new(true)
		default:
			if applied == nil {
				applied = new(bool)
			}
			res.applied = applied
			buckets = append(buckets, own...)
		}
	}
	if applied != nil {
		*applied = s.Limiter.Share(buckets, nil)
	}
}

// commitAllUnlimited is commitUnlimited for the takes of a batch.
func (s *Service) commitAllUnlimited(parts []Result) {
	if !s.Limiter.HasStrict() {
		return
	}
	takes := make([]*Result, 0, 16)
	for i := range parts {
		takes = append(takes, &parts[i])
	}
	s.commitUnlimited(takes...)
}
