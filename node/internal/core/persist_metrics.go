package core

import (
	"cmp"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/persist"
)

// StoreStats is the stores' part of Stats.
type StoreStats struct {
	persist.Stats
	Fallback                      string        // its name: what waits there for the primary is pending
	SnapshotEvery, ReconcileEvery time.Duration // 0: nothing is persisted
}

func (n *Node) storeStats() StoreStats {
	s := StoreStats{Stats: n.storage.Stats()}
	s.Fallback = cmp.Or(n.storage.FallbackName(), "redis") // without a fallback, the series of pending segments still needs a label
	if n.storage.Enabled() {
		s.SnapshotEvery, s.ReconcileEvery = n.cfg.Persist.SnapshotEvery, n.cfg.Persist.ReconcileEvery
	}
	return s
}

var (
	descFallback      = desc("store_fallback_active", "1 while snapshots are written to the fallback store.")
	descStoreHealthy  = desc("store_healthy", "1 if this node's last write to the store and its last other call succeeded. An idle store is called at each reconciliation.", "store")
	descPending       = desc("store_pending_segments", "Snapshot segments in the fallback store that are waiting to be written to the primary store.", "store")
	descSnapshot      = desc("snapshot_last_success_timestamp_seconds", "Unix time at which the last complete snapshot started, or 0 if there is none. All earlier changes are stored.")
	descSnapshotEvery = desc("snapshot_interval_seconds", "Configured interval between snapshots, or 0 if persistence is off.")
	descReconcile     = desc("reconcile_last_success_timestamp_seconds", "Unix time of the last successful reconciliation of the stores, or 0 if there is none.")
	descReconcileRate = desc("reconcile_interval_seconds", "Configured interval between reconciliations, or 0 if persistence is off.")
	descReconciles    = desc("reconcile_runs_total", "Reconciliations of the stores, by result.", "result")
	descSetAside      = desc("store_set_aside_total", "Stored values that were skipped because they could not be loaded, by reason.", "reason")

	descWrittenBytes  = desc("store_written_bytes_total", "Bytes of snapshot values written to each store. Uploads to Cloudflare KV are base64-encoded, so they are a third larger than this.", "store")
	descWrittenValues = desc("store_written_values_total", "Snapshot values written to each store. Cloudflare KV bills each value as one write.", "store")
	descDeletedValues = desc("store_deleted_values_total", "Snapshot values deleted from each store. Cloudflare KV bills deletes like writes.", "store")
)

var asideReasons = []string{"damaged", "newer", "cluster", "key", "refused"}

func (s *StoreStats) collect(gauge, counter func(d *prometheus.Desc, v float64, labels ...string)) {
	gauge(descFallback, truthValue(s.FallbackActive()))
	gauge(descPending, float64(s.Pending), s.Fallback)
	gauge(descSnapshot, timestamp(s.LastSnapshot))
	gauge(descSnapshotEvery, s.SnapshotEvery.Seconds())
	gauge(descReconcile, timestamp(s.LastReconcile))
	gauge(descReconcileRate, s.ReconcileEvery.Seconds())
	for _, result := range []string{persist.ReconcileOK, persist.ReconcileFailed} {
		counter(descReconciles, float64(s.Reconciles[result]), result)
	}
	for _, reason := range asideReasons {
		counter(descSetAside, float64(s.SetAside[reason]), reason)
	}
	s.collectUsage(gauge, counter)
}

// collectUsage reports the health of each store, and what was written to it and deleted. Stores with the same name, which config.Stores allows, are added up, because
// a duplicate series is an error.
func (s *StoreStats) collectUsage(gauge, counter func(d *prometheus.Desc, v float64, labels ...string)) {
	byName := map[string]persist.StoreStats{}
	for _, store := range s.Stores {
		sum := byName[store.Name]
		sum.WrittenBytes += store.WrittenBytes
		sum.Written += store.Written
		sum.Deleted += store.Deleted
		sum.Failing = sum.Failing || store.Failing
		byName[store.Name] = sum
	}
	for name, sum := range byName {
		gauge(descStoreHealthy, truthValue(!sum.Failing), name)
		counter(descWrittenBytes, float64(sum.WrittenBytes), name)
		counter(descWrittenValues, float64(sum.Written), name)
		counter(descDeletedValues, float64(sum.Deleted), name)
	}
}

// timestamp is Unix seconds, 0 for never.
func timestamp(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}
