package core

import (
	"context"
	"fmt"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/persist"
)

// newStorage creates the part that saves and restores the node's data.
func (n *Node) newStorage() *storage.Service {
	return storage.New(storage.Config{
		Settings: &n.cfg, Writer: uint64(n.writer),
		Data: n.replicated(), Limiter: n.Limiter, Reservations: n.Reservations, Accounts: n.accounts,
		Gossip: n.gossip, Refill: n.refill,
		Journal: n.journal, Committer: n.committer, Strict: n.strict, LogStore: n.logStore, Copier: n.copier,
		Logger: n.log, Dropped: n.dropped,
		MayShare:      n.membership.MayShare,
		StillStopping: func() { n.server.NotifyStillStopping() }, // the server is created later
		HasData:       func() bool { return n.life.status().Data() == lifecycle.HasData },
	})
}

// newFiles creates the part that saves the refill clock, the votes and the limits.
func (n *Node) newFiles() *storage.Files {
	return storage.NewFiles(storage.FilesConfig{
		Settings: &n.cfg, Refill: n.refill, Limiter: n.Limiter, Reservations: n.Reservations, History: n.history, Logger: n.log, Dropped: n.dropped,
	})
}

// Snapshot saves all changes now. The error says why some were not saved. A node that is ready may need a few more seconds to verify the restored
// state, and Snapshot waits for that.
func (n *Node) Snapshot(ctx context.Context) error {
	if n.storage.Enabled() && !n.life.caughtUp() {
		if ok, why := n.Ready(); !ok {
			return fmt.Errorf("the node is still starting (%s); retry when /readyz returns 200", why)
		}
	}
	return n.storage.Snapshot(ctx)
}

// storeState is for GET /v1/cluster.
func (n *Node) storeState() api.StoreState {
	stats := n.storage.Stats()
	s := api.StoreState{FallbackActive: stats.FallbackActive(), PendingSegments: stats.Pending}
	if len(stats.Stores) > 0 {
		s.WritesTo = stats.WritesTo.String()
	}
	if !stats.LastSnapshot.IsZero() {
		at := stats.LastSnapshot.UTC()
		s.LastSnapshot = &at
	}
	return s
}

// storeHealth returns the stores under the names that people use for them.
func (n *Node) storeHealth(stats persist.Stats) (stores []api.StoreHealth) {
	for i, store := range stats.Stores {
		role := "local"
		switch {
		case i == 0:
			role = "primary"
		case i == 1 && n.storage.FallbackName() != "":
			role = "fallback"
		}
		stores = append(stores, api.StoreHealth{Name: n.storage.Title(store.Name), Role: role, Healthy: !store.Failing})
	}
	return stores
}
