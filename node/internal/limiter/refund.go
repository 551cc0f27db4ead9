package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/store"
)

// Refunds records what this process has refunded for one reservation, in case a node on the other
// side of a partition refunds it too.
type Refunds struct {
	// TakenAt is when the reservation's estimate was taken, in Unix milliseconds, or 0 if that is
	// unknown. A bucket that was reset after that time gets no refund.
	TakenAt int64

	before          crdt.Discards // how much negative usage the bucket had discarded before the first refund
	asked, credited crdt.Milli    // totals requested and credited; less is credited if the bucket has refilled or was reset
}

// Fields returns pointers to all fields except TakenAt, so that a caller can store them in a
// compact form.
func (r *Refunds) Fields() [4]*int64 {
	gen, total := r.before.Fields()
	return [...]*int64{gen, total, (*int64)(&r.asked), (*int64)(&r.credited)}
}

// Refund credits up to the given number of tokens to a key's bucket for a reservation. It adds the
// requested and credited amounts to *record.
func (n *Limiter) Refund(l *Limit, key string, tokens int64, record *Refunds) {
	n.start.Use()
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

// refund credits a bucket for a reservation, and returns the amount credited. For a quota, it
// leaves Bucket.Touched, the time of the last use, unchanged: a reservation can expire on a node
// that has missed an erasure, and a later time would exempt the bucket from that erasure. For a
// token bucket, it updates the time, because peers would otherwise ignore the full bucket as idle.
func refund(b *store.Handle, amount crdt.Milli) crdt.Milli {
	touched := b.Touched
	credited := b.Credit(&b.Limit.Definition, b.Limit.Reading(), amount, b.OwnSlot())
	if b.IsQuota() {
		b.Touched = touched
	}
	return credited
}

// Exact is a refund or charge of a quota that another node may duplicate, such as the settlement of
// a reservation. It is applied in full, so that a duplicate can be corrected exactly. Its times are
// Unix milliseconds.
type Exact struct {
	Limit   *Limit
	Key     string
	Tokens  int64 // negative for a refund
	TakenAt int64 // as in Refunds
	Until   int64 // when the reservation's record expires, if another node may make the same change; otherwise 0
}

// Apply makes the change in full, even if the usage becomes negative or the bucket has not been
// replicated to this node yet, so that the order of changes does not matter. It returns false and
// does nothing if no other node can duplicate this or an earlier change of the bucket, or if a
// credit may have refunded the reservation's estimate already.
func (e Exact) Apply(n *Limiter) bool {
	l := e.Limit
	if l.Window == crdt.NoWindow || e.Tokens > 0 && l.Exempts(e.Key) {
		return false
	}
	mode := store.Find
	if e.Until != 0 {
		mode = store.Copy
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
	d := &b.Limit.Definition
	r := l.Reading()
	b.Advance(d, r)
	if !kept && l.IsPresent() {
		b.Discard()
	}
	if e.Until != 0 {
		b.KeepSurplus(e.TakenAt, e.Until)
	}
	amount := crdt.Milli(max(-crdt.MaxUsed, min(e.Tokens, crdt.MaxUsed))) * crdt.Token
	if amount < 0 {
		b.CreditInFull(d, -amount, b.OwnSlot())
	} else {
		b.Charge(d, r, min(amount, max(0, d.MostUsed()-b.Used())), b.OwnSlot())
	}
	return true
}

// NoteCredit records a credit in a key's quota bucket. Refunds of anything that the key has taken
// so far can then no longer make the usage negative (see Exact.Apply).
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

// AdjustAsideIf is like Adjust for a reservation's estimate in a quota bucket that is set aside:
// unused since a config edit, but kept in case the edit is reverted. A revert then restores the
// settled usage. The parameter window is the first generation of that bucket, and takenAt is as in
// Refunds. A generation identifies a window only by the minute in which it starts, so the function
// holds selects among such windows by their starting second. If that function is nil, any window
// matches.
func (n *Limiter) AdjustAsideIf(e *crdt.Estimate, window uint32, takenAt, tokens int64, holds func(second int) bool) {
	b := n.store.OpenAside(e.Limit, window, e.Key, holds)
	l := n.Find(e.Limit)
	if b.Bucket == nil && l != nil && window != 0 {
		// The old bucket is gone because the following window has taken over its usage, which
		// happens for a key with a top-up. Adjust that window.
		if next := l.Holding(window); next != nil && next.First > l.First {
			b.Close()
			b = n.store.Open(next, e.Key, store.Find)
		}
	}
	defer b.Close()
	adjustAside(&b, &crdt.Definition{Window: crdt.Lifetime}, takenAt, tokens)
}

// longestWindow is the longest sliding window that a config can have.
const longestWindow = 3650 * 24 * time.Hour

// AdjustAsideTokenBucket is like AdjustAsideIf for a token bucket that uses the given refill clock.
func (n *Limiter) AdjustAsideTokenBucket(e *crdt.Estimate, clock crdt.Policy, takenAt, tokens int64) {
	b := n.store.OpenAsideTokenBucket(e.Limit, clock, e.Key)
	defer b.Close()
	d := &crdt.Definition{TimeOfDay: &n.clock}
	switch l := n.Find(e.Limit); {
	case tokens < 0 && b.Bucket != nil && b.HasCells():
		d.Sliding = longestWindow // the former window is unknown, so let no cell expire
	case tokens > 0 && l != nil && l.Policy == clock: // only the key was edited
		d.Sliding = l.Sliding
	}
	adjustAside(&b, d, takenAt, tokens)
}

// adjustAside charges or credits a bucket at the clock reading up to which it was last refilled
// (Bucket.Mark). No refill happens, so d only has to say whether the bucket is a quota or a sliding
// window.
func adjustAside(b *store.Handle, d *crdt.Definition, takenAt, tokens int64) {
	if b.Bucket == nil || b.ResetAt() >= takenAt {
		return
	}
	touched := b.Touched
	amount := crdt.Milli(max(-crdt.MaxUsed, min(tokens, crdt.MaxUsed))) * crdt.Token
	switch {
	case amount > 0:
		b.Charge(d, b.Mark, amount, b.OwnSlot())
	case d.Sliding > 0:
		b.CreditTake(d, b.Mark, crdt.PastTake{At: time.UnixMilli(takenAt), Amount: -amount}, b.OwnSlot())
	default:
		b.Credit(d, b.Mark, -amount, b.OwnSlot())
	}
	if b.IsQuota() {
		b.Touched = touched // see refund
	}
}

// TakeBack corrects a duplicate refund by charging the tokens that other nodes have also refunded
// for the same reservation. A refund credits less than was requested if the bucket has refilled,
// and the credited amount is not replicated. So TakeBack assumes that the other nodes credited the
// same fraction as this node did, according to the parameter record. See crdt.Bucket.TakeBack.
func (n *Limiter) TakeBack(l *Limit, key string, tokens int64, record Refunds) {
	n.start.Use()
	amount := crdt.Milli(min(tokens, crdt.MaxUsed)) * crdt.Token
	if record.credited < record.asked {
		amount = crdt.Milli(float64(amount) / float64(record.asked) * float64(record.credited))
	}
	b := n.store.Open(l.For(key), key, store.Find)
	defer b.Close()
	if b.Bucket == nil || amount == 0 { // if the bucket is gone, so is the duplicate refund
		return
	}
	d, r := &b.Limit.Definition, l.Reading()
	b.Advance(d, r)
	hadDebt := b.Used() > b.InWindow()
	b.TakeBack(d, r, amount, b.OwnSlot(), record.before)
	if l.Sliding == 0 {
		return
	}
	take := crdt.PastTake{Amount: amount}
	if record.TakenAt != 0 {
		take.At = time.UnixMilli(record.TakenAt)
	}
	b.RechargeTake(d, r, take, b.OwnSlot())
	if !hadDebt { // the token bucket may have got less than the cells, because it had refilled
		b.Forgive(b.InWindow())
	}
}
