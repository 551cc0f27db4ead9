package snapshot

import (
	"context"
	"time"
)

// purgeAfter is the delay between an erasure and the reconcile of a store that has a lag. Erasures
// within that time share one reconcile, because KV calls are rate limited.
const purgeAfter = 20 * time.Second

// noteErasures checks whether data was erased since the last save (see Config.Erasures). Call it
// before readChanges, so that the changes which the save writes include the erasure. Erased data
// can remain in two kinds of values that normal saves do not replace. The first is this node's
// copies of segments that it no longer owns, which noteErasures flags for rewriting. The second is
// deltas and obsolete keys, which the purge method deletes.
func (m *Manager) noteErasures() {
	if m.cfg.Erasures == nil {
		return
	}
	count := m.cfg.Erasures()
	if count == m.erasures {
		return
	}
	m.erasures = count
	m.discardDeltas()
	for i := range m.segments {
		s := &m.segments[i]
		s.mayHoldErased = s.copies[primary].last != 0
	}
	for r := range roles {
		m.unpurged[r] = m.targets[r] != nil
	}
}

// purge deletes obsolete keys after the save that follows an erasure. If that must wait for a
// store's lag, it schedules an early reconcile instead.
func (m *Manager) purge(ctx context.Context, asked bool) {
	for r := range roles {
		if !m.unpurged[r] {
			continue
		}
		if m.targets[r].store.Lag() > 0 || m.targets[destination(r)].store.Lag() > 0 {
			m.reconcileBy(time.Now().Add(m.about(purgeAfter)))
			m.unpurged[r] = false
			continue
		}
		if m.targets[r].lastErr != nil || m.targets[destination(r)].lastErr != nil {
			continue
		}
		changed, err := m.reconcileStore(ctx, r)
		if err == nil && changed {
			if err = m.writeAll(ctx, asked); err == nil {
				_, err = m.reconcileStore(ctx, r)
			}
		}
		m.unpurged[r] = err != nil
	}
}
