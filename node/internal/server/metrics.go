package server

import (
	"log"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/openclaw/edge/node/internal/frontend/listen"
)

// metrics is everything on /metrics: Config.Metrics, and the metrics of the process and the
// listeners. Each front end registers its own.
type metrics struct {
	registry *prometheus.Registry
	grpc     *prometheus.HistogramVec
	refused  *prometheus.CounterVec // connections
	panics   *prometheus.CounterVec
	errors   *log.Logger
}

// A scrape walks the whole table, so few run at once; others get 503.
const (
	maxScrapes    = 4
	scrapeTimeout = 20 * time.Second
)

func newMetrics(cfg *Config) *metrics {
	m := &metrics{
		errors:   slog.NewLogLogger(cfg.Log.Handler(), slog.LevelWarn),
		registry: prometheus.NewRegistry(),
		grpc: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "openclaw_grpc_request_duration_seconds", Help: "Latency of gRPC requests, by method and status code.",
			Buckets: []float64{25e-6, 50e-6, 100e-6, 250e-6, 500e-6, 1e-3, 2.5e-3, 10e-3, 50e-3, 250e-3, 1, 5},
		}, []string{"route", "status"}),
		refused: listen.NewRefused(),
		panics: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "openclaw_handler_panics_total", Help: "Requests whose handler panicked, by front end. The log has the stack trace.",
		}, []string{"front_end"}),
	}
	m.registry.MustRegister(cfg.Metrics, m.grpc, m.refused, m.panics,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "openclaw_memory_limit_bytes",
		Help: "Memory that the process can use: the lowest of --max-memory, the limit of its container or systemd unit, GOMEMLIMIT, and what other processes leave of the machine's memory.",
	}, cfg.Memory.Limit))
	return m
}

func (m *metrics) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{
		MaxRequestsInFlight: maxScrapes,
		Timeout:             scrapeTimeout,
		EnableOpenMetrics:   true,
		ErrorHandling:       promhttp.ContinueOnError, // one bad series must not blind every alert
		ErrorLog:            m.errors,
	}))
	return mux
}
