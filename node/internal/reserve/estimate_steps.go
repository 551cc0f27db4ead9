package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve/estimate"
	"github.com/openclaw/edge/node/internal/store"
)

// changeOf describes the change of so many more tokens, which have brought a record's account to net.
func (r *Reservations) changeOf(l *limiter.Limit, rec *reservation, net, more int64) estimate.Change {
	c := estimate.Change{
		Tokens: more, Excess: beyond(rec, net) - beyond(rec, net-more), TakenAt: rec.TakenAt(),
		IsSliding: l.Sliding > 0, IsBan: l.CountWhen != nil, IsCredit: rec.Request >= reservations.Credit,
	}
	if more > 0 {
		c.Duplicate = rec.uncorrected(net - more)
	} else if c.IsSliding { // nothing else needs the clock
		c.IsLate = net > 0 && rec.hasExpired(r.Wall().Unix())
	}
	return c
}

// execute makes one step of estimate.Plan. The key is that of the record's bucket, in the form in
// which l stores it. Caller holds mu.
func (r *Reservations) execute(l *limiter.Limit, rec *reservation, key string, s estimate.Step) {
	if s.Tokens == 0 {
		return
	}
	rec.refunds.TakenAt = s.At // a frozen record does not keep it
	switch s.Op {
	case estimate.Adjust:
		r.Takes.AdjustAt(l, key, s.Tokens)
	case estimate.Refund:
		r.Takes.Refund(l, key, -s.Tokens, &rec.refunds)
	case estimate.TakeBack:
		r.Takes.TakeBack(l, key, s.Tokens, rec.refunds)
	case estimate.RefundCarried:
		store.RefundCarried(r.Takes.Store(), l, key, toMilli(-s.Tokens))
	case estimate.AdjustPrevious:
		previous := l.Previous()
		if rec.made() < previous.Start().Unix() || !r.adjustExactly(previous, rec, s.Tokens) {
			r.Takes.AdjustPrevious(rec.Limit, key, s.Tokens, time.Unix(rec.made(), 0))
		} else if rec.Void && s.Tokens < 0 { // a reset may have cleared the take already
			r.checkPastSurplus(previous, bucketName{rec.Limit, rec.Key})
		}
	case estimate.AdjustAside:
		r.adjustAside(rec, s.Tokens)
	}
}
