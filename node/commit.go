package node

import (
	"context"
	"encoding/json"
	"math"
	"os"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
	"github.com/openclaw/edge/node/internal/strict/statecopy"
	"github.com/openclaw/edge/persist/datafile"
)

const (
	journalDir = "journal" // under the data directory
	logDir     = "log"     // also under the data directory

	earlySnapshotPause = 5 * time.Second // the minimum pause between snapshots that are triggered by a large journal or log
)

// newCommitter creates the committer. It also creates the journal, if the node has a data directory and takes snapshots. Without snapshots, nothing
// would ever truncate the journal.
func (n *Node) newCommitter() *durable.Committer {
	log, p := n.log.With("part", "persist"), &n.cfg.Persist
	persists := p.Backend == config.BackendLocal || p.Backend == config.BackendCloudflare || p.RedisURL != ""
	if n.cfg.Stores != nil {
		persists = n.cfg.Stores.Primary != nil
	}
	if dir := n.cfg.DataFile(journalDir); dir != "" && persists {
		n.journal = durable.NewJournal(dir, log)
	}
	return durable.New(durable.Config{
		Journal: n.journal, Kinds: n.replicated().Kinds, Refill: n.refill, Wall: n.wallNow, Logger: log, Dropped: n.dropped,
		View: n.gossip.View,
		Send: n.sendEntry,
	})
}

// newStrictStorage creates the Raft log of strict limits, and the copier that fetches their state from a peer. The log stays in memory unless Node.Run
// opens the journal.
func (n *Node) newStrictStorage() {
	n.copier = statecopy.New(statecopy.Config{
		Call: n.strict.CallForCopy, Limiter: n.Limiter, Reservations: n.Reservations, Customers: n.customers, Refill: n.refill, Journal: n.committer,
	})
	n.logStore = raftlog.NewStore(n.cfg.DataFile(logDir), n.log.With("part", "persist"))
	n.logStore.SetExtra(n.copier.Clocks)
}

// hasJournal reports whether this run writes the journal and the log of strict limits. If the disk failed at startup, both stay closed.
func (k *keeper) hasJournal() bool { return k != nil && k.n.journal != nil && k.n.cfg.DataDir != "" }

// dropStaleManifest removes the manifest, which records the sizes of the journal's files, if an older release has run since it was written. Such a release
// deletes journal files without updating the manifest, which would look like lost data.
func (n *Node) dropStaleManifest() {
	var f clockFile
	if raw, err := datafile.Read(n.cfg.DataFile("clock"), maxClockFile); err == nil && json.Unmarshal(raw, &f) == nil && !f.Manifest {
		_ = os.Remove(n.cfg.DataFile(journalDir + durable.ManifestSuffix)) // if this fails, the worst outcome is a false report of lost data
	}
}

// boundJournal takes a snapshot whenever the journal or the log is large, until ctx ends.
func (k *keeper) boundJournal(ctx context.Context) {
	for k.n.journal != nil {
		select {
		case <-k.n.journal.Large():
		case <-k.n.logStore.Large():
		case <-ctx.Done():
			return
		}
		_ = k.snapshots.Snapshot(ctx) // Snapshot logs the stores that fail
		select {
		case <-time.After(earlySnapshotPause):
		case <-ctx.Done():
		}
	}
}

// checkpoint records the current ends of the Raft log and the journal. Call the returned function once this process has stored a snapshot. It discards the
// entries of both up to those ends.
func (k *keeper) checkpoint() (saved func()) {
	truncateLog, truncateJournal := k.n.logStore.Checkpoint(), k.n.journal.Checkpoint()
	writer := uint64(k.n.writer)
	return func() {
		values, ok := k.snapshots.LocalValues(writer)
		if !ok {
			values = math.MaxInt32 // more values than any restart can find, so the snapshot counts as incomplete
		}
		// The Raft log is truncated first, because its old entries may depend on a copy of the strict limits' state that is stored in the journal.
		truncateLog(raftlog.Snapshot{Writer: writer, Values: values})
		truncateJournal()
	}
}

// checkSnapshot sets k.intact if the node has found, at startup, the whole snapshot that the journal depends on. The journal's older entries were
// discarded when that snapshot was saved.
func (k *keeper) checkSnapshot() {
	_, needed := k.n.committer.Mark()
	found, ok := k.snapshots.LocalValues(needed.Writer)
	k.intact.Store(ok && found >= needed.Values)
}

// loadLog reads the log of strict limits after the restore. The log counts as lost unless the journal and the snapshot that it builds on are complete.
func (k *keeper) loadLog() {
	isVoid := k.n.strict.IsLogVoid() // asked first, because the log can be discarded as soon as it is loaded
	clocks, err := k.n.logStore.Load(func(needed raftlog.Snapshot) bool {
		found, usable := k.snapshots.LocalValues(needed.Writer)
		restored := usable && found >= needed.Values && len(k.n.unreadStores(true)) == 0
		return k.n.committer.Intact() && (restored || needed.Values == 0)
	})
	k.n.copier.RaiseClocks(clocks)
	if err != nil && !isVoid {
		k.n.log.Error("this node's log of strict decisions is incomplete, so the node votes again only as a new member; "+
			"unless another voter has the rest, strict limits can allow those takes again", "part", "persist", "err", err)
	}
}

func (n *Node) snapshotIntact() bool {
	k := n.keeper.Load()
	return k != nil && k.intact.Load()
}
