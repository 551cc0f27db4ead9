package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve/estimate"
)

// A refund stops at a usage of zero, so it returns less than its take if a reset or a credit came
// in between. That shortfall is stored in a record for each limit, so that a repeated refund
// reports the same amounts on any node.
//
// If the bucket also holds the estimates of open reservations, they keep the usage above zero, and
// the refund would remove them too. In that case the shortfall is charged to the bucket first. In
// this file, callers hold mu.

func shortfallID(refund Part, limit string) Part { return xorLimit(refund, "shortfall "+limit) }

// paidShares returns what each limit has paid for a take.
func paidShares(take *reservation) []reservations.Share {
	if take.Split != nil {
		return take.Split.Shares
	}
	used, _ := take.Used()
	return []reservations.Share{{Limit: take.Limit, Used: used}}
}

// recordShortfalls calls recordShortfall for each limit that has paid for a take. It is called just
// before a refund voids the take, which may be nil.
func (r *Reservations) recordShortfalls(refund Part, take *reservation, now int64) {
	if take == nil || take.Request != reservations.Take || take.Void || take.Apart {
		return
	}
	for _, s := range paidShares(take) {
		l := r.Takes.Find(s.Limit)
		rec := take
		if s.Limit != take.Limit {
			rec = r.find(linkID(take.ID, s.Limit))
		}
		if l == nil || rec == nil {
			continue
		}
		r.recordShortfall(shortfallID(refund, s.Limit), l, rec, s.Used, now)
	}
}

// windowOfTake returns l or its previous window, whichever has counted a take, even if the key was
// reset since. Otherwise it returns nil.
func (r *Reservations) windowOfTake(l *limiter.Limit, take *reservation) *limiter.Limit {
	switch r.locateWith(l, take, neverReset) {
	case estimate.Current:
		return l
	case estimate.Previous:
		return l.Previous()
	default:
		return nil
	}
}

// recordShortfall records how many of a take's tokens its limit no longer holds.
func (r *Reservations) recordShortfall(id Part, l *limiter.Limit, take *reservation, tokens, now int64) {
	l = r.windowOfTake(l, take)
	if l == nil {
		return
	}
	a := limiter.Ask{Key: take.Key, Decision: limiter.Decision{Limit: l, Cost: tokens}}
	var from source
	var charged int64
	_, b := r.Takes.CopyBucket(l, take.bucketKey())
	if l.Window == crdt.NoWindow {
		hasLeftWindow := l.Sliding > 0 && r.Takes.Now().Sub(time.UnixMilli(take.TakenAt())) >= l.Sliding
		if b.ResetAt() >= take.TakenAt() || hasLeftWindow {
			r.record(r.getOrCreate(id, reservations.Charge, now), &a, from, 0)
		}
		return
	}
	if take.inOverflow() { // an overflow bucket is never reset or credited
		return
	}
	// A credit before the take counts too, because the refund of an even earlier take may then have
	// returned this take's tokens.
	mayLack := max(b.EpochAt(), b.CreditedAt()) > 0 || b.KeepsSurplus(r.Takes.Now().UnixMilli())
	if !b.IsQuota() || !mayLack { // without a credit or a reset, any missing usage is just not replicated yet
		return
	}
	if b.ResetAt() < take.TakenAt() {
		used, _ := r.confirmedUsage(l, take.Key)
		a.Cost = max(0, tokens-used.Whole())
		if used < b.Used() && l.IsPresent() {
			from = r.sourceOf(l, take.Key, now)
			charged = a.Cost
			r.Takes.AdjustAt(l, take.Key, charged)
		}
	}
	// Record even a shortfall of 0, because the new record cancels the shortfall that an earlier
	// attempt of this refund has recorded.
	r.record(r.getOrCreate(id, reservations.Charge, now), &a, from, charged)
}

// reportRefund sets the amounts of an ask to what a refund has returned of a take, and returns the
// records of its shortfalls.
func (r *Reservations) reportRefund(a *limiter.Ask, refund Part, take *reservation) (parts []Part) {
	returned := reservation{Reservation: reservations.Reservation{Estimate: take.Estimate}}
	split := new(reservations.Split)
	for _, s := range paidShares(take) {
		if rec := r.find(shortfallID(refund, s.Limit)); rec != nil {
			short, _ := rec.Used()
			s.Used = max(0, s.Used-short)
			parts = append(parts, rec.ID)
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
