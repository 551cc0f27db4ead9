package store

import (
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// isErased reports whether an erasure covers a bucket. While it is in progress, it covers all of
// the customer's buckets. Afterwards, it covers those that were last used before it, by the refill
// clock. Readings of that clock cannot be converted to a time of day, as it stalls and jumps in
// partitions.
func (s *Store) isErased(e ledger.Erasure, l *Limit, b *crdt.Bucket) bool {
	e = s.ownersErasure(e, b)
	return e.At > 0 && (b.Touched < l.ErasedBefore(ledger.ErasureFor(e, b)) || !s.now().After(e.At.Time()))
}

// erasedSince reports whether the customer of a stored bucket was erased after it was saved.
func (s *Store) erasedSince(l *Limit, in *crdt.Entry, saved time.Time) bool {
	e := s.ownersErasure(l.Erasure(keyOf(in)), &in.Bucket)
	return e.At > 0 && !saved.After(e.At.Time())
}

// prepare is called before a bucket is sent or saved. If the bucket's customer was erased, it
// records the time in the bucket, so that older copies are discarded when they are merged with it.
func (s *Store) prepare(b row, l *Limit) {
	s.rewind(l, &b.Bucket)
	if b.customer.Flags&plan.WasErased != 0 || b.customer.Asked != l.PlanChanges() { // outdated flags may hide an erasure
		b.NoteErasure(s.erasedBefore(b, l))
	}
}

// erasedBefore returns the reading of l's clock before which an erasure covers the bucket.
func (s *Store) erasedBefore(b row, l *Limit) crdt.Instant {
	return l.ErasedBefore(ledger.ErasureFor(s.ownersErasure(l.Erasure(b.key()), &b.Bucket), &b.Bucket))
}

// IsErased reports whether an erasure covers the bucket, which is then about to be purged.
func (h *Handle) IsErased() bool {
	return h.store.isErased(h.Limit.Erasure(h.row.key()), h.Limit, h.Bucket)
}

func (s *Store) hasErased() bool { return s.cfg.Customers != nil && s.cfg.Customers.HasErased() }

// PurgeErased removes the buckets that erased customers have not used since their erasure, in all
// series.
func (s *Store) PurgeErased() {
	if !s.hasErased() {
		return
	}
	s.walk(false, func(b row) {
		if l := s.holder(b); l != nil && s.isErased(l.Erasure(b.key()), l, &b.Bucket) || l == nil && s.isRecordErased(s.active.Load(), new(s.recordOf(b))) {
			s.erase(b)
		}
	})
}

// isRecordErased is isErased for a bucket that is not active.
func (s *Store) isRecordErased(h *holders, r *record) bool {
	if !s.hasErased() {
		return false
	}
	// The former limit is unknown, and may have been strict if its policy was quorum; see
	// ledger.ErasureFor.
	clock := &Limit{Definition: crdt.Definition{Policy: r.policy, Strict: r.policy == crdt.Quorum}}
	switch named := h.Find(r.name); {
	case r.was != nil:
		return s.isErased(r.was.Erasure(r.key), r.was, r.Bucket)
	case named != nil && (r.keyNames == 0 || r.keyNames == hashOfKeyNames(named.Keys...)):
		return s.isErased(named.Erasure(r.key), clock, r.Bucket)
	}
	return s.isErased(s.erasureUnderAnyName(r.key, r.keyNames), clock, r.Bucket)
}

// Erasure returns the latest erasure of a key's customers. The limit need not be in force.
func (s *Store) Erasure(limit, key string) ledger.Erasure {
	if l := s.InForce().Find(limit); l != nil {
		return l.Erasure(key)
	} else if !s.hasErased() {
		return ledger.Erasure{}
	}
	return s.erasureUnderAnyName(key, 0)
}

// erasureUnderAnyName is Erasure for a limit that no longer exists. It tries the key names of all
// active limits. If hashOfNames is not 0, a key with one part only matches the name with that hash.
func (s *Store) erasureUnderAnyName(key string, hashOfNames int64) (all ledger.Erasure) {
	key, _, _ = strings.Cut(key, "\x00")
	for part := range strings.SplitSeq(key, "|") {
		for name := range s.active.Load().keyNames {
			if hashOfNames == 0 || part != key || hashOfNames == hashOfKeyNames(name) {
				all.Merge(new(s.cfg.Customers.Erasure(name, part)))
			}
		}
	}
	return all
}
