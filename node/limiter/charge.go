package limiter

import (
	"net/http"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/dropped"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/limit"
)

// What has been used cannot be refused. Charges count it beyond the capacity, as a debt, and credits take them back.

// Charge counts tokens that have been used already, whatever is left. The error is ErrUnknownLimit or an *api.Refusal, and then nothing
// was counted. On a node, Level, Used and Debt of a spending chain are sums.
func (n *Limiter) Charge(limit, key string, cost int64) (Bucket, error) {
	a, err := n.askBucket(limit, key, cost)
	if err == nil {
		err = n.MayCharge(a.Limit)
	}
	if err != nil {
		return Bucket{}, err
	}
	if a.IsChain() && n.cfg.ChargeChain != nil {
		return n.cfg.ChargeChain(limit, key, cost)
	}
	if a.IsChain() {
		ChargeChain(n, &a)
	} else if !a.Exempt {
		n.AdjustAt(a.Limit, a.Key, a.Cost)
	}
	n.Share([]Ask{a}, nil)
	return n.LookAt(a.Limit, a.Key), nil
}

// MayCharge refuses a charge of a quota while this node does not know the time: it would begin a window that a take would not begin.
// A strict limit needs the time too, to count for how long the node was stopped.
func (n *Limiter) MayCharge(l *Limit) error {
	if l == nil || l.Window == crdt.NoWindow && !l.Strict || n.KnowsTime() {
		return nil
	}
	return &api.Refusal{Status: http.StatusServiceUnavailable, Again: true, Detail: "this node has not learned the cluster time yet, so it cannot determine the current window or refill of " + l.Name + "; nothing was counted; retry in a second or on another node"}
}

// Credit gives up to tokens back to the bucket, and no more than was used. The answer's Cost is what it gave.
func (n *Limiter) Credit(limit, key string, tokens int64) (Decision, error) {
	a, err := n.askBucket(limit, key, tokens)
	if err != nil {
		return Decision{}, err
	}
	asks := []Ask{a}
	err = n.GiveBack(OpCredit, asks)
	if n.cfg.Credited != nil {
		n.cfg.Credited(&asks[0], key, tokens, err)
	}
	return asks[0].Decision, err
}

// creditHere gives back the Cost of an ask, and sets it to what was given.
func (n *Limiter) creditHere(a *Ask) {
	d := &a.Decision
	r, amount, given := d.Limit.Reading(), crdt.Milli(d.Cost)*crdt.Token, crdt.Milli(0)
	b := n.store.Open(d.Limit, a.Key, store.Find)
	d.pass()
	if l := b.Limit; b.Bucket != nil { // otherwise nothing is used, or the usage is in an overflow bucket, which other keys share
		if l.Sliding > 0 && a.TakenAt != 0 {
			given = refundTake(&b, amount, a.TakenAt)
		} else {
			given = b.Refund(&l.Definition, r, amount, b.OwnSlot())
		}
		if given > 0 {
			n.noteCredit(&b)
		}
		d.Limit, d.Level = l, b.LevelAt(&l.Definition, r)
	}
	b.Close()
	d.Cost = int64((given + crdt.Token - 1) / crdt.Token)
	n.waitsOf(d, a.Key)
}

// Adjust counts so many tokens more as used, whatever is left, or below 0 gives them back: no more than was used. A limit that was
// removed has no bucket.
func (n *Limiter) Adjust(name, key string, more int64) { n.AdjustAt(n.Find(name), key, more) }

// AdjustAt is Adjust for a limit that the caller has just looked up. It does nothing if l is nil.
func (n *Limiter) AdjustAt(l *Limit, key string, more int64) {
	if l == nil || more == 0 || more > 0 && l.Exempts(key) {
		return
	}
	if l.Strict && !n.CaughtUp() && n.KnowsTime() { // or the time for which this node was stopped would repay the charge
		n.refill.StartSteady(n.Now())
	}
	l = l.For(key)
	more = max(-crdt.MaxUsed, min(more, crdt.MaxUsed))
	if !n.adjust(l, key, more, l.MostUsed()) && more > 0 { // no memory: it uses up what is left in the bucket that the key shares
		n.cfg.Dropped.Record(dropped.ChargeNoMemory, "limit", l.Name)
		key = limit.OverflowKey(key)
		l = l.For(key)
		n.adjust(l, key, more, l.Capacity-l.Withheld)
	}
}

// AdjustPrevious is Adjust in the previous window of a quota, if it keeps that and the window contains the given time.
func (n *Limiter) AdjustPrevious(name, key string, more int64, at time.Time) {
	l := n.Find(name)
	if l == nil || more == 0 || l.Previous() == nil || at.Before(l.Previous().Start()) {
		return
	}
	if !n.adjust(l.Previous(), key, more, l.Previous().MostUsed()) && more > 0 {
		n.cfg.Dropped.Record(dropped.ChargeNoMemory, "limit", name)
	}
}

// adjust charges a bucket up to the most that may be used of it, or credits it. false: there is no memory for it.
func (n *Limiter) adjust(l *Limit, key string, more int64, most crdt.Milli) bool {
	r, amount, mode := l.Reading(), crdt.Milli(more)*crdt.Token, store.Create
	if l.Strict { // it has no overflow buckets
		mode = store.Admit
	}
	b := n.store.Open(l, key, mode)
	defer b.Close()
	if b.Bucket == nil {
		return false
	}
	if more < 0 {
		refund(&b, -amount)
	} else {
		b.Advance(&l.Definition, r)
		if l.IsPresent() && !b.KeepsSurplus(n.Now().UnixMilli()) { // only then can a surplus pay for takes
			b.Discard()
		}
		b.Charge(&l.Definition, r, min(amount, max(0, most-b.Used())), b.OwnSlot())
	}
	return true
}

// CheckTopUp rejects a top-up that a limit cannot take. l has the key's earlier top-ups, as the limit of LookAt does.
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

// TopUp lets a key use so many tokens more of a quota, until its window ends. The error is an *api.Refusal, and then nothing has changed.
//
// It keeps the top-up in the bucket, where all releases understand it. Unlike a top-up through the node's API, it is not idempotent and is not
// written to disk at once.
func (n *Limiter) TopUp(l *Limit, key string, tokens int64) error {
	err := StoreTopUp(n, l, key, tokens)
	if err == nil && n.cfg.ToppedUp != nil {
		n.cfg.ToppedUp(&Ask{Key: key, Decision: Decision{Limit: l, Cost: tokens}})
	}
	return err
}

// StoreTopUp is TopUp without Config.ToppedUp, for a caller that logs the top-up itself.
func StoreTopUp(n *Limiter, l *Limit, key string, tokens int64) error {
	if err := n.CheckTopUp(n.LookAt(l, key).Limit, tokens); err != nil {
		return err
	}
	b := n.store.Open(l, key, store.Admit)
	defer b.Close()
	if b.Bucket == nil {
		return &api.Refusal{Status: http.StatusInsufficientStorage, Detail: l.Name + " has reached its maximum number of buckets; increase its max_buckets"}
	}
	b.TopUp(&l.Definition, l.Reading(), crdt.Milli(tokens)*crdt.Token, b.OwnSlot())
	return nil
}
