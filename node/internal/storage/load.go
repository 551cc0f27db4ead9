package storage

import (
	"context"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/openclaw/edge/gossip/protocol"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/snapshot"
)

// largeRestore is the number of bytes read above which a restore returns its garbage to the
// operating system immediately. On a node with few requests, the next collection would be minutes
// away, and the process would keep the memory.
const largeRestore = 4 << 20

func (s *Service) restore(ctx context.Context) {
	defer s.restored.Store(true)
	s.readMark()
	s.readRecord()
	shared, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.awaitsShared, cancel)()
	_, _ = s.snapshots.Load(ctx, shared, func() bool { return !s.cfg.HasData() }) // it logs what it could not read, and the Manager's Run retries that
	s.state.records.EndRestore()
	s.state.usage.skipLoaded(ctx)
	if s.HasJournal() && ctx.Err() == nil { // an interrupted restore says nothing about the snapshot
		s.loadLog()
		if !s.cfg.Committer.Intact() { // no store has the writes since the last snapshot
			s.noteLoss(true, "")
			s.noteLoss(false, "")
		}
	}
	s.restoreHandovers()
	if ctx.Err() == nil {
		s.saveLoss(s.lostAt(true))
	}
	if s.snapshots.Stats().Restored.Bytes > largeRestore {
		debug.FreeOSMemory()
	}
}

// Restoring reports whether the Service is enabled, and its restore has neither finished nor been
// given up.
func (s *Service) Restoring() bool { return s.Enabled() && !s.restored.Load() }

// SkipShared makes the restore give up on the shared stores. It still reads the disk to its end.
func (s *Service) SkipShared() { s.skipShared() }

// Stored returns how far the snapshots have been read, and the number of values so far.
func (s *Service) Stored() (stored lifecycle.Stored, values uint64) {
	stats := s.Stats()
	stored.IsShared, stored.HasBackup = s.stores.Shared, s.hasBackup.Load()
	stored.Former = protocol.Stores(s.former.Load())
	var unread []string
	for i, store := range stats.Stores {
		load, isRead := store.Load, !slices.Contains(stats.Unread, store.Name)
		isOwn := s.isOwn(store.Name)
		if isOwn {
			stored.ReadsDisk = !load.HasEnded
			stored.IsDiskStuck = !load.HasEnded && load.Idle >= snapshot.LoadPatience
			stored.HasCopy = isRead && load.Read > 0 && !s.isMarked.Load()
		} else if !load.HasEnded {
			stored.ReadsShared = true
		}
		isSpareDisk := isOwn && i > 0 && load.Listed == 0 // a disk that cannot even be listed must not keep the shared stores from counting
		if !isRead && !isSpareDisk {
			unread = append(unread, s.Title(store.Name))
		}
		stored.HasValues = stored.HasValues || i == 0 && s.stores.Shared && load.Read > 0
		values += uint64(load.Read)
	}
	stored.Unread = strings.Join(unread, " and ")
	return stored, values
}

// NoteBackup sets lifecycle.Stored.HasBackup.
func (s *Service) NoteBackup() { s.hasBackup.Store(true) }

// The bits of protocol.Stores. They are sent to peers and saved in incompleteFile.
const (
	storeKV protocol.Stores = 1 << iota // and any shared store that is not Redis
	storeRedis
)

// SharedStores implements protocol.Config.Stores.
func (s *Service) SharedStores() (all, unread protocol.Stores) {
	stats := s.Stats()
	for _, store := range stats.Stores {
		bit := storeKV
		switch {
		case s.isOwn(store.Name):
			continue
		case store.Name == "redis":
			bit = storeRedis
		}
		all |= bit
		if slices.Contains(stats.Unread, store.Name) {
			unread |= bit
		}
	}
	return all, unread
}

// Title returns the name of a store for people.
func (s *Service) Title(name string) string {
	isLocal := s.cfg.Settings.Persist.Backend == config.BackendLocal && s.cfg.Settings.Stores == nil
	switch {
	case name == "disk", name == "kv" && isLocal: // the metrics call the primary store kv in any case
		return "the disk"
	case name == "kv":
		return "Cloudflare KV"
	case name == "redis":
		return "Redis"
	}
	return name
}

func (s *Service) isOwn(name string) bool {
	own := s.ownStore()
	return own != nil && own.Name() == name
}

// ownStore returns the store in the data directory, or nil.
func (s *Service) ownStore() persist.Store {
	if s.stores.Shared {
		return s.stores.Disk
	}
	return s.stores.Primary
}
