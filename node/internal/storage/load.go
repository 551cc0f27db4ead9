package storage

import (
	"context"
	"os"
	"runtime/debug"
	"slices"

	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/datafile"
	"github.com/openclaw/edge/persist/snapshot"
)

const (
	// incompleteFile exists from before a node's first snapshot until it has saved the result of a completed load. Without it, a node that has saved
	// half of the cluster's data would take that for a copy after a restart.
	incompleteFile = "snapshots.incomplete"

	// largeRestore is the number of bytes read above which a restore returns its garbage to the operating system immediately. On a node with few
	// requests, the next collection would be minutes away, and the process would keep the memory.
	largeRestore = 4 << 20
)

func (s *Service) restore(ctx context.Context) {
	defer s.restored.Store(true)
	_, err := os.Stat(s.cfg.Settings.DataFile(incompleteFile))
	s.isMarked.Store(err == nil)
	shared, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.awaitsShared, cancel)()
	_, _ = s.snapshots.Load(ctx, shared, func() bool { return !s.cfg.HasData() }) // it logs what it could not read, and the Manager's Run retries that
	s.checkSnapshot()
	s.state.records.EndRestore()
	if s.HasJournal() && ctx.Err() == nil { // an interrupted restore says nothing about the snapshot
		s.loadLog()
	}
	if s.snapshots.Stats().Restored.Bytes > largeRestore {
		debug.FreeOSMemory()
	}
}

// Restoring reports whether the Service is enabled, and its restore has neither finished nor been given up.
func (s *Service) Restoring() bool { return s.Enabled() && !s.restored.Load() }

// SkipShared makes the restore give up on the shared stores. It still reads the disk to its end.
func (s *Service) SkipShared() { s.skipShared() }

// Stored returns how far the snapshots have been read, and the number of values so far.
func (s *Service) Stored() (stored lifecycle.Stored, values uint64) {
	stats := s.Stats()
	stored.IsShared = s.stores.Shared
	for i, store := range stats.Stores {
		load, isRead := store.Load, !slices.Contains(stats.Unread, store.Name)
		if own := s.ownStore(); own != nil && own.Name() == store.Name {
			stored.ReadsDisk = !load.HasEnded
			stored.IsDiskStuck = !load.HasEnded && load.Idle >= snapshot.LoadPatience
			stored.HasCopy = isRead && load.Read > 0 && !s.isMarked.Load()
		} else if !load.HasEnded {
			stored.ReadsShared = true
		}
		stored.LacksStore = stored.LacksStore || !isRead && (i == 0 || load.Listed > 0)
		stored.HasValues = stored.HasValues || i == 0 && s.stores.Shared && load.Read > 0
		values += uint64(load.Read)
	}
	return stored, values
}

// ownStore returns the store in the data directory, or nil.
func (s *Service) ownStore() persist.Store {
	if s.stores.Shared {
		return s.stores.Disk
	}
	return s.stores.Primary
}

// markIncomplete creates incompleteFile, unless the disk has a copy. It precedes the first snapshot.
func (s *Service) markIncomplete() {
	path := s.cfg.Settings.DataFile(incompleteFile)
	if stored, _ := s.Stored(); !stored.HasCopy && path != "" {
		s.isMarked.Store(true)
		_ = datafile.WriteSynced(path, nil, 0o600) // if the disk fails, the snapshots report that
	}
}

// markComplete removes incompleteFile.
func (s *Service) markComplete() {
	if s.isMarked.Swap(false) {
		_ = os.Remove(s.cfg.Settings.DataFile(incompleteFile)) // if it stays, the next start only waits for its peers
	}
}
