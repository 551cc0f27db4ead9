package snapshot

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/persist"
)

const (
	finishGiveUp = 5 * time.Second  // how long Finish keeps retrying without any progress
	finishRetry  = time.Second      // pause between two passes
	finishCall   = 14 * time.Second // timeout for a store call, plus two seconds for each MiB; longer than the stores' own timeouts
)

// Finish saves the final snapshot after Run has returned, when the node stops. It keeps retrying as
// long as it makes progress. It writes to the disk first, because that needs no other machine. If
// Finish returns nil, every segment is in some store. It logs a warning if the snapshot is only on
// the disk.
func (m *Manager) Finish(ctx context.Context) error {
	if err := m.acquire(ctx); err != nil {
		return fmt.Errorf("persist: final snapshot: %w", err)
	}
	defer m.release()
	defer func() { m.finishing = nil }()
	begin := time.Now()
	saved := m.checkpoint()
	m.noteErasures()
	m.verifyPrimary(ctx)
	m.discardDeltas() // the next start reads less, and so needs fewer calls
	m.readChanges()
	for i := range m.segments {
		s := &m.segments[i]
		// Treat a segment whose stored copy may hold erased data as owned, so that a failure to
		// rewrite it is retried and reported. No later save will replace that copy.
		s.owned = s.owned || s.mayHoldErased
	}
	for fewest, progress := math.MaxInt, begin; ; {
		m.finishing = new([roles]bool)
		err := m.finishPass(ctx, begin)
		saved(err)
		unsaved, onDisk := m.countUnsaved()
		if unsaved < fewest {
			fewest, progress = unsaved, time.Now()
		}
		if err != nil && onDisk {
			m.log.Warn("persist: the final snapshot is only on this node's disk; keep the data directory", "error", err)
			err = nil
		}
		if err == nil {
			m.trimLocal(ctx)
		}
		if err == nil || ctx.Err() != nil || time.Since(progress) >= finishGiveUp {
			return err
		}
		select {
		case <-time.After(finishRetry):
		case <-ctx.Done():
		}
	}
}

// finishPass writes to each store what it lacks. A store that fails is not called again in this pass.
func (m *Manager) finishPass(ctx context.Context, begin time.Time) error {
	var failed, unsure error
	for _, roles := range [][]role{{disk}, {primary, fallback}} {
		checking, cancel := context.WithTimeout(ctx, finishCall)
		_, err := m.checkStores(checking, roles, begin, true)
		cancel()
		unsure = errors.Join(unsure, err)
		failed = errors.Join(failed, m.finishStores(ctx, roles))
	}
	return errors.Join(m.result(begin, unsure), failed)
}

func (m *Manager) finishStores(ctx context.Context, roles []role) error {
	jobs := m.planFor(roles...)
	if len(jobs) == 0 {
		return nil
	}
	m.updateStats(func(s *persist.Stats) {
		s.Finishing = persist.Finishing{Store: m.targets[roles[0]].store.Name(), Of: len(jobs)}
	})
	return m.writeJobs(ctx, jobs, false)
}

// countFinished adds the jobs that are done to the progress of Finish.
func (m *Manager) countFinished(jobs []*job) {
	if m.finishing == nil {
		return
	}
	done := 0
	for _, j := range jobs {
		if !slices.ContainsFunc(j.parts, func(p part) bool { return p.stored == [roles]bool{} }) {
			done++
		}
	}
	m.updateStats(func(s *persist.Stats) { s.Finishing.Segments += done })
}

// countUnsaved returns how many of the segments that this node owns are not complete in any store,
// and whether its disk has all of them.
func (m *Manager) countUnsaved() (unsaved int, onDisk bool) {
	onDisk = m.targets[disk] != nil
	for i := range m.segments {
		if s := &m.segments[i]; s.owned && s.copies[disk].change < s.change {
			onDisk = false
			if !s.isSaved() {
				unsaved++
			}
		}
	}
	return unsaved, onDisk
}
