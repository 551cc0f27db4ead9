package limiter

import (
	"net/http"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/store"
)

// A charge reports usage that has already happened, so it cannot be denied. Usage beyond the
// capacity becomes a debt. A credit reverses a take or a charge.

// MayCharge returns an error if l cannot be charged because this node does not know the cluster's
// time of day yet. With a wrong clock, charging a quota could start a future window, which a take
// would refuse to start. A strict limit needs the time too, to account for how long the node was
// stopped.
func (n *Limiter) MayCharge(l *Limit) error {
	if l == nil || l.Window == crdt.NoWindow && !l.Strict || n.KnowsTime() {
		return nil
	}
	return &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Again: true,
		Detail: "this node has not learned the cluster time yet, so it cannot determine the current window or refill of " + l.Name + "; " +
			"nothing was counted; retry in a second or on another node"}
}

// creditHere credits up to a.Cost tokens to this node's copy of the bucket, and sets a.Cost to the
// number actually credited.
func (n *Limiter) creditHere(a *Ask) {
	n.start.Use()
	d := &a.Decision
	amount := crdt.Milli(d.Cost) * crdt.Token
	var given crdt.Milli
	b := n.store.Open(d.Limit, a.Key, store.Find)
	d.pass()
	// A key without a bucket gets no credit. Either it has used nothing, or its usage is in an
	// overflow bucket, which other keys share.
	if b.Bucket != nil {
		l := b.Limit
		r := l.Reading()
		if l.Sliding > 0 && a.TakenAt != 0 {
			given = refundTake(&b, amount, a.TakenAt)
		} else {
			given = b.Refund(&l.Definition, r, amount, b.OwnSlot())
		}
		if given > 0 {
			n.noteCredit(&b)
		}
		d.Limit = l
		d.Level = b.LevelAt(&l.Definition, r)
	}
	b.Close()
	d.Cost = int64((given + crdt.Token - 1) / crdt.Token)
	n.waitsOf(d, a.Key)
}

// Adjust adds the parameter more, in tokens, to a key's usage. A positive value is charged even if
// the bucket has fewer tokens left. A negative value is credited, up to the current usage. Adjust
// does nothing if the limit has been removed.
func (n *Limiter) Adjust(name, key string, more int64) { n.AdjustAt(n.Find(name), key, more) }

// AdjustAt is Adjust for a limit that the caller has just looked up. It does nothing if l is nil.
// It reports whether a charge went to an overflow bucket, and how many whole tokens of it fit
// there, or into a ban.
func (n *Limiter) AdjustAt(l *Limit, key string, more int64) (fitted int64, overflowed bool) {
	n.start.Use()
	if l == nil || more == 0 || more > 0 && l.Exempts(key) {
		return 0, false
	}
	if l.Strict && n.KnowsTime() { // start the clock first, or the refill for this node's downtime would repay the charge
		n.refill.StartSteady(n.Now())
	}
	l = l.For(key)
	more = max(-crdt.MaxUsed, min(more, crdt.MaxUsed))
	if l.CountWhen != nil && more > 0 {
		return n.chargeBan(l, key, more, denials.Cause{By: denials.ByCharge}).Whole(), false
	}
	charged, ok := n.adjust(l, key, more)
	if !ok && more > 0 { // no memory for the bucket: charge the key's overflow bucket instead
		n.cfg.Dropped.Record(dropped.ChargeNoMemory, "limit", l.Name)
		key = limit.OverflowKey(key)
		charged, _ = n.adjust(l.For(key), key, more)
		if charged.Whole() < more {
			n.store.NoteLoss(l)
		}
	}
	return charged.Whole(), limit.IsOverflow(key)
}

// AdjustPrevious is like Adjust for the previous window of a quota. It does nothing if the quota
// does not keep that window, or if the given time is before the window's start.
func (n *Limiter) AdjustPrevious(name, key string, more int64, at time.Time) {
	n.start.Use()
	l := n.Find(name)
	if l == nil || more == 0 || l.Previous() == nil || at.Before(l.Previous().Start()) {
		return
	}
	if _, ok := n.adjust(l.Previous(), key, more); !ok && more > 0 {
		n.cfg.Dropped.Record(dropped.ChargeNoMemory, "limit", name)
		n.store.NoteLoss(l.Previous())
	}
}

// adjust charges a bucket if the parameter more is positive, up to the maximum debt, and credits
// the bucket if it is negative. ok is false if there is no memory for the bucket.
func (n *Limiter) adjust(l *Limit, key string, more int64) (charged crdt.Milli, ok bool) {
	most := l.MostUsed()
	if limit.IsOverflow(key) { // a debt would deny the other keys that share the bucket
		most = l.Capacity - l.Withheld
	}
	r := l.Reading()
	amount := crdt.Milli(more) * crdt.Token
	mode := store.Create
	if l.DeniesNewKeys() { // it has no overflow buckets to fall back on
		mode = store.Admit
	}
	b := n.store.Open(l, key, mode)
	defer b.Close()
	if b.Bucket == nil {
		return 0, false
	}
	if more < 0 {
		refund(&b, -amount)
	} else {
		b.Advance(&l.Definition, r)
		if l.IsPresent() { // a past window has no later takes
			b.DiscardSurplus()
		}
		used := b.Used()
		if l.Sliding > 0 && (l.Shadow || limit.IsOverflow(key)) { // these buckets have no debt, so their window can hold more than Used reports
			used = max(used, b.InWindow())
		}
		charged = min(amount, max(0, most-used))
		b.Charge(&l.Definition, r, charged, b.OwnSlot())
	}
	return charged, true
}

// CheckTopUp returns an error if l does not accept a top-up of the given number of tokens. l must
// include the key's earlier top-ups, as the Limit in the result of LookAt does.
func (n *Limiter) CheckTopUp(l *Limit, tokens int64) error {
	most := crdt.MaxCapacity.Whole()
	switch {
	case l.Sliding > 0:
		return api.Refuse("%s has a sliding window, which top-ups do not support; change the customer's plan or set an override instead", l.Name)
	case l.Steps():
		return api.Refuse("%s has a window shorter than a minute, which top-ups do not support; change the customer's plan instead", l.Name)
	case l.InFlight || l.Window == crdt.NoWindow:
		return api.Refuse("top-ups apply only to quotas, and limit %q is not a quota; change the customer's plan instead", l.Name)
	case tokens <= 0 || tokens > most:
		return api.Refuse("a top-up must be 1 to %d tokens, not %d", most, tokens)
	case tokens > most-l.ToppedUp().Whole():
		return api.Refuse("top-ups cannot exceed %d tokens per window, and this key already has %d", most, l.ToppedUp().Whole())
	}
	return n.MayCharge(l)
}
