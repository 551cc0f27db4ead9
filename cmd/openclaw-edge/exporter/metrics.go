package exporter

import (
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("openclaw_exporter_"+name, help, labels, nil)
}

var (
	descNodes     = desc("nodes", "Number of nodes that the exporter polls.")
	descGroups    = desc("split_groups", "Number of groups of nodes that can reach each other: 1 in a healthy cluster, more in a partition, 0 if no node responds.")
	descAnswering = desc("node_answering", "1 if the node responded to the last poll.", "target", "node")
	descReady     = desc("node_ready", "1 if the node reports that it is ready for traffic.", "target", "node")
	descGroup     = desc("node_group", "Index of the group that the node belongs to. Group 1 is the largest.", "target", "node")
	descDisagrees = desc("node_disagrees", "1 if the node reports different members or limits than most nodes do.", "target", "node", "about")
	descTook      = desc("node_answer_seconds", "Duration of the last poll of the node, whether or not it succeeded.", "target", "node")
	descPolls     = desc("polls_total", "Polls of the node, by result.", "target", "result")
	descLast      = desc("last_poll_timestamp_seconds", "Unix time of the last poll of all nodes.")
)

// Describe names everything: the labels' values change, the metrics do not.
func (w *watcher) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descNodes, descGroups, descAnswering, descReady, descGroup, descDisagrees, descTook, descPolls, descLast} {
		out <- d
	}
}

// Collect shows the newest round, all of it or nothing.
func (w *watcher) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	gauge(descNodes, float64(len(w.targets)))
	for _, t := range w.targets {
		for r := range results {
			out <- prometheus.MustNewConstMetric(descPolls, prometheus.CounterValue, float64(t.polls[r].Load()), t.label, r.String())
		}
	}
	r := w.newest.Load()
	if r == nil {
		return
	}
	gauge(descLast, float64(r.at.UnixMilli())/1000)
	gauge(descGroups, float64(len(r.groups)))
	for n, group := range r.groups {
		for _, i := range group {
			gauge(descGroup, float64(n+1), w.targets[i].label, r.names[i])
		}
	}
	for i := range r.answers {
		a, labels := &r.answers[i], []string{w.targets[i].label, r.names[i]}
		gauge(descAnswering, truth(a.err == nil), labels...)
		gauge(descTook, a.took.Seconds(), labels...)
		if a.err != nil {
			continue
		}
		gauge(descReady, truth(a.ready), labels...)
		for about, odd := range r.disagree {
			gauge(descDisagrees, truth(odd[i]), labels[0], labels[1], about)
		}
	}
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (w *watcher) handler() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(w, collectors.NewBuildInfoCollector(),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		MaxRequestsInFlight: 8, EnableOpenMetrics: true,
		ErrorLog: slog.NewLogLogger(w.log.Handler(), slog.LevelWarn),
	}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("alive\n")) })
	return mux
}
