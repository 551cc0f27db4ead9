package snapshot

import (
	"context"
	"time"
)

// purgeAfter is the time from an erasure to the reconcile of a store with a lag. Erasures within it share one, as calls of KV are scarce.
const purgeAfter = 20 * time.Second

// noteErasures checks Config.Erasures, before the changes are read. Erased data can remain in two kinds of values that rounds do not replace: this node's
// copies of segments that it owns no more, which the next round rewrites, and obsolete keys, which purge deletes.
func (m *Manager) noteErasures() {
	if m.cfg.Erasures == nil {
		return
	}
	count := m.cfg.Erasures()
	if count == m.erasures {
		return
	}
	m.erasures = count
	for i := range m.segments {
		s := &m.segments[i]
		s.mayHoldErased = s.copies[primary].last != 0
	}
	for r := range roles {
		m.unpurged[r] = m.targets[r] != nil
	}
}

// purge deletes obsolete keys after the round that follows an erasure. Where that has to wait for a store's lag, it brings the next reconcile forward.
func (m *Manager) purge(ctx context.Context, asked bool) {
	for r := range roles {
		if !m.unpurged[r] {
			continue
		}
		if m.targets[r].store.Lag() > 0 || m.targets[destination(r)].store.Lag() > 0 {
			m.reconcileBy(time.Now().Add(about(purgeAfter)))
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
