package snapshot

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// reconcile takes over the values left in the stores by nodes that are gone and by earlier
// processes of this node, and this node's own values in the fallback store. It copies nothing from
// store to store. It merges the values into the State, the next save writes the result under this
// node's keys, and a later reconcile deletes the old keys. It reports whether the next save has
// something to write.
func (m *Manager) reconcile(ctx context.Context) (changed bool) {
	m.readChanges()
	before := m.Stats()
	result := persist.ReconcileOK
	for _, r := range []role{fallback, primary, disk} {
		if m.targets[r] == nil {
			continue
		}
		more, err := m.reconcileStore(ctx, r)
		changed = changed || more
		if ctx.Err() == nil {
			m.logReconcile(m.targets[r], err)
		}
		if err != nil {
			result = persist.ReconcileFailed
			m.reconcileBy(time.Now().Add(m.about(maxBackoff))) // so that the store's recovery shows soon
		}
	}
	m.updateStats(func(s *persist.Stats) {
		s.Reconciles[result]++
		if result == persist.ReconcileOK {
			s.LastReconcile = time.Now()
		}
	})
	m.endForgetting()
	after := m.Stats()
	merged, deleted := after.Restored.Values-before.Restored.Values, countDeleted(after)-countDeleted(before)
	if merged > 0 || deleted > 0 {
		m.log.Info("persist: reconciliation finished", "result", result, "merged_values", merged, "deleted_values", deleted)
	}
	return changed
}

func countDeleted(s persist.Stats) (values uint64) {
	for _, store := range s.Stores {
		values += store.Deleted
	}
	return values
}

// logReconcile logs a failure to reconcile a store, and the first success after that.
func (m *Manager) logReconcile(t *target, err error) {
	switch {
	case err != nil:
		m.log.Warn("persist: reconciliation failed", "store", t.store.Name(), "error", err)
	case t.reconcileFailed:
		m.log.Info("persist: store recovered; its reconciliation succeeded", "store", t.store.Name())
	}
	t.reconcileFailed = err != nil
}

func (m *Manager) reconcileStore(ctx context.Context, r role) (changed bool, err error) {
	t, begin := m.targets[r], time.Now()
	if !t.ready(begin, m.isLocal(r)) { // a local disk skips the backoff, because reconciling frees space if it is full
		return false, t.problem(begin)
	}
	listed, err := m.list(ctx, r)
	if err != nil {
		return false, err
	}
	m.forgetDeleted(r, listed)
	lost := m.findLost(r, listed, begin)
	left := m.leftBehind(r, listed, begin)
	if err = m.fetch(ctx, r, listed, func(e persist.Entry) bool { return left[e.Key] }, func() {}); err != nil {
		return lost, err
	}
	changed = m.takeOver(r, listed) || lost
	return changed, m.deleteObsolete(ctx, r, listed, begin)
}

// forgetDeleted drops what the Manager remembers about other writers' keys that are no longer in
// the store's listing.
func (m *Manager) forgetDeleted(r role, listed []persist.Entry) {
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	there := make(map[string]bool, len(listed))
	for _, e := range listed {
		there[e.Key] = true
	}
	maps.DeleteFunc(m.targets[r].foreign, func(key string, _ *foreignKey) bool { return !there[key] })
}

// leftBehind returns the set of the listed keys that this node has to take over.
func (m *Manager) leftBehind(r role, listed []persist.Entry, now time.Time) map[string]bool {
	keys := map[string]bool{}
	for _, e := range listed {
		i, k, err := m.parse(e.Key)
		if err == nil && m.isOwn(k) {
			if r == fallback {
				s := &m.segments[i]
				s.fallbackSequence = max(s.fallbackSequence, e.Version) // a Put that got no answer may have succeeded
			}
			continue
		}
		keys[e.Key] = err != nil || m.isGone(r, e.Key, k, now) && m.isResponsible(r, i)
	}
	return keys
}

// isResponsible reports whether this node must take over the values of segment i in store r.
func (m *Manager) isResponsible(r role, i int) bool { return m.isLocal(r) || m.segments[i].owned }

// isGone reports whether the writer of a key will never write again. It also records the time at
// which this was first noticed.
func (m *Manager) isGone(r role, key string, k segment.Key, now time.Time) bool {
	gone := k.Node == m.cfg.Node || !m.cfg.Current(k.Node, k.Writer)
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	gone = gone || m.forgotten[k.Writer]
	f := m.targets[r].getOrCreate(key)
	switch {
	case !gone:
		f.gone = time.Time{}
	case f.gone.IsZero():
		f.gone = now
	}
	return gone
}

// takeOver flags a segment for rewriting if a departed writer's value was merged into the State
// after the segment was last stored. The new copy will contain that value, so the old key can be
// deleted. For a retired segment, it flags the successors. It reports whether it flagged any segment.
func (m *Manager) takeOver(r role, listed []persist.Entry) (changed bool) {
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	for _, e := range listed {
		i, k, err := m.parse(e.Key)
		f := m.targets[r].foreign[e.Key]
		if err != nil || m.isOwn(k) || m.isDelta(i, k) || !f.isAdoptable() {
			continue
		}
		if f.version == 0 || !m.isResponsible(r, i) {
			continue
		}
		for _, next := range m.successors(r, i, f) {
			changed = m.segments[next].takeOver(f, r) || changed
		}
	}
	return changed
}

// takeOver flags the segment for rewriting unless a stored copy contains a foreign value from store
// r. It reports whether that is news. The caller holds Manager.stateMu.
func (s *segmentState) takeOver(f *foreignKey, r role) (changed bool) {
	if _, ok := s.containsSince(f, r); ok {
		return false
	}
	to := destination(r)
	if to == primary && !s.owned && !s.takesOver {
		s.takesOver, changed = true, true
	}
	changed = changed || !s.rewrite[to]
	s.rewrite[to] = true
	return changed
}

// containsSince returns since when this node has stored a base that contains a foreign value from
// store r, and the deltas that were joined with it. The caller holds Manager.stateMu.
func (s *segmentState) containsSince(f *foreignKey, r role) (at time.Time, ok bool) {
	return s.copiedAfter(destination(r), max(f.joinedAt, s.deltaJoinedAt[r]))
}

// isAdoptable reports whether the key is known, its writer is gone, and its value was not found to
// be unusable. f may be nil.
func (f *foreignKey) isAdoptable() bool { return f != nil && !f.gone.IsZero() && !f.unusable }

// destination returns the store that must hold a copy of a value before the value may be deleted
// from store r.
func destination(r role) role {
	if r == disk {
		return disk
	}
	return primary
}

// deleteObsolete deletes the keys that are no longer needed. If others will become obsolete later,
// it schedules a reconcile for that time.
func (m *Manager) deleteObsolete(ctx context.Context, r role, listed []persist.Entry, begin time.Time) error {
	var obsolete []persist.Entry
	for _, e := range listed {
		_, k, err := m.parse(e.Key)
		if err != nil {
			continue
		}
		switch ready, ok := m.mayDelete(r, e, k); {
		case ok && !begin.Before(ready):
			obsolete = append(obsolete, e)
		case ok:
			m.reconcileBy(ready.Add(m.jitter(5 * time.Second)))
		}
	}
	obsolete = m.settleChains(r, listed, obsolete, begin)
	if err := m.deleteKeys(ctx, r, obsolete); err != nil {
		return err
	}
	m.forgetDeltas(r, begin)
	isDeleted := map[string]bool{}
	for _, e := range obsolete {
		isDeleted[e.Key] = true
	}
	m.noteWriters(r, slices.DeleteFunc(slices.Clone(listed), func(e persist.Entry) bool { return isDeleted[e.Key] }))
	return nil
}

func (m *Manager) deleteKeys(ctx context.Context, r role, keys []persist.Entry) error {
	if len(keys) == 0 {
		return nil
	}
	err := m.call(ctx, r, "delete", func(ctx context.Context, s persist.Store) error { return s.Delete(ctx, keys) })
	if err == nil {
		m.updateStats(func(*persist.Stats) { m.targets[r].stats.Deleted += uint64(len(keys)) })
		return nil
	}
	for _, e := range keys {
		if i, k, _ := m.parse(e.Key); r == primary && m.isOwn(k) {
			m.segments[i].block(k.Part, time.Now()) // the store may still carry out the delete
		}
	}
	return err
}

// isObsolete reports whether a key may be deleted, and the earliest time at which the reconcile
// that deletes it may start. This node must have stored a complete copy that contains the value,
// which for a retired segment means its successors, and that copy must be visible to all nodes,
// which takes the store's lag. In addition:
//
//   - a key of this process must not belong to a complete copy
//   - a key of another writer must have the version that was joined, and the writer must be gone
//     for so long that the listing shows its last value.
//
// Fallback and disk compare the version when they delete. Primary may not be able to, but then only
// the writer could have changed the value.
func (m *Manager) isObsolete(r role, e persist.Entry, k segment.Key) (ready time.Time, ok bool) {
	i := m.index[[2]string{k.Prefix, k.Segment}]
	s, to := &m.segments[i], destination(r)
	if m.isDelta(i, k) {
		if !m.isOwn(k) {
			return ready, false // see settleChains
		}
		return m.isDeltaObsolete(s.family, r, k.Part)
	}
	c, lag := &s.copies[to], m.targets[to].store.Lag()
	ready = c.at.Add(lag)
	if e.Version == 0 {
		return ready, false
	}
	if m.isOwn(k) {
		if c.last == 0 {
			return ready, false
		}
		if r == fallback {
			if at, ok := s.copiedAfter(to, e.Version); ok {
				ready = at.Add(lag)
			}
			return ready, e.Version <= c.last
		}
		return ready, e.Version < c.first && !s.usesPart(k.Part)
	}
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	f := m.targets[r].foreign[e.Key]
	if !f.isAdoptable() || f.version != e.Version || !m.isResponsible(r, i) {
		return ready, false
	}
	at, ok := m.takenOverSince(r, i, f)
	if !ok {
		return ready, false
	}
	ready = at.Add(lag)
	if last := f.gone.Add(m.targets[r].store.Lag()); last.After(ready) {
		ready = last
	}
	return ready, true
}
