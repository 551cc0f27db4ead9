package snapshot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/edge/persist"
)

// The errors with which Forget refuses.
var (
	ErrNoValues = errors.New("persist: no store has values of that node")
	ErrWriting  = errors.New("persist: that node has written to a store since this one started")
)

// Forget treats the writers of a node as gone, although Config.Current cannot tell. The next
// reconciles take over their values: this node stores all segments, and then deletes those values.
// Forget fails with ErrWriting unless all of them date from before Restore, and were joined by it.
func (m *Manager) Forget(ctx context.Context, node string) error {
	if err := m.acquire(ctx); err != nil {
		return fmt.Errorf("persist: the stores are busy: %w", err)
	}
	defer m.release()
	writers := map[uint64]bool{}
	for r := range roles {
		if m.targets[r] == nil {
			continue
		}
		if !m.targets[r].wasRead {
			return fmt.Errorf("persist: %s has not been read yet", m.targets[r].store.Name())
		}
		listed, err := m.list(ctx, r)
		if err != nil {
			return err
		}
		isTheirs := func(e persist.Entry) bool {
			_, k, err := m.parse(e.Key)
			return err == nil && k.Node == node && !m.isOwn(k)
		}
		if len(m.planReading(r, listed, isTheirs).keys) > 0 {
			return ErrWriting
		}
		for _, e := range listed {
			if !isTheirs(e) {
				continue
			}
			if m.recordOf(r, e.Key).written.After(m.startedByWall()) {
				return ErrWriting
			}
			if !m.recordOf(r, e.Key).unusable {
				_, k, _ := m.parse(e.Key)
				writers[k.Writer] = true
			}
		}
	}
	if len(writers) == 0 {
		return ErrNoValues
	}
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	for w := range writers {
		m.forgotten[w] = true
	}
	m.reconcileBy(time.Now())
	return nil
}

// startedByWall returns when Restore began, by the clock of stored values.
func (m *Manager) startedByWall() time.Time { return m.started.Add(m.cfg.WallAhead) }

// recordOf returns what is known of a foreign key, or the zero value.
func (m *Manager) recordOf(r role, key string) foreignKey {
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	if f := m.targets[r].foreign[key]; f != nil {
		return *f
	}
	return foreignKey{}
}

// noteWriters updates persist.Stats.Writers from the keys that a store has. It leaves out unusable
// values, which are reported when they are read.
func (m *Manager) noteWriters(r role, keys []persist.Entry) {
	var nodes []string
	for _, e := range keys {
		_, k, err := m.parse(e.Key)
		if err == nil && !slices.Contains(nodes, k.Node) && !m.recordOf(r, e.Key).unusable {
			nodes = append(nodes, k.Node)
		}
	}
	m.updateStats(func(*persist.Stats) { m.targets[r].writers = nodes })
}

// endForgetting drops the forgotten writers of which no usable value is left. Call it after all
// stores have been reconciled.
func (m *Manager) endForgetting() {
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	if len(m.forgotten) == 0 {
		return
	}
	left := map[uint64]bool{}
	for _, t := range m.targets {
		if t == nil {
			continue
		}
		for key, f := range t.foreign {
			if _, k, err := m.parse(key); err == nil && !f.unusable && m.forgotten[k.Writer] {
				left[k.Writer] = true
			}
		}
	}
	m.forgotten = left
}
