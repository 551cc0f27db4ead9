package core

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
)

// newCounts registers the metrics that every node has, also an embedded one. A part with metrics of its own is a prometheus.Collector, and is
// listed here. Those of limits, gossip and stores come from one Stats for each scrape: see metrics_stats.go.
func newCounts(n *Node) *prometheus.Registry {
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "openclaw_build_info",
		Help: "Always 1. The labels identify the node, its region, its cluster and its version.",
		ConstLabels: prometheus.Labels{
			"node": n.cfg.Node, "region": n.cfg.Region, "cluster": n.cfg.Cluster, "version": n.version,
		},
	})
	build.Set(1)
	n.reloaded = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "openclaw_config_last_reload_successful",
		Help: "1 if the last reload of the config file succeeded, 0 if it failed and the previous limits remain active.",
	})
	n.reloaded.Set(1)
	counts := prometheus.NewRegistry()
	counts.MustRegister(n.reloaded, n.dropped, build, statsCollector{n}, n.strict, n.waits, n.denials, n.tokens)
	counts.MustRegister(n.life.metrics()...)
	counts.MustRegister(n.storage.Metrics()...)
	counts.MustRegister(n.webhooks.Metrics()...)
	if n.journal != nil {
		counts.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "openclaw_journal_healthy",
			Help: "1 if this node can write its journal and its term, 0 if the disk is full, failing or hung. Absent without a journal.",
		}, func() float64 {
			if n.journal.Err() != nil || n.storage.HasUsageGap() || n.strict.DiskFailure() != nil {
				return 0
			}
			return 1
		}))
	}
	return counts
}

// Stats is what the core of the node tells a scrape. Gauges are as of now, counters since
// the start.
type Stats struct {
	Limits []limiter.LimitStats

	AliveMembers, UnreachableMembers, ExpectedMembers int                    // without those that have gossip.vote: false
	Speed                                             [crdt.Policies]float64 // of each refill clock, 0 to 1

	FramesReceived           map[string]uint64 // by peer: bounded by the roster
	FramesDropped            map[string]uint64 // by reason: a fixed set, each from 0
	BytesSent, BytesReceived uint64
	Peers                    []PeerStats
	Repairs                  uint64

	Store StoreStats
}

// PeerStats is one peer as gossip sees it.
type PeerStats struct {
	Peer string        // node name
	Lag  time.Duration // age of the oldest change it has not acknowledged; 0: none
	Skew time.Duration // its clock less ours

	Stopped bool // it has shut down without leaving, and counts as neither alive nor unreachable
}

// Metrics returns the metrics that every node has.
func (n *Node) Metrics() prometheus.Collector { return n.counts }
