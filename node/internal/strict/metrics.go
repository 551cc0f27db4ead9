package strict

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	took     *prometheus.HistogramVec
	byResult map[string]prometheus.Observer
}

func newMetrics() metrics {
	m := metrics{
		took: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "openclaw_strict_request_duration_seconds",
			Help:    "Latency of operations on strict limits, by result: decided by the leader, repeated from its last denial, or undecided.",
			Buckets: []float64{.0005, .002, .01, .05, .1, .2, .5, 1, 3},
		}, []string{"result"}),
		byResult: map[string]prometheus.Observer{},
	}
	for _, result := range []string{"decided", "repeated", "undecided"} {
		m.byResult[result] = m.took.WithLabelValues(result)
	}
	return m
}

func (m *metrics) count(result string, began time.Time) {
	m.byResult[result].Observe(time.Since(began).Seconds())
}

// Describe implements prometheus.Collector.
func (s *Service) Describe(ch chan<- *prometheus.Desc) {
	s.metrics.took.Describe(ch)
	s.Group.Describe(ch)
}

// Collect implements prometheus.Collector. A cluster without strict limits has none of these series.
func (s *Service) Collect(ch chan<- prometheus.Metric) {
	if !s.Limiter.HasStrict() {
		return
	}
	s.metrics.took.Collect(ch)
	s.Group.Collect(ch)
}
