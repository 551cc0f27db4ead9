package limiter

import "github.com/openclaw/edge/crdt"

// Refunds records what this process has refunded for one reservation, in case a node on the other side of a partition refunds it too.
type Refunds struct {
	TakenAt int64 // of the estimate, in Unix milliseconds: a bucket that was reset since gets no refund; 0: unknown

	before          crdt.Discards // of the bucket, before the first refund
	asked, credited crdt.Milli    // a bucket that has refilled or was reset is credited less than the refund
}

// Refund credits a key's bucket with up to so many tokens of a reservation, and adds that to the record.
func (n *Limiter) Refund(l *Limit, key string, tokens int64, record *Refunds) {
	l = l.For(key)
	r, amount := l.Reading(), crdt.Milli(min(tokens, crdt.MaxUsed))*crdt.Token
	b := n.table.find(l, key)
	defer b.unlock()
	if b.entry != nil && (record.TakenAt == 0 || b.ResetAt() < record.TakenAt) {
		b.noticeExpiry(l)
		if record.asked == 0 {
			record.before = b.Discards()
		}
		record.credited += b.refund(l, r, amount, n.table.slot())
		b.touch(dirtyBucket)
	}
	record.asked += amount
}

// AdjustAside is Adjust for an estimate in a quota's bucket that a config edit has set aside, so that a revert brings back the settled usage.
// window is the first generation of that bucket, and takenAt is as in Refunds. Peers learn of the change when the bucket comes back.
func AdjustAside(n *Limiter, e *crdt.Estimate, window uint32, takenAt, tokens int64) {
	if window == 0 || tokens == 0 {
		return
	}
	for policy := range crdt.Policy(crdt.Policies) {
		a := n.aside.find(asideID{limit: e.Limit, key: e.Key, window: window, policy: policy})
		if a == nil {
			continue
		}
		if a.ResetAt() >= takenAt || holderOf(n.force.Load(), a) != nil { // the table has a later copy, which may have been reset
			return
		}
		next, amount := *a, crdt.Milli(max(-crdt.MaxUsed, min(tokens, crdt.MaxUsed)))*crdt.Token
		next.Bucket = a.Clone()
		next.Raise(n.table.slot(), int64(min(max(0, -amount), a.Used())), int64(max(0, amount)))
		n.shelve(&next)
		return
	}
}

// TakeBack charges tokens that other nodes have refunded for the same reservation. How much of that their buckets were credited is not
// replicated, so it assumes the same fraction as here. See crdt.Bucket.TakeBack.
func (n *Limiter) TakeBack(l *Limit, key string, tokens int64, record Refunds) {
	amount := crdt.Milli(min(tokens, crdt.MaxUsed)) * crdt.Token
	if record.credited < record.asked {
		amount = crdt.Milli(float64(amount) / float64(record.asked) * float64(record.credited))
	}
	b := n.table.find(l, key)
	defer b.unlock()
	if b.entry != nil && amount > 0 { // without a bucket, the refunds went with it
		l = b.own(l)
		b.TakeBack(&l.Definition, l.Reading(), amount, n.table.slot(), record.before)
		b.touch(dirtyBucket)
	}
}
