package reserve

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve/estimate"
)

// The usage of a spending chain is split by confirmed usage: an open estimate does not decide which
// quota pays, and a settlement has no claim on the quotas that held its estimate. See "Spending
// chains" in DESIGN.md. Callers hold mu, unless limiter.Estimates says otherwise.

// splitsByConfirmed reports whether these rules apply to the chain that starts at l. They do not
// if a quota forgets the usage of its previous window, whose end would then leave usage unbilled.
func (r *Reservations) splitsByConfirmed(l *limiter.Limit) bool {
	if l == nil || l.Then == "" {
		return false
	}
	chain := r.Takes.InForce().AppendChain(make([]*limiter.Limit, 0, crdt.MaxChain), l)
	forgetsWindows := slices.ContainsFunc(chain, func(l *limiter.Limit) bool { return l.Window != crdt.Lifetime && l.Previous() == nil })
	return !forgetsWindows
}

// estimates implements limiter.Estimates.
type estimates struct{ r *Reservations }

func (e estimates) Lock()   { e.r.mu.Lock() }
func (e estimates) Unlock() { e.r.mu.Unlock() }

func (e estimates) MayHold(first *limiter.Limit, key string) bool {
	r, base := e.r, e.r.committed()
	if r.held.Load()+base.held.Load() == 0 {
		return false
	}
	chain := r.Takes.InForce().AppendChain(make([]*limiter.Limit, 0, crdt.MaxChain), first)
	holds := func(l *limiter.Limit) bool { return r.shares.held(l.Name, key)+base.shares.held(l.Name, key) > 0 }
	return slices.ContainsFunc(chain, holds) && r.splitsByConfirmed(first)
}

func (e estimates) MayPassOn(l *limiter.Limit, key string) bool {
	r, base := e.r, e.r.committed()
	if r.held.Load()+base.held.Load() == 0 {
		return false
	}
	return r.shares.held(l.Name, key)+base.shares.held(l.Name, key) > 0 && r.splitsByConfirmed(l)
}

func (e estimates) Held(l *limiter.Limit, key string) crdt.Milli {
	return e.r.estimated(l, key, nil)
}

func (e estimates) Reserved(l *limiter.Limit, key string) crdt.Milli {
	return crdt.Milli(e.r.Reserved(l, key)) * crdt.Token
}

func (e estimates) Keys(l *limiter.Limit) []string { return e.r.shares.appendKeys(nil, l.Name) }

// endedWindow returns the window of a portion's quota in which a reservation was made, if that has
// ended since and is still kept, or else nil.
func (r *Reservations) endedWindow(head *reservation, p *portion) *limiter.Limit {
	if p.limit == nil || head.Request != reservations.Reserve || p.held > 0 {
		return nil
	}
	before := p.limit.Previous()
	if before == nil || head.made() < before.Start().Unix() || head.made() >= p.limit.Start().Unix() {
		return nil
	}
	rec := r.shareRecord(head, p.Limit)
	if p.past > 0 && (rec.inOverflow() || r.locate(p.limit, rec) != estimate.Previous) {
		return nil
	}
	return before
}

// roomIn returns what confirmed usage has left of a quota's ended window.
func (r *Reservations) roomIn(ended *limiter.Limit, head *reservation, p *portion) int64 {
	numbers := p.limit.For(head.Key)
	if numbers.Unlimited {
		return crdt.MaxUsed
	}
	b := r.Takes.LookAt(ended, head.Key)
	room := numbers.Base() + b.ToppedUp - b.Used + r.estimated(ended, head.Key, r.peek(shareID(head, p.Limit)))
	if p.past > 0 {
		room += crdt.Milli(max(0, r.shareRecord(head, p.Limit).Net())) * crdt.Token
	}
	return room.Whole()
}

// moveToEndedWindows follows the payment of a split. That has counted each quota's usage in the
// ended window up to the quota's share of the estimate, and the rest in the current one. The split
// may have put more or less into the ended window.
func (r *Reservations) moveToEndedWindows(head *reservation, portions []portion) {
	for _, p := range portions {
		if p.ended != nil {
			more := p.usedBefore - min(p.Used, p.Reserved)
			r.Takes.AdjustPrevious(p.Limit, head.Key, more, time.Unix(head.made(), 0))
			r.Takes.AdjustAt(p.limit, head.Key, -more)
		}
	}
}
