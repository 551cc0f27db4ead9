package snapshot

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/internal/cause"
)

// LoadPatience is how long Load waits for a store that delivers nothing, and for a shared store
// that is not needed.
const LoadPatience = 30 * time.Second

// loadingPause is the interval between calls of a store that is loading. It is short, because a
// node that is still reading its disk waits too.
const loadingPause = 200 * time.Millisecond

// Load is Restore without a deadline: it reads each store for as long as that advances.
// StoreStats.Load shows the progress.
//
// The context shared, which must end when ctx does, applies to the stores that other nodes use too.
// isNeeded reports whether the caller depends on those for its data. If it does, a store that has
// listed values, or has said that it is loading, is asked again after an error.
func (m *Manager) Load(ctx, shared context.Context, isNeeded func() bool) (persist.Restored, error) {
	return m.restore(ctx, func(r role) error {
		defer m.updateStats(func(*persist.Stats) { m.targets[r].stats.Load.HasEnded, m.targets[r].awaited = true, nil })
		if m.isLocal(r) {
			return m.loadStore(ctx, r, func() bool { return true })
		}
		return m.loadStore(shared, r, isNeeded)
	})
}

func (m *Manager) loadStore(ctx context.Context, r role, isNeeded func() bool) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	watching.Go(func() {
		defer giveUp()
		m.awaitPatience(ctx, r, isNeeded)
	})
	isLoading := false // it stays set, because a server that loads may also miss a timeout
	for {
		before := m.loadOf(r)
		err := m.readStore(ctx, r, func() {})
		after := m.loadOf(r)
		isLoading = isLoading || errors.Is(err, cause.ErrLoading)
		isFutile := after.Listed == 0 && !isLoading || m.isLocal(r) && after.Read == before.Read
		if err == nil || isFutile || !isNeeded() {
			return err
		}
		pause := time.Second
		if after.Listed == 0 {
			pause = loadingPause
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}

// awaitPatience returns when Load has to give up on a store, or ctx ends. It counts ticks, so that
// a suspended process does not blame the store.
func (m *Manager) awaitPatience(ctx context.Context, r role, isNeeded func() bool) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for waited := time.Second; ; waited += time.Second {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		m.updateStats(func(*persist.Stats) { m.targets[r].stats.Load.Idle += time.Second })
		if m.loadOf(r).Idle >= LoadPatience || waited >= LoadPatience && !isNeeded() {
			return
		}
	}
}

func (m *Manager) loadOf(r role) persist.Load {
	m.statsMu.Lock()
	defer m.statsMu.Unlock()
	return m.targets[r].stats.Load
}

// noteListed records the keys of a store's first listing. Only these count as progress, and each
// only once, so neither a busy writer nor a retry that gets the same values can keep a load alive.
func (m *Manager) noteListed(t *target, listed []persist.Entry) {
	m.statsMu.Lock()
	defer m.statsMu.Unlock()
	if t.awaited != nil || t.stats.Load.HasEnded {
		return
	}
	t.awaited = make(map[string]bool, len(listed))
	for _, e := range listed {
		t.awaited[e.Key] = true
	}
	t.stats.Load.Listed = len(listed)
}

func (m *Manager) noteRead(t *target, key string) {
	m.statsMu.Lock()
	defer m.statsMu.Unlock()
	if t.awaited[key] {
		delete(t.awaited, key)
		t.stats.Load.Read++
		t.stats.Load.Idle = 0
	}
}
