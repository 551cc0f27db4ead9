package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/limiter"
)

// A refund stops at a usage of zero, so it returns less than its take if a reset or credit came in between. That shortfall has a record for each
// quota, so that a repeated refund reports the same amounts on any node. Open estimates would keep the usage above zero, and be canceled too.
// Then the record charges the shortfall first. In this file, callers hold mu.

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
		r.recordShortfall(shortfallID(refund, s.Limit), l, rec, s.Used, now)
	}
}

// recordShortfall records how many of a take's tokens its quota no longer holds.
func (r *Reservations) recordShortfall(id Part, l *limiter.Limit, take *reservation, tokens, now int64) {
	if !r.isInWindow(l.For(take.Key), take.made(), take.source()) {
		l = l.Previous()
	}
	if l == nil || r.isSetAside(l, take.source()) {
		return
	}
	a, from, charged := limiter.Ask{Key: take.Key, Decision: limiter.Decision{Limit: l, Cost: tokens}}, source{}, int64(0)
	_, b := r.Takes.CopyBucket(l, take.Key)
	if l.Sliding > 0 {
		if b.ResetAt() >= take.TakenAt() || r.Takes.Now().Sub(time.UnixMilli(take.TakenAt())) >= l.Sliding {
			r.record(r.getOrCreate(id, reservations.Charge, now), &a, from, 0)
		}
		return
	}
	creditedAt := max(b.EpochAt(), b.CreditedAt())
	mayLack := creditedAt >= take.TakenAt() || l.Strict && creditedAt > 0 || b.KeepsSurplus(r.Takes.Now().UnixMilli())
	if !b.IsQuota() || !mayLack { // any missing usage is on its way
		return
	}
	if b.ResetAt() < take.TakenAt() {
		used, _ := r.confirmedUsage(l, take.Key)
		a.Cost = max(0, tokens-used.Whole())
		if used < b.Used() && l.IsPresent() {
			from, charged = r.sourceOf(l, take.Key, now), a.Cost
			r.Takes.AdjustAt(l, take.Key, charged)
		}
	}
	r.record(r.getOrCreate(id, reservations.Charge, now), &a, from, charged) // even 0, which voids that of an earlier attempt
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
	a.Cost = split.Total().Used
	if take.Split != nil {
		returned.Split = split
	}
	returned.Settle(a.Cost)
	a.Chain.Spent, a.Chain.Former = r.spentBy(&returned), r.formerShares(&returned)
	return parts
}
