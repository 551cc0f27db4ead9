package limiter

import (
	"cmp"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/store"
)

// Refunds records what this process has refunded for one reservation, in case a node on the other side of a partition refunds it too.
type Refunds struct {
	TakenAt int64 // of the estimate, in Unix milliseconds: a bucket that was reset since gets no refund; 0: unknown

	before          crdt.Discards // of the bucket, before the first refund
	asked, credited crdt.Milli    // a bucket that has refilled or was reset is credited less than the refund
}

// Fields lets a caller keep all but TakenAt in a compact form.
func (r *Refunds) Fields() [4]*int64 {
	gen, total := r.before.Fields()
	return [...]*int64{gen, total, (*int64)(&r.asked), (*int64)(&r.credited)}
}

// Refund credits a key's bucket with up to so many tokens of a reservation, and adds that to the record.
func (n *Limiter) Refund(l *Limit, key string, tokens int64, record *Refunds) {
	amount := crdt.Milli(min(tokens, crdt.MaxUsed)) * crdt.Token
	b := n.store.Open(l.For(key), key, store.Find)
	defer b.Close()
	if b.Bucket != nil && (record.TakenAt == 0 || b.ResetAt() < record.TakenAt) {
		if record.asked == 0 {
			record.before = b.Discards()
		}
		if b.Limit.Sliding > 0 && record.TakenAt != 0 {
			record.credited += refundTake(&b, amount, record.TakenAt)
		} else {
			record.credited += refund(&b, amount)
		}
	}
	record.asked += amount
}

// refund credits a bucket for a reservation. That is no use of a quota: a reservation can expire on a node that has missed an erasure, which
// must still cover the bucket. A token bucket has to count it as one, or peers would ignore the full bucket as idle.
func refund(b *store.Handle, amount crdt.Milli) crdt.Milli {
	touched := b.Touched
	credited := b.Credit(&b.Limit.Definition, b.Limit.Reading(), amount, b.OwnSlot())
	if b.IsQuota() {
		b.Touched = touched
	}
	return credited
}

// Exact is a change of a quota for a record. It is for use within this module, and its times are Unix milliseconds.
type Exact struct {
	Limit   *Limit
	Key     string
	Tokens  int64 // negative for a refund
	TakenAt int64 // as in Refunds
	Until   int64 // when the record is forgotten, if another node may make the same change; otherwise 0
}

// Apply makes the change in full, even below zero or before the bucket has arrived, so that the order of changes does not matter. It returns false
// and does nothing if no duplicate can be in the bucket, or if a credit may have given the estimate back already.
func (e Exact) Apply(n *Limiter) bool {
	l, mode := e.Limit, store.Find
	if l.Window == crdt.NoWindow || e.Tokens > 0 && l.Exempts(e.Key) {
		return false
	}
	if e.Until != 0 {
		mode = store.Create
	}
	b := n.store.Open(l.For(e.Key), e.Key, mode)
	defer b.Close()
	if b.Bucket == nil {
		return false
	}
	kept := b.KeepsSurplus(n.Now().UnixMilli())
	if !kept && e.Until == 0 || b.CreditedAt() >= e.TakenAt {
		return false
	}
	d, r := &b.Limit.Definition, l.Reading()
	b.Advance(d, r)
	if !kept && l.IsPresent() {
		b.Discard()
	}
	if e.Until != 0 {
		b.KeepSurplus(e.TakenAt, e.Until)
	}
	if amount := crdt.Milli(max(-crdt.MaxUsed, min(e.Tokens, crdt.MaxUsed))) * crdt.Token; amount < 0 {
		b.CreditInFull(d, -amount, b.OwnSlot())
	} else {
		b.Charge(d, r, min(amount, max(0, d.MostUsed()-b.Used())), b.OwnSlot())
	}
	return true
}

// NoteCredit makes the refunds of all that a key has taken so far stop at zero. It is for use within this module.
func NoteCredit(n *Limiter, l *Limit, key string) {
	b := n.store.Open(l, key, store.Find)
	defer b.Close()
	n.noteCredit(&b)
}

func (n *Limiter) noteCredit(b *store.Handle) {
	if b.Bucket != nil && b.IsQuota() {
		b.NoteCredit(n.ChangeTime().UnixMilli())
	}
}

// AdjustAside is Adjust for an estimate in a quota's bucket that a config edit has set aside, so that a revert brings back the settled usage.
// window is the first generation of that bucket, and takenAt is as in Refunds.
func AdjustAside(n *Limiter, e *crdt.Estimate, window uint32, takenAt, tokens int64) {
	AdjustAsideIf(n, e, window, takenAt, tokens, nil)
}

// AdjustAsideIf is AdjustAside for the window of that generation whose starting second holds accepts. It is for use within this module.
func AdjustAsideIf(n *Limiter, e *crdt.Estimate, window uint32, takenAt, tokens int64, holds func(second int) bool) {
	b := n.store.OpenAside(e.Limit, window, e.Key, holds)
	if l := n.Find(e.Limit); b.Bucket == nil && l != nil && window != 0 {
		if next := l.Holding(window); next != nil && next.First > l.First { // for a key with a top-up, it has taken the usage over in advance
			b.Close()
			b = n.store.Open(next, e.Key, store.Find)
		}
	}
	defer b.Close()
	adjustAside(&b, &crdt.Definition{Window: crdt.Lifetime}, takenAt, tokens)
}

// AdjustAsideTokenBucket is AdjustAside for a token bucket on a refill clock. It is for use within this module.
func AdjustAsideTokenBucket(n *Limiter, e *crdt.Estimate, clock crdt.Policy, takenAt, tokens int64) {
	b := n.store.OpenAsideTokenBucket(e.Limit, clock, e.Key)
	defer b.Close()
	adjustAside(&b, &crdt.Definition{}, takenAt, tokens)
}

// adjustAside changes a bucket at its mark, so d only has to be of the right kind.
func adjustAside(b *store.Handle, d *crdt.Definition, takenAt, tokens int64) {
	if b.Bucket == nil || b.ResetAt() >= takenAt {
		return
	}
	touched := b.Touched
	if amount := crdt.Milli(max(-crdt.MaxUsed, min(tokens, crdt.MaxUsed))) * crdt.Token; amount > 0 {
		b.Charge(d, b.Mark, amount, b.OwnSlot())
	} else {
		b.Credit(d, b.Mark, -amount, b.OwnSlot())
	}
	if b.IsQuota() {
		b.Touched = touched // see refund
	}
}

// TakeBack charges tokens that other nodes have refunded for the same reservation. How much of that their buckets were credited is not
// replicated, so it assumes the same fraction as here. See crdt.Bucket.TakeBack.
func (n *Limiter) TakeBack(l *Limit, key string, tokens int64, record Refunds) {
	amount := crdt.Milli(min(tokens, crdt.MaxUsed)) * crdt.Token
	if record.credited < record.asked {
		amount = crdt.Milli(float64(amount) / float64(record.asked) * float64(record.credited))
	}
	b := n.store.Open(l.For(key), key, store.Find)
	defer b.Close()
	if b.Bucket == nil || amount == 0 { // without a bucket, the refunds went with it
		return
	}
	b.TakeBack(&b.Limit.Definition, l.Reading(), amount, b.OwnSlot(), record.before)
	if l.Sliding > 0 {
		take := crdt.PastTake{At: time.UnixMilli(cmp.Or(record.TakenAt, n.Now().UnixMilli())), Amount: amount}
		b.RechargeTake(&b.Limit.Definition, l.Reading(), take, b.OwnSlot())
	}
}
