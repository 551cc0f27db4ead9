package reserve

import (
	"math"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/limiter"
)

// A charge, or the take of an unlimited customer, cannot be denied. A node that cannot reach a leader records it as unpaid, and changes no strict
// bucket. The record is journaled and gossiped. The leader later charges the bucket for it, unless another attempt of the same request has already
// counted. In this file, callers hold mu.

// leaderStamp marks the attempts that a leader has made. They outrank all others except refunds: see compareAttempts.
const leaderStamp = math.MaxUint32 - 1

// ownStamp returns the stamp of the attempts that this table makes.
func (r *Reservations) ownStamp() uint64 {
	if r.draft != nil {
		return leaderStamp
	}
	return 0
}

// leavesUnpaid reports whether an ask needs a bucket that only the leader may change.
func (r *Reservations) leavesUnpaid(a *limiter.Ask) bool {
	if r.draft != nil || a.Exempt {
		return false
	}
	return a.Limit.Strict || a.IsChain() && a.Chain.ReachesStrict
}

// isUnpaidTake reports whether an ask of a take or a reservation is for an unlimited customer, and has to be left for the leader to charge.
func (r *Reservations) isUnpaidTake(a *limiter.Ask) bool {
	return a.Limit.Unlimited && !a.Limit.InFlight && r.leavesUnpaid(a)
}

// draw is like limiter.Limiter.DrawHere, but takes nothing for the asks that stay unpaid.
func (r *Reservations) draw(asks []limiter.Ask) bool {
	costs := make([]int64, 0, usualParts)
	for i := range asks {
		costs = append(costs, 0)
		if r.isUnpaidTake(&asks[i]) {
			costs[i], asks[i].Cost = asks[i].Cost, 0
		}
	}
	allowed := r.Takes.DrawHere(asks)
	for i, cost := range costs {
		asks[i].Cost += cost
		r.noteOverflow(&asks[i])
	}
	return allowed
}

// recordUnpaid completes the record of a take or a charge that has changed no bucket.
func (r *Reservations) recordUnpaid(rec *reservation, a *limiter.Ask, from source) {
	rec.Estimate = crdt.Estimate{Limit: a.Limit.Name, Key: partKey(a), Node: r.Node}
	rec.Settle(min(a.Cost, crdt.MaxUsed))
	if a.IsChain() { // the leader divides the usage among the chain's quotas later
		rec.Split = &reservations.Split{Shares: []reservations.Share{{Limit: a.Limit.Name}}}
	}
	r.open(rec, from, 0, rec.made())
	r.voidDuplicates(rec)
}

// isUnpaid reports whether a take or a charge was created by recordUnpaid, and has been neither paid nor voided since.
func (rec *reservation) isUnpaid() bool {
	if rec.Request != reservations.Take && rec.Request != reservations.Charge {
		return false
	}
	return rec.stamp() == 0 && rec.Net() == 0 && !rec.isLink() && !rec.isFinal()
}

// adopt voids an unpaid record, and creates a copy with the leader's stamp, unless a stamped attempt exists already. It returns the record to review.
// Without the stamp, an unpaid attempt that arrives later could void the one that has been paid.
func (r *Reservations) adopt(unpaid *reservation, now int64) *reservation {
	hasCounted := slices.ContainsFunc(r.attempts(unpaid.ID), func(rec *reservation) bool { return rec.stamp() != 0 })
	rec := unpaid
	if !hasCounted {
		rec = r.getOrCreate(withStamp(unpaid.ID, leaderStamp), unpaid.Request, now)
		rec.Join(&unpaid.Reservation)
		r.touch(rec, true)
	}
	unpaid.Void = true
	r.restate(unpaid, now)
	r.touch(unpaid, false)
	return rec
}
