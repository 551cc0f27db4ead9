package storage

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/persist"
)

// metrics counts and times store operations.
type metrics struct {
	operations *prometheus.CounterVec
	took       *prometheus.HistogramVec
}

var (
	storeOps     = []string{"put", "get", "list", "delete"}
	storeResults = []string{"ok", "partial", persist.Failed.String(), persist.Unknown.String(), persist.Throttled.String(),
		persist.Denied.String(), persist.Misconfigured.String(), persist.Rejected.String()}
)

func newMetrics() metrics {
	return metrics{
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

// initSeries creates the series of the given stores, so that they start at 0.
func (m *metrics) initSeries(s config.Stores) {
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

// Metrics returns the collectors of the metrics of store operations.
func (s *Service) Metrics() []prometheus.Collector {
	return []prometheus.Collector{s.metrics.operations, s.metrics.took}
}

// observe records the metrics of a store operation, and tracks whether writes to the primary store
// are failing.
func (s *Service) observe(store, op, result string, took time.Duration) {
	s.metrics.operations.WithLabelValues(store, op, result).Inc()
	s.metrics.took.WithLabelValues(store, op).Observe(took.Seconds())
	if op == "put" && store == s.stores.Primary.Name() {
		s.primaryFails.Store(result != "ok")
	}
}
