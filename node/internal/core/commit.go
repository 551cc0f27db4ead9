package core

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
	"github.com/openclaw/edge/node/internal/strict/statecopy"
)

const (
	journalDir = "journal" // under the data directory
	logDir     = "log"     // also under the data directory
)

// newCommitter creates the committer. It also creates the journal, if the node has a data directory
// and takes snapshots. Without snapshots, nothing would ever truncate the journal.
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
		View:  n.gossip.View,
		Empty: durable.Batch{Kind: account.RecordsKind, Data: ledger.EmptyBatch()},
		Send:  n.sendEntry,
		Replay: func(b durable.Batch, at time.Time, clock crdt.Readings) (bool, error) {
			return n.storage.Replay(b, at, clock) // the storage is created later
		},
	})
}

// newStrictStorage creates the Raft log of strict limits, and the copier that fetches their state
// from a peer. The log stays in memory unless Node.Run opens the journal.
func (n *Node) newStrictStorage() {
	n.copier = statecopy.New(statecopy.Config{
		Call: n.strict.CallForCopy, Limiter: n.Limiter, Reservations: n.Reservations, Customers: n.customers, Refill: n.refill, Journal: n.committer,
	})
	n.logStore = raftlog.NewStore(n.cfg.DataFile(logDir), n.log.With("part", "persist"))
	n.logStore.SetExtra(n.copier.Clocks)
}
