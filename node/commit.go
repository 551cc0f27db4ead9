package node

import (
	"context"
	"encoding/json"
	"math"
	"os"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/persist/datafile"
)

const (
	journalDir = "journal" // under the data directory

	earlySnapshotPause = 5 * time.Second // between snapshots that a large journal asks for
)

// newCommitter also creates the journal, if the node has a data directory and takes snapshots: nothing else would ever truncate it.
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

// dropStaleManifest removes the journal's manifest if an older release has run since it was written.
func (n *Node) dropStaleManifest() {
	var f clockFile
	if raw, err := datafile.Read(n.cfg.DataFile("clock"), maxClockFile); err == nil && json.Unmarshal(raw, &f) == nil && !f.Manifest {
		_ = os.Remove(n.cfg.DataFile(journalDir + durable.ManifestSuffix)) // at worst, a loss is reported by mistake
	}
}

// boundJournal takes a snapshot whenever the journal is large, until ctx ends.
func (k *keeper) boundJournal(ctx context.Context) {
	for k.n.journal != nil {
		select {
		case <-k.n.journal.Large():
			_ = k.snapshots.Snapshot(ctx) // it logs the stores that fail
		case <-ctx.Done():
			return
		}
		select {
		case <-time.After(earlySnapshotPause):
		case <-ctx.Done():
		}
	}
}

// checkpoint is the journal's Checkpoint for a snapshot of this run.
func (k *keeper) checkpoint() (saved func()) {
	truncate, writer := k.n.journal.Checkpoint(), uint64(k.n.writer)
	return func() {
		values, ok := k.snapshots.LocalValues(writer)
		if !ok {
			values = math.MaxInt32 // no restart finds that many
		}
		truncate(durable.Snapshot{Writer: writer, Values: values})
	}
}

// checkSnapshot notes whether the restore has found the whole snapshot that replaced the start of the journal.
func (k *keeper) checkSnapshot() {
	_, needed := k.n.committer.Mark()
	found, ok := k.snapshots.LocalValues(needed.Writer)
	k.intact.Store(ok && found >= needed.Values)
}

func (n *Node) snapshotIntact() bool {
	k := n.keeper.Load()
	return k != nil && k.intact.Load()
}
