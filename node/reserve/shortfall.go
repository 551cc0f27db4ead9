package reserve

import (
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/limiter"
)

// A refund stops at a usage of zero, so it returns less than its take if a reset or credit came in between. That shortfall has a record for each
// quota, which moves no tokens, so that a repeated refund reports the same amounts on any node. In this file, callers hold mu.

func shortfallID(refund Part, limit string) Part { return xorLimit(refund, "shortfall "+limit) }

// paidShares returns what each limit has paid for a take.
func paidShares(take *reservation) []reservations.Share {
	if take.Split != nil {
		return take.Split.Shares
	}
	used, _ := take.Used()
	return []reservations.Share{{Limit: take.Limit, Used: used}}
}

// recordShortfalls is called just before a refund voids a take, which may be nil.
func (r *Reservations) recordShortfalls(refund Part, take *reservation, now int64) {
	if take == nil || take.Request != reservations.Take || take.Void || take.Apart {
		return
	}
	for _, s := range paidShares(take) {
		l, rec := r.Takes.Find(s.Limit), take
		if s.Limit != take.Limit {
			rec = r.find(linkID(take.ID, s.Limit))
		}
		if l == nil || rec == nil {
			continue
		}
		if short := r.shortfall(l, rec, s.Used); short > 0 {
			a := limiter.Ask{Key: rec.Key, Decision: limiter.Decision{Limit: l, Cost: short}}
			r.record(r.getOrCreate(shortfallID(refund, s.Limit), reservations.Refund, now), &a, source{}, 0)
		}
	}
}

// shortfall returns how many of a take's tokens its quota no longer holds. Open estimates do not count, as they may come back anyway.
func (r *Reservations) shortfall(l *limiter.Limit, take *reservation, tokens int64) int64 {
	if !r.isInWindow(l.For(take.Key), take.made(), take.source()) {
		l = l.Previous()
	}
	if l == nil || r.isSetAside(l, take.source()) {
		return 0
	}
	switch _, b := r.Takes.CopyBucket(l, take.Key); {
	case !b.IsQuota():
		return 0
	case b.ResetAt() >= take.TakenAt():
		return tokens
	case max(b.EpochAt(), b.CreditedAt()) < take.TakenAt() && !b.KeepsSurplus(r.Takes.Now().UnixMilli()): // any missing usage is on its way
		return 0
	}
	used, _ := r.confirmedUsage(l, take.Key)
	return max(0, tokens-used.Whole())
}

// reportRefund sets the amounts of an ask to what a refund has returned of a take, and returns the records of its shortfalls.
func (r *Reservations) reportRefund(a *limiter.Ask, refund Part, take *reservation) (parts []Part) {
	returned := reservation{Reservation: reservations.Reservation{Estimate: take.Estimate}}
	split := new(reservations.Split)
	for _, s := range paidShares(take) {
		if rec := r.find(shortfallID(refund, s.Limit)); rec != nil {
			short, _ := rec.Used()
			s.Used, parts = max(0, s.Used-short), append(parts, rec.ID)
		}
		split.Shares = append(split.Shares, s)
	}
	if a.Cost = split.Total().Used; take.Split != nil {
		returned.Split = split
	}
	returned.Settle(a.Cost)
	a.Chain.Spent, a.Chain.Former = r.spentBy(&returned), r.formerShares(&returned)
	return parts
}
