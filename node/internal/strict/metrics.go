package strict

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	took      *prometheus.HistogramVec
	byResult  map[string]prometheus.Observer
	takeovers prometheus.Counter
}

func newMetrics() metrics {
	m := metrics{
		took: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "openclaw_strict_request_duration_seconds",
			Help:    "Latency of operations on strict limits, by result: decided by the coordinator, repeated from its last denial, or undecided.",
			Buckets: []float64{.0005, .002, .01, .05, .1, .2, .5, 1, 3},
		}, []string{"result"}),
		takeovers: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "openclaw_strict_takeovers_total", Help: "Times that this node became the coordinator of strict limits.",
		}),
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

var (
	availableDesc   = prometheus.NewDesc("openclaw_strict_available", "1 if this node reaches a coordinator, 0 if it denies all requests to strict limits.", nil, nil)
	coordinatorDesc = prometheus.NewDesc("openclaw_strict_coordinator", "1 if this node is the coordinator of strict limits.", nil, nil)
	waitingDesc     = prometheus.NewDesc("openclaw_strict_waiting_for_data", "1 if this node denies all requests to strict limits because it may have missed their data.", nil, nil)
	termDesc        = prometheus.NewDesc("openclaw_strict_term", "The highest election term that this node knows. It increases with every takeover.", nil, nil)
	votersDesc      = prometheus.NewDesc("openclaw_strict_voters", "Nodes of which a majority must store each decision on a strict limit.", nil, nil)
)

// Describe implements prometheus.Collector.
func (s *Service) Describe(ch chan<- *prometheus.Desc) {
	s.metrics.took.Describe(ch)
	s.metrics.takeovers.Describe(ch)
	for _, d := range []*prometheus.Desc{availableDesc, coordinatorDesc, waitingDesc, termDesc, votersDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. A cluster without strict limits has none of these series.
func (s *Service) Collect(ch chan<- prometheus.Metric) {
	if !s.Limiter.HasStrict() {
		return
	}
	s.metrics.took.Collect(ch)
	s.metrics.takeovers.Collect(ch)
	bit, own := map[bool]float64{true: 1}, s.status()
	for d, value := range map[*prometheus.Desc]float64{
		availableDesc: bit[s.Available()], coordinatorDesc: bit[s.Coordinates()], termDesc: float64(own.Term.Number), votersDesc: float64(len(own.Voters)),
		waitingDesc: bit[s.waitsForData()],
	} {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value)
	}
}
