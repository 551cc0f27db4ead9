package storage

import (
	"context"
	"math"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
)

const earlySnapshotPause = 5 * time.Second // the minimum pause between snapshots that are triggered by a large journal or log

// HasJournal reports whether this run writes the journal and the log of strict limits. If the disk
// failed at startup, both stay closed.
func (s *Service) HasJournal() bool {
	return s.Enabled() && s.cfg.Journal != nil && s.cfg.Settings.DataDir != ""
}

// Replay implements durable.Config.Replay.
func (s *Service) Replay(b durable.Batch, at time.Time, clock crdt.Readings) (isLoaded bool, err error) {
	if IsRecorded(b.Kind) {
		return true, s.state.records.Replay(b.Data, at, clock)
	}
	for _, source := range s.state.usage.sources {
		if source.kind.ID == b.Kind {
			return true, source.Replay(func() error { return source.kind.Load(b.Data, at, clock) })
		}
	}
	return false, nil
}

// HasUsageGap reports whether usage is not being journaled, because a write has failed.
func (s *Service) HasUsageGap() bool { return s.Enabled() && s.state.usage.isStopped.Load() }

// boundJournal takes a snapshot whenever the journal or the log is large, or the journal lacks
// usage, until ctx ends. The size of the journal depends on the traffic, so it causes no write to a
// shared store.
func (s *Service) boundJournal(ctx context.Context) {
	for s.cfg.Journal != nil {
		save := s.snapshots.SnapshotToDisk
		select {
		case <-s.cfg.Journal.Large():
		case <-s.state.usage.needsSnapshot:
		case <-s.cfg.LogStore.Large():
			save = s.snapshots.Snapshot
		case <-ctx.Done():
			return
		}
		_ = save(ctx) // it logs the stores that fail
		select {
		case <-time.After(earlySnapshotPause):
		case <-ctx.Done():
		}
	}
}

// checkpoint records the current ends of the Raft log and the journal. Package snapshot calls the
// returned function once this process has stored a snapshot. It discards the entries of both up to
// those ends.
func (s *state) checkpoint() (saved func()) {
	cfg := &s.service.cfg
	saveRecord := s.service.checkpointRecord()
	if cfg.Journal == nil {
		return saveRecord
	}
	s.service.marking.Do(s.service.markIncomplete)
	isComplete := cfg.HasData()
	cfg.Accounts.FinishErasures() // so that the rest of the journal gets no erased name
	truncateLog, truncateJournal := cfg.LogStore.Checkpoint(), s.usage.checkpoint()
	return func() {
		values, ok := s.service.snapshots.LocalValues(cfg.Writer)
		if !ok {
			values = math.MaxInt32 // more values than any restart can find, so the snapshot counts as incomplete
		}
		// The Raft log is truncated first, because its old entries may depend on a copy of the
		// strict limits' state that is stored in the journal.
		err := truncateLog(raftlog.Snapshot{Writer: cfg.Writer, Values: values})
		truncateJournal()
		s.checkpointFailed = err != nil
		saveRecord()
		if isComplete {
			s.service.markComplete()
		}
	}
}

// CheckpointFailed reports whether the log may still expect the values of an earlier snapshot.
func (s *state) CheckpointFailed() bool { return s.checkpointFailed }

// loadLog reads the log of strict limits after the restore. The log counts as lost unless the
// journal and the snapshot that it builds on are complete.
func (s *Service) loadLog() {
	isVoid := s.cfg.Strict.IsLogVoid() // asked first, because the log can be discarded as soon as it is loaded
	clocks, err := s.cfg.LogStore.Load(func(needed raftlog.Snapshot) bool {
		found, usable := s.snapshots.LocalValues(needed.Writer)
		isCounted := usable && !isVoid && needed.Values < math.MaxInt32 && len(s.Unread(true)) == 0
		if missing := needed.Values - found; isCounted && missing > 0 {
			s.cfg.Logger.Error("snapshot files are missing from the data directory; their data is lost unless a peer or another store has it",
				"part", "persist", "missing", missing, "expected", needed.Values)
			s.noteMissing("disk", "snapshot files")
		}
		restored := usable && found >= needed.Values && len(s.Unread(true)) == 0
		return s.cfg.Committer.Intact() && (restored || needed.Values == 0)
	})
	s.cfg.Copier.RaiseClocks(clocks)
	if err != nil && !isVoid {
		s.cfg.Logger.Error("this node's log of strict decisions is incomplete, so the node votes again only as a new member; "+
			"unless another voter has the rest, strict limits can allow those takes again", "part", "persist", "err", err)
	}
}
