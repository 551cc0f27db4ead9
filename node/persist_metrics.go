package node

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/persist"
)

// storeMetrics counts calls of stores.
type storeMetrics struct {
	operations *prometheus.CounterVec
	took       *prometheus.HistogramVec
}

var (
	storeOps     = []string{"put", "get", "list", "delete"}
	storeResults = []string{"ok", "partial", persist.Failed.String(), persist.Unknown.String(), persist.Throttled.String(),
		persist.Denied.String(), persist.Misconfigured.String(), persist.Rejected.String()}
)

func newStoreMetrics() storeMetrics {
	return storeMetrics{
		operations: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "openclaw_store_operations_total",
			Help: "Snapshot store operations, by store, operation and result.",
		}, []string{"store", "op", "result"}),
		took: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "openclaw_store_operation_duration_seconds",
			Help:    "Latency of snapshot store operations, by store and operation.",
			Buckets: []float64{.001, .005, .02, .1, .25, .5, 1, 2.5, 5, 10, 30, 120},
		}, []string{"store", "op"}),
	}
}

// expect makes the series of the stores begin at 0.
func (m *storeMetrics) expect(s config.Stores) {
	for _, store := range []persist.Store{s.Primary, s.Fallback, s.Disk} {
		if store == nil {
			continue
		}
		for _, op := range storeOps {
			m.took.WithLabelValues(store.Name(), op)
			for _, result := range storeResults {
				m.operations.WithLabelValues(store.Name(), op, result)
			}
		}
	}
}

func (m *storeMetrics) observe(store, op, result string, took time.Duration) {
	m.operations.WithLabelValues(store, op, result).Inc()
	m.took.WithLabelValues(store, op).Observe(took.Seconds())
}

// StoreStats is the stores' part of Stats.
type StoreStats struct {
	persist.Stats
	Fallback                      string        // its name: what waits there for the primary is pending
	SnapshotEvery, ReconcileEvery time.Duration // 0: nothing is persisted
}

func (n *Node) storeStats() StoreStats {
	s := StoreStats{Fallback: "redis"} // where there is none, the label of what never waits
	if k := n.keeper.Load(); k != nil {
		s.Stats, s.SnapshotEvery, s.ReconcileEvery = k.snapshots.Stats(), n.cfg.Persist.SnapshotEvery, n.cfg.Persist.ReconcileEvery
		if k.stores.Fallback != nil {
			s.Fallback = k.stores.Fallback.Name()
		}
	}
	return s
}

var (
	descFallback      = desc("store_fallback_active", "1 while snapshots are written to the fallback store.")
	descPending       = desc("store_pending_segments", "Snapshot segments in the fallback store that are waiting to be written to the primary store.", "store")
	descSnapshot      = desc("snapshot_last_success_timestamp_seconds", "Unix time at which the last complete snapshot started, or 0 if there is none. All earlier changes are stored.")
	descSnapshotEvery = desc("snapshot_interval_seconds", "Configured interval between snapshots, or 0 if persistence is off.")
	descReconcile     = desc("reconcile_last_success_timestamp_seconds", "Unix time of the last successful reconciliation of the stores, or 0 if there is none.")
	descReconcileRate = desc("reconcile_interval_seconds", "Configured interval between reconciliations, or 0 if persistence is off.")
	descReconciles    = desc("reconcile_runs_total", "Reconciliations of the stores, by result.", "result")
	descSetAside      = desc("store_set_aside_total", "Stored values that were skipped because they could not be loaded, by reason.", "reason")
)

var asideReasons = []string{"damaged", "newer", "cluster", "key", "refused"}

func (s *StoreStats) collect(gauge, counter func(d *prometheus.Desc, v float64, labels ...string)) {
	gauge(descFallback, truthValue(s.FallbackActive))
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
}

// timestamp is Unix seconds, 0 for never.
func timestamp(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}
