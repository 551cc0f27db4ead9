package store

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// A quota's window that has lost usage for lack of room gets a bucket with the key limit.LossKey.
// As a bucket, that mark is replicated, stored and backed up with the window, and ends with it.
// A loss is noticed under one shard's lock, and the mark needs another's, so it takes two steps.

// NoteLoss records that usage of l has found no room, if l is a quota. The caller may hold a shard's
// lock. The next take, Close or Sweep creates the mark.
func (s *Store) NoteLoss(l *Limit) {
	if isQuota(l) && !l.HasLost.Load() {
		l.HasLost.Store(true)
		s.hasUnmarkedLoss.Store(true)
	}
}

// noteDiscarded is NoteLoss for a bucket that is not kept, which may have no usage.
func (s *Store) noteDiscarded(l *Limit, b *crdt.Bucket) {
	if !isQuota(l) && !s.hasDiscarded.Load() {
		s.hasDiscarded.Store(true)
	}
	if b.Used() > 0 {
		s.NoteLoss(l)
	}
}

// MayLackTokenBuckets reports whether peers may have token buckets for which this node had no room.
func MayLackTokenBuckets(s *Store) bool { return s.hasDiscarded.Load() }

// markLosses creates the marks for the calls of NoteLoss. The caller must hold no shard's lock.
func (s *Store) markLosses() {
	if !s.hasUnmarkedLoss.Load() || s.draft != nil || !s.hasUnmarkedLoss.Swap(false) {
		return
	}
	for _, l := range s.active.Load().bySeries {
		if l.HasLost.Load() {
			s.markLoss(l)
		}
	}
}

// settleLosses is markLosses, after which NoteLoss notices a quota's next loss again.
func (s *Store) settleLosses() {
	for _, l := range s.active.Load().bySeries {
		if s.draft == nil && l.HasLost.Load() && s.markLoss(l) {
			l.HasLost.Store(false)
		}
	}
}

// markLoss reports whether the window of l now has the mark.
func (s *Store) markLoss(l *Limit) bool {
	b := s.Open(l, limit.LossKey, Admit)
	defer b.Close()
	if b.Bucket != nil && !isLossMark(b.Bucket) {
		b.Advance(&l.Definition, l.Reading())
		b.NoteReset(max(s.now().UnixMilli(), b.CreditedAt()))
	}
	return b.Bucket != nil
}

// isLossMark reports whether a loss is later than its acceptance. They are noted as the times of a
// reset and of a credit, which all releases pass on, and which add no usage.
func isLossMark(b *crdt.Bucket) bool { return b.ResetAt() > 0 && b.ResetAt() == b.CreditedAt() }

// hasLossMark reports whether the window of l has the mark.
func (s *Store) hasLossMark(l *Limit) bool {
	b := s.lockRow(l, limit.LossKey)
	defer b.unlock()
	return b.entry != nil && isLossMark(&b.Bucket)
}

// AcceptLosses gives up the usage for which lifetime quotas had no room, on all nodes. The loss of
// another quota ends with its window.
func (s *Store) AcceptLosses() {
	s.settleLosses()
	for _, l := range s.InForce().All {
		if l.Window != crdt.Lifetime || !s.LacksKeys(l) {
			continue
		}
		for i := range limit.OverflowBuckets {
			b := s.Open(l, limit.OverflowKeyAt(i), Find)
			if b.Bucket != nil {
				b.Reset(&l.Definition, l.Reading())
			}
			b.Close()
		}
		b := s.Open(l, limit.LossKey, Find)
		if b.Bucket != nil {
			b.NoteCredit(max(s.now().UnixMilli(), b.ResetAt()+1))
		}
		b.Close()
	}
}

// LacksKeys reports whether a quota's window has usage that is in no key's own bucket: some node has
// evicted it, or it is in an overflow bucket.
func (s *Store) LacksKeys(l *Limit) bool {
	if !isQuota(l) {
		return false
	}
	lacks := l.HasLost.Load() || s.hasLossMark(l)
	for i := 0; i < limit.OverflowBuckets && !lacks; i++ {
		b := s.lockRow(l, limit.OverflowKeyAt(i))
		lacks = b.entry != nil && b.Used() > 0
		b.unlock()
	}
	return lacks
}
