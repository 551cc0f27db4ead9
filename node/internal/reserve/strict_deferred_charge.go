package reserve

import (
	"math"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
)

// A charge, or the take of an unlimited customer, cannot be denied. A node that cannot reach a
// leader records it as unpaid, and changes no strict bucket. The record is journaled and gossiped.
// The leader later charges the bucket for it, unless another attempt of the same request has
// already counted. In this file, callers hold mu.

// leaderStamp is the stamp of the attempts that a leader has made. A stamp is a number in the ID of
// an attempt, which ranks the attempts of a retried request so that only one counts. Only a refund
// has a higher stamp: see compareAttempts.
const leaderStamp = math.MaxUint32 - 1

// ownStamp returns the stamp for the attempts that this table records: leaderStamp in the leader's
// working copy, and 0 elsewhere.
func (r *Reservations) ownStamp() uint64 {
	if r.draft != nil {
		return leaderStamp
	}
	return 0
}

// leavesUnpaid reports whether this table must record the limiter.Ask as unpaid, because it needs a
// strict bucket, which only the leader may change.
func (r *Reservations) leavesUnpaid(a *limiter.Ask) bool {
	if r.draft != nil || a.Exempt {
		return false
	}
	return a.Limit.Strict || a.IsChain() && a.Chain.ReachesStrict
}

// isUnpaidTake reports whether one limit's part of a take or a reservation is for an unlimited
// customer, and has to be left for the leader to charge.
func (r *Reservations) isUnpaidTake(a *limiter.Ask) bool {
	return a.Limit.Unlimited && !a.Limit.InFlight && r.leavesUnpaid(a)
}

// draw is like limiter.Limiter.DrawHere, but takes no tokens for the elements of asks that are left
// for the leader to charge (see isUnpaidTake).
func (r *Reservations) draw(asks []limiter.Ask) bool {
	costs := make([]int64, 0, usualParts)
	for i := range asks {
		costs = append(costs, 0)
		if r.isUnpaidTake(&asks[i]) {
			costs[i], asks[i].Cost = asks[i].Cost, 0
		}
	}
	allowed := r.locked.DrawHere(asks)
	for i, cost := range costs {
		asks[i].Cost += cost
		noteOverflow(&asks[i])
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

// isUnpaid reports whether a take or a charge was created by recordUnpaid, and has been neither
// paid nor voided since.
func (rec *reservation) isUnpaid() bool {
	if rec.Request != reservations.Take && rec.Request != reservations.Charge {
		return false
	}
	return rec.stamp() == 0 && rec.Net() == 0 && !rec.isLink() && !rec.isFinal()
}

// adopt lets the leader take over an unpaid record. It voids the record and, unless an attempt of
// the same request already has a stamp, creates a copy with leaderStamp. It returns that copy, or
// else the voided record. Without the stamp, an unpaid attempt that arrives later could outrank and
// void the one that has been paid.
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
