package reserve

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/store"
)

// This file lets responses and reads include usage that the leader of strict limits has yet to
// charge.

// IsUnpaid reports whether an operation with an idempotency key has left a record whose usage the
// leader has yet to charge to a strict bucket. A void record counts as one, because this node does
// not know yet what became of the attempt that has replaced it.
func (r *Reservations) IsUnpaid(op *limiter.Operation) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range op.Asks {
		if rec := r.recordOf(op, &op.Asks[i]); rec != nil && (rec.isUnpaid() || rec.Void) {
			return true
		}
	}
	return false
}

// LookWithUnpaid reads a bucket as if the leader had already charged the usage in this node's
// records. Refunds show only once they are committed.
func (r *Reservations) LookWithUnpaid(l *limiter.Limit, key string) limiter.Bucket {
	payers := r.limitsOwing(l, key)
	if payers == nil {
		return r.Takes.LookAt(l, key)
	}
	r.mu.Lock() // so that the bucket is consistent with what the records say it has paid
	defer r.mu.Unlock()
	var tokens int64
	for _, first := range payers {
		own, undivided := r.unpaidUsage(first, key)
		if first == l {
			tokens += own
		}
		tokens += r.shareOf(l, first, key, undivided)
	}
	b := r.Takes.LookAt(l, key)
	unpaid := crdt.Milli(min(tokens, crdt.MaxUsed)) * crdt.Token
	b.Used += unpaid
	if unpaid > 0 && !b.Limit.Unlimited {
		b.Level -= unpaid
		b.Debt = max(b.Debt, b.Used-b.Limit.Effective())
	}
	return b
}

// KeysOnlyInRecords returns the keys for which LookWithUnpaid may find usage of l, although they
// have no bucket in its window. A key can appear more than once.
func (r *Reservations) KeysOnlyInRecords(l *limiter.Limit) (keys []string) {
	isTarget := func(next *limiter.Limit) bool { return next.Name == l.Name }
	for _, first := range r.Takes.InForce().All {
		if slices.ContainsFunc(r.chainOf(first.Name), isTarget) && r.leadsToStrict(first.Name) {
			keys = r.shares.appendKeys(keys, first.Name)
		}
	}
	buckets := r.Takes.Store()
	return slices.DeleteFunc(keys, func(key string) bool {
		b := buckets.Open(l, key, store.Find)
		defer b.Close()
		return b.Bucket != nil
	})
}

// limitsOwing returns the limits whose records for a key may hold unpaid usage of l: l itself, and
// the quotas before it in a chain.
func (r *Reservations) limitsOwing(l *limiter.Limit, key string) (all []*limiter.Limit) {
	if r.shares.held(l.Name, key) > 0 && r.leadsToStrict(l.Name) {
		all = append(all, l)
	}
	if l.Window == crdt.NoWindow || !l.IsPresent() {
		return all
	}
	isTarget := func(next *limiter.Limit) bool { return next.Name == l.Name }
	for _, first := range r.Takes.InForce().All {
		if first.Then == "" || isTarget(first) || r.shares.held(first.Name, key) == 0 {
			continue
		}
		if slices.ContainsFunc(r.chainOf(first.Name), isTarget) && r.leadsToStrict(first.Name) {
			all = append(all, first)
		}
	}
	return all
}

// unpaidUsage returns the usage in a limit's records that the leader has yet to charge: the tokens
// for the limit's own bucket, and those that have yet to be divided along its spending chain.
// Caller holds mu.
func (r *Reservations) unpaidUsage(l *limiter.Limit, key string) (own, undivided int64) {
	in := scopeOf(l, key, r.Takes.ResetAt(l, key))
	for rec := range r.unsettled(l.Name, key) {
		used, settled := rec.Used()
		if !settled || rec.Void || !r.isCurrent(&in, rec) {
			continue
		}
		if r.awaitsSplit(rec) && !rec.isLink() {
			undivided += max(0, used-rec.estimate().Cost)
		} else if l.Strict {
			own += max(0, rec.Target(0)-rec.Net())
		}
	}
	return own, undivided
}

// shareOf returns how many of the given tokens l would pay if they were charged to the spending
// chain that starts at the second limit.
func (r *Reservations) shareOf(l, first *limiter.Limit, key string, tokens int64) int64 {
	if tokens == 0 || !l.IsPresent() {
		return 0
	}
	for _, quota := range r.chainOf(first.Name) {
		share := r.fitting(quota, key, tokens)
		if quota.Name == l.Name {
			return share
		}
		tokens -= share
	}
	return 0
}
