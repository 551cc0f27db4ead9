package snapshot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/edge/persist"
)

// Run saves changes every Config.Every, reconciles, and rereads the stores that may have returned
// stale values to Restore. It returns when ctx ends, and keeps running when stores fail. Call it
// once, after Restore.
func (m *Manager) Run(ctx context.Context) {
	if m.acquire(ctx) != nil {
		return
	}
	now := time.Now()
	m.nextSave = now.Add(m.jitter(m.cfg.Every))
	m.nextReconcile = now.Add(m.about(min(m.cfg.ReconcileEvery, rereadFor)))
	if m.started.IsZero() { // Restore was not called
		m.started, m.nextReread = now, now.Add(rereadEvery)
	}
	for {
		next := m.nextSave
		for _, t := range []time.Time{m.nextReconcile, m.nextReread} {
			if t.Before(next) {
				next = t
			}
		}
		m.release()
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(next)):
		}
		m.awaitResume(ctx)
		if ctx.Err() != nil || m.acquire(ctx) != nil {
			return
		}
		m.work(ctx)
	}
}

// awaitResume returns when Config.Paused is false, or ctx ends.
func (m *Manager) awaitResume(ctx context.Context) {
	for m.cfg.Paused != nil && m.cfg.Paused() && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// work runs the most overdue of three tasks: a save, a reread or a reconcile. It runs only one,
// because a store may hang in each, and a Snapshot should not have to wait for all three.
func (m *Manager) work(ctx context.Context) {
	switch {
	case !m.nextSave.After(m.nextReread) && !m.nextSave.After(m.nextReconcile):
		ctx = m.dueAt(ctx, m.nextSave) // the previous task may have delayed it
		m.nextSave = time.Now().Add(m.about(m.cfg.Every))
		_ = m.save(ctx, false) // the next save retries after a failure
	case !m.nextReread.After(m.nextReconcile):
		m.reread(ctx)
	default:
		m.nextReconcile = time.Now().Add(m.about(m.cfg.ReconcileEvery))
		if m.reconcile(ctx) {
			m.nextSave = time.Now()                                                     // to write what was taken over
			m.reconcileBy(m.nextSave.Add(m.cfg.Every + m.targets[primary].store.Lag())) // and then to delete the old keys
		}
	}
}

// Snapshot saves the state now. If it returns nil, all changes made before the call are stored. It
// may be called at any time, and first waits for the task that Run is working on. If ctx has a
// deadline, the primary store gets only half of the time, so that the fallback store can still be
// tried if the primary one hangs.
func (m *Manager) Snapshot(ctx context.Context) error {
	if err := m.acquire(ctx); err != nil {
		return fmt.Errorf("persist: snapshot: %w", err)
	}
	defer m.release()
	m.verifyPrimary(ctx)
	return m.save(urgentFrom(ctx, time.Now()), true)
}

// SnapshotToDisk is like Snapshot, but leaves the other stores alone if there is a Config.Disk. That
// gets bases, because starting a delta would leave a gap in the chain of the primary store. Failures
// of the disk are only logged.
func (m *Manager) SnapshotToDisk(ctx context.Context) error {
	if m.targets[disk] == nil {
		return m.Snapshot(ctx)
	}
	if err := m.acquire(ctx); err != nil {
		return fmt.Errorf("persist: snapshot: %w", err)
	}
	defer m.release()
	begin := time.Now()
	saved := m.checkpoint()
	m.readChanges()
	_, unsure := m.checkStores(ctx, []role{disk}, begin, true)
	if err := m.writeJobs(urgentFrom(ctx, begin), m.planFor(disk), true); err != nil {
		return err
	}
	saved(unsure)
	m.trimLocal(ctx)
	return nil
}

// save writes to each store the segments that it lacks or has lost. The parameter asked is true if
// a caller is waiting for the snapshot.
func (m *Manager) save(ctx context.Context, asked bool) error {
	begin := time.Now()
	ctx = m.dueAt(ctx, begin)
	saved := m.checkpoint()
	m.noteErasures()
	m.beginDeltas()
	primaryLeftOut := asked && m.fallbackWorks() && time.Now().Before(m.targets[primary].nextPut)
	failed := m.writeChanges(ctx, asked)
	if failed == nil && primaryLeftOut && !m.fallbackWorks() { // fallback has just failed, so primary is tried after all
		failed = m.writeAll(ctx, asked)
	}
	lost, unsure := m.checkStores(ctx, []role{disk, primary, fallback}, begin, asked)
	if lost && failed == nil {
		failed = m.writeAll(ctx, asked)
	}
	if failed != nil && ctx.Err() == nil && m.packErr == nil {
		m.log.Error("persist: cannot encode the state", "error", failed)
	}
	m.packErr = failed
	saved(unsure)
	m.purge(ctx, asked)
	if err := errors.Join(m.result(begin, unsure), failed); err != nil {
		return err
	}
	m.trimLocal(ctx)
	return nil
}

// checkpoint calls Config.Checkpoint. The caller must call the returned function after it has
// written and checked the stores, and pass the error of the check. That function confirms the
// checkpoint if all changes are stored.
func (m *Manager) checkpoint() func(unsure error) {
	saved := func() {}
	if m.cfg.Checkpoint != nil {
		saved = m.cfg.Checkpoint()
	}
	hasDisk := m.targets[disk] != nil
	return func(unsure error) {
		for i := range m.segments {
			s := &m.segments[i]
			missingOnDisk := hasDisk && s.copies[disk].change < s.change
			missingInStores := !hasDisk && s.owned && (!s.isSaved() || unsure != nil)
			if missingOnDisk || missingInStores {
				return
			}
		}
		saved()
		if m.deltas != nil && !m.deltas.CheckpointFailed() {
			m.releaseDeltas()
		}
	}
}

// writeChanges is like writeAll, but writes deltas where it can. If a store does not take its
// delta, the segments are written whole in the same save.
func (m *Manager) writeChanges(ctx context.Context, asked bool) error {
	jobs := m.planDeltas(m.plan(time.Now(), asked))
	if err := m.writeJobs(ctx, jobs, asked); err != nil {
		return err
	}
	if !slices.ContainsFunc(jobs, func(j *job) bool { return j.deltaOf != 0 && !j.isStoredIn(j.deltaRole) }) {
		return nil
	}
	return m.writeAll(ctx, asked && m.targets[fallback] != nil) // without a fallback, the caller would only wait for the same failure again
}

// writeAll writes to each store the segments that it lacks, whole.
func (m *Manager) writeAll(ctx context.Context, asked bool) error {
	return m.writeJobs(ctx, m.plan(time.Now(), asked), asked)
}

func (m *Manager) writeJobs(ctx context.Context, jobs []*job, asked bool) error {
	for _, group := range m.groups(jobs) {
		if err := m.write(ctx, group, asked); err != nil {
			return err
		}
	}
	return nil
}

// readChanges asks the State what has changed, and which segments this node owns.
func (m *Manager) readChanges() {
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	m.changes = m.cfg.State.Changes(m.changes[:0])
	for i := range m.segments {
		s := &m.segments[i]
		if i < len(m.changes) {
			s.change = m.changes[i]
		}
		owned := !m.cfg.Shared || m.cfg.State.Owns(m.ownedWith(i)) || len(m.forgotten) > 0
		if owned && !s.owned && s.wasStored() {
			s.rewrite[primary] = true // another node has owned the segment in the meantime
		}
		s.owned = owned
	}
}

// result updates the statistics after a save, whose start time is the parameter begin. It returns
// an error if a segment that this node owns is not stored. Otherwise it returns the parameter
// unsure, which is the error from checkStores.
func (m *Manager) result(begin time.Time, unsure error) error {
	pending := 0
	unstored := 0
	first := ""
	isOnDisk := m.targets[disk] != nil
	for i := range m.segments {
		s := &m.segments[i]
		isOnDisk = isOnDisk && s.copies[disk].change >= s.change
		if s.isPending() {
			pending++
		}
		if s.owned && !s.isSaved() {
			unstored++
			if first == "" {
				first = m.cfg.Segments[i].Name
			}
		}
	}
	p, f := m.targets[primary], m.targets[fallback]
	to := m.destination(pending)
	switch {
	case to == m.stats.WritesTo:
	case to == persist.ToFallback:
		m.log.Warn("persist: writing to the fallback store", "store", f.store.Name(), "pending_segments", pending)
	case to == persist.ToDisk:
		m.log.Warn("persist: no shared store works; snapshots go only to this node's disk")
	case to == persist.ToNowhere:
		m.log.Warn("persist: no store works; snapshots are not saved")
	case m.stats.WritesTo == persist.ToFallback && pending == 0:
		m.log.Info("persist: fallback ended; the primary store has all segments again", "store", p.store.Name())
	}
	m.updateStats(func(s *persist.Stats) {
		s.Pending, s.WritesTo = pending, to
		if unstored == 0 && unsure == nil {
			s.LastSnapshot = begin
		}
		if isOnDisk {
			s.LastOnDisk = begin
		}
	})
	if unstored == 0 {
		return unsure
	}
	now := time.Now()
	why := errors.Join(p.problem(now), f.problem(now))
	if why == nil {
		why = errors.New("rejected by the stores")
	}
	return fmt.Errorf("persist: %d segments are not stored (first: %s): %w", unstored, first, why)
}

// destination derives where snapshots go. All messages, metrics and pages read its result.
func (m *Manager) destination(pending int) persist.Destination {
	works := func(r role) bool { return m.targets[r] != nil && m.targets[r].lastErr == nil }
	switch {
	case works(fallback) && (pending > 0 || !works(primary)):
		return persist.ToFallback
	case works(primary):
		return persist.ToPrimary
	case works(disk):
		return persist.ToDisk
	}
	return persist.ToNowhere
}

// trimLocal deletes from the local stores what a complete snapshot has made obsolete: retired
// deltas, and until that has succeeded, the values of earlier runs of this node. Otherwise a node
// in a crash loop would fill its disk.
func (m *Manager) trimLocal(ctx context.Context) {
	isDone := true
	for r := range roles {
		if m.targets[r] != nil && m.isLocal(r) && (!m.olderDeleted || m.hasReleasedDeltas(r)) {
			needsSave, err := m.reconcileStore(ctx, r)
			isDone = isDone && !needsSave && err == nil
		}
	}
	m.olderDeleted = isDone
}
