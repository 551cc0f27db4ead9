package limiter

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/plan"
)

// isErased tells whether an erasure covers a bucket: while it is in progress, all of the customer's buckets, and then those last used before it.
// That goes by the refill clock. Its readings cannot be converted to a time of day, as it stalls and jumps in partitions.
func (n *Limiter) isErased(e ledger.Erasure, l *Limit, b *crdt.Bucket) bool {
	return e.At > 0 && (b.Touched < l.ErasedBefore(ledger.ErasureFor(e, b)) || !n.Now().After(e.At.Time()))
}

// noteErasure copies an erasure of the bucket's customer into the bucket, before that is sent or stored.
func (n *Limiter) noteErasure(e *entry) {
	if customers := n.registry.Customers; customers == nil || !customers.HasErased() {
		return
	}
	l := knownLimitOf(n.force.Load(), e)
	if l != nil && (e.customer.Flags&plan.WasErased != 0 || e.customer.Asked != l.PlanChanges()) { // or the flags are out of date
		e.NoteErasure(e.erasedBefore(l))
	}
}

// noteErasuresBeforeStrict notes erasures by the old clock if an edit makes a limit strict. See ledger.ErasureFor.
func (n *Limiter) noteErasuresBeforeStrict(old, next *limit.InForce) {
	becomesStrict := func(was *Limit) bool {
		l := next.Find(was.Name)
		return l != nil && l.Strict && !was.Strict
	}
	if customers := n.registry.Customers; customers != nil && customers.HasErased() && slices.ContainsFunc(old.All, becomesStrict) {
		n.table.walk(false, func(b row) { n.noteErasure(b.entry) })
	}
}

// erasedBefore returns the reading of l's clock before which an erasure covers the bucket.
func (e *entry) erasedBefore(l *Limit) crdt.Instant {
	return l.ErasedBefore(ledger.ErasureFor(l.Erasure(e.key), &e.Bucket))
}

// refund credits a bucket for a reservation. That is no use of a quota: a reservation can expire on a node that has missed an erasure, which
// must still cover the bucket. A token bucket has to count it as one, or peers would ignore the full bucket as idle.
func (e *entry) refund(l *Limit, r crdt.Instant, amount crdt.Milli, slot crdt.SlotID) crdt.Milli {
	touched := e.Touched
	credited := e.Credit(&l.Definition, r, amount, slot)
	if l.Window != crdt.NoWindow {
		e.Touched = touched
	}
	return credited
}

// Readings returns the present readings of the refill clock.
func (n *Limiter) Readings() crdt.Readings { return n.refill.Readings() }

// erase removes a bucket from memory, and from the next snapshot.
func (n *Limiter) erase(b row, l *Limit) {
	n.changed.note(b.segmentBit())
	n.table.evict(b, l)
}

// PurgeErased removes the buckets that erased customers have not used since their erasure, in all windows and of removed limits too.
func (n *Limiter) PurgeErased() {
	customers := n.registry.Customers
	if customers == nil || !customers.HasErased() {
		return
	}
	n.mu.Lock() // no edit moves a bucket from the shelf to the table
	defer n.mu.Unlock()
	force := n.force.Load()
	n.table.walk(false, func(b row) {
		if l := knownLimitOf(force, b.entry); l != nil && n.isErased(l.Erasure(b.key), l, &b.Bucket) {
			n.erase(b, l)
		}
	})
	for a := range n.aside.all {
		if n.isAsideErased(force, a) {
			n.aside.remove(a)
			n.changed.note(1 << a.segment())
		}
	}
}

// isAsideErased is isErased for a bucket that is set aside.
func (n *Limiter) isAsideErased(force *limit.InForce, a *asideBucket) bool {
	if customers := n.registry.Customers; customers == nil || !customers.HasErased() {
		return false
	}
	clock := &Limit{Definition: crdt.Definition{Policy: a.policy}}
	switch named := force.Find(a.limit); {
	case a.was != nil:
		return n.isErased(a.was.Erasure(a.key), a.was, &a.Bucket)
	case named != nil && (a.keyNames == 0 || a.keyNames == hashOfKeyNames(named)):
		return n.isErased(named.Erasure(a.key), clock, &a.Bucket)
	}
	return n.isErased(n.erasureUnderAnyName(a.key, keyNamesOf(force)), clock, &a.Bucket)
}

// Erasure returns the latest erasure of a key's customers. The limit need not be in force.
func (n *Limiter) Erasure(limit, key string) ledger.Erasure {
	if l := n.Find(limit); l != nil {
		return l.Erasure(key)
	}
	if customers := n.registry.Customers; customers == nil || !customers.HasErased() {
		return ledger.Erasure{}
	}
	return n.erasureUnderAnyName(key, n.KeyNames())
}

// erasureUnderAnyName is Erasure for a limit whose key names are not known.
func (n *Limiter) erasureUnderAnyName(key string, names []string) (all ledger.Erasure) {
	key, _, _ = strings.Cut(key, "\x00")
	for part := range strings.SplitSeq(key, "|") {
		for _, name := range names {
			e := n.registry.Customers.Erasure(name, part)
			all.Merge(&e)
		}
	}
	return all
}
