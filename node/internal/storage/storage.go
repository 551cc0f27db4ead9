// Package storage saves a node's data to its snapshot stores, and restores it. It connects package
// snapshot, which has the algorithm, to the parts of a node.
//
//	storage.go   the Service and its life cycle
//	stores.go    opening the configured stores
//	load.go      the restore, and whether the disk has a complete copy
//	record.go    what the disk's copy lacks, and whose last changes it has
//	state.go     the node's data as a snapshot.State
//	delta.go     its deltas
//	kinds.go     the kinds of data that snapshots and backups treat specially
//	writers.go   which other processes may still write to a store, and unknown ones
//	journal.go   truncating the journal and the Raft log after a snapshot, and checking them after a restore
//	usage.go     journaling the usage between snapshots
//	handover.go  how a non-voter avoids its final snapshot
//	final.go     waiting for the final snapshot
//	aside.go     copies of unusable stored values
//	metrics.go   the metrics of store operations
//
// The type Files, in files.go and clockfile.go, saves the small files that are not part of a snapshot.
package storage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/strict"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
	"github.com/openclaw/edge/node/internal/strict/statecopy"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/snapshot"
)

// Config holds the parts of a node that a Service uses. All are required, except Journal.
type Config struct {
	Settings *config.Config // never modified; DataDir may change until Open is called
	Writer   uint64         // the ID of this run of the node

	// The data to save.
	Data         replica.Config // its collections must not be shared with gossip, because they have buffers
	Limiter      *limiter.Limiter
	Reservations *reserve.Reservations
	Accounts     *account.Service

	// The cluster.
	Gossip *gossip.Gossip
	Refill *refill.Clock

	// The logs that hold the changes since the last snapshot.
	Journal   *durable.Journal // nil: there is none
	Committer *durable.Committer
	Strict    *strict.Service
	LogStore  *raftlog.Store
	Copier    *statecopy.Copier

	Logger        *slog.Logger
	Dropped       *dropped.Recorder
	HasData       func() bool  // see lifecycle.HasData
	MayShare      func() error // see snapshot.Config
	StillStopping func()       // called every few seconds while the final snapshot is being written
}

// Service saves a node's data to its stores, and restores it:
//
//	Open ─▶ Run: restore ─▶ wait for Begin ─▶ snapshots and reconciliations ─▶ final snapshot ─▶ Close
//
// The node is not ready and does not catch up until the restore has ended, because the state in
// peers and stores takes precedence over the config file.
//
// A Service is disabled before Open, and stays so if no store is configured. Its methods may be
// called in either state, and from any goroutine.
type Service struct {
	cfg     Config
	metrics metrics

	enabled   atomic.Bool // Open sets it after the next three fields, which then never change
	stores    config.Stores
	state     *state
	snapshots *snapshot.Manager

	awaitsShared context.Context // until SkipShared
	skipShared   context.CancelFunc

	restored  atomic.Bool
	marking   sync.Once     // of markIncomplete
	isMarked  atomic.Bool   // incompleteFile exists
	former    atomic.Uint32 // lifecycle.Stored.Former
	hasBackup atomic.Bool   // see NoteBackup
	pauses    atomic.Int32  // see PauseSnapshots
	begun     chan struct{} // closed by Begin

	record record

	successor    atomic.Uint64 // the writer of the voter that saves the changes of this stopping node; 0: none
	primaryFails atomic.Bool   // the last write to the primary store failed
}

// New returns a disabled Service. It opens nothing.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, metrics: newMetrics(), begun: make(chan struct{})}
	s.awaitsShared, s.skipShared = context.WithCancel(context.Background())
	return s
}

// Open opens the configured stores, and enables the Service if there are any. It accesses the disk,
// but not the network. Call it once, before Run.
func (s *Service) Open() error {
	c := s.cfg.Settings
	stores, err := s.openStores()
	if err != nil {
		closeStores(stores)
		return err
	}
	if stores.Primary == nil {
		s.cfg.Logger.Warn("persistence is disabled; state is kept only in the memory of this node and its peers",
			"backend", c.Persist.Backend, "data_dir", c.DataDir)
		return nil
	}
	s.stores = stores
	s.state = newState(s)
	s.snapshots, err = snapshot.New(snapshot.Config{
		Cluster: c.Cluster, Node: c.Node, Writer: s.cfg.Writer, Segments: s.state.specs,
		Primary: stores.Primary, Shared: stores.Shared, Fallback: stores.Fallback, Disk: stores.Disk,
		Every: c.Persist.SnapshotEvery, ReconcileEvery: c.Persist.ReconcileEvery,
		WallAhead: c.WallAhead, State: s.state, Current: s.mayWrite, Heard: s.Hears, Observe: s.observe, SetAside: s.keepAside,
		Paused: s.isPaused, MayShare: s.cfg.MayShare,
		Checkpoint: s.state.checkpoint, Missing: s.noteMissing, Unusable: s.noteUnusable, Erasures: s.cfg.Accounts.FinishErasures, Logger: s.cfg.Logger.With("part", "persist"),
	})
	if err != nil {
		closeStores(stores)
		return err
	}
	s.metrics.initSeries(stores)
	s.enabled.Store(true)
	return nil
}

// Enabled reports whether Open has opened a store.
func (s *Service) Enabled() bool { return s.enabled.Load() }

// Close closes the stores. Call it after Run has returned.
func (s *Service) Close() {
	if s.Enabled() {
		closeStores(s.stores)
	}
}

// Run restores the node's data, takes snapshots from Begin until ctx ends, and then writes the
// final snapshot. A failing store never ends it. The error describes what the final snapshot could
// not save. If the Service is disabled, Run returns immediately.
func (s *Service) Run(ctx context.Context) error {
	if !s.Enabled() {
		return nil
	}
	journaled := inBackground(func() { s.state.usage.run(ctx) })
	s.restore(ctx)
	select {
	case <-s.begun:
	case <-ctx.Done():
		if !s.cfg.Limiter.CaughtUp() {
			awaitDisk(journaled)
			return nil // the stored data is unchanged, and the journal has what this run has added
		}
	}
	final, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	done := make(chan error, 1)
	go func() {
		var early sync.WaitGroup
		early.Go(func() { s.boundJournal(ctx) })
		s.snapshots.Run(ctx)
		early.Wait()
		awaitDisk(journaled)
		if errors.Is(context.Cause(ctx), gossip.ErrForgotten) { // a node that was removed from the cluster must not save its state
			done <- nil
		} else {
			done <- s.snapshots.Finish(final)
		}
	}()
	<-ctx.Done()
	return s.awaitLast(done)
}

// PauseSnapshots suspends the periodic snapshots until resume is called. The journal and Snapshot
// keep working. While a large backup is merged, each would write all that has been merged so far.
func (s *Service) PauseSnapshots() (resume func()) {
	s.pauses.Add(1)
	return sync.OnceFunc(func() { s.pauses.Add(-1) })
}

func (s *Service) isPaused() bool { return s.pauses.Load() > 0 || s.awaitsUpgrade() }

// awaitsUpgrade reports whether the stores belong to a cluster that is too old for this node. A
// founder can learn that after Begin. It may have served by then, so it still saves when it stops.
func (s *Service) awaitsUpgrade() bool { return s.cfg.Gossip.View().AwaitsUpgrade }

// Begin allows snapshots. Call it once, when the node has caught up.
func (s *Service) Begin() { close(s.begun) }

// Snapshot waits for Begin, and then saves all changes. The error says why some were not saved.
func (s *Service) Snapshot(ctx context.Context) error {
	if !s.Enabled() {
		return errors.New("persistence is disabled on this node; set persist.kv.backend or --data-dir")
	}
	if !s.cfg.Limiter.CaughtUp() {
		select {
		case <-s.begun:
		case <-ctx.Done():
			return fmt.Errorf("the node is still verifying the restored state; retry in a few seconds: %w", ctx.Err())
		}
	}
	return s.snapshots.Snapshot(ctx)
}

// Stats returns the statistics of the stores, or the zero value if the Service is disabled.
func (s *Service) Stats() persist.Stats {
	if !s.Enabled() {
		return persist.Stats{}
	}
	return s.snapshots.Stats()
}

// FallbackName returns the name of the fallback store, or "" if there is none.
func (s *Service) FallbackName() string {
	if !s.Enabled() || s.stores.Fallback == nil {
		return ""
	}
	return s.stores.Fallback.Name()
}

// Unread returns the names of the stores that have never been read completely. With local, only the
// store in the data directory counts.
func (s *Service) Unread(local bool) []string {
	if !s.Enabled() {
		return nil
	}
	return slices.DeleteFunc(s.snapshots.Stats().Unread, func(name string) bool { return local && !s.isOwn(name) })
}
