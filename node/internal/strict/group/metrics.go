package group

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/internal/strict/founding"
)

var (
	availableDesc = prometheus.NewDesc("openclaw_strict_available",
		"1 if this node reaches a leader, 0 if it denies all requests to strict limits.", nil, nil)
	coordinatorDesc = prometheus.NewDesc("openclaw_strict_coordinator", "1 if this node is the leader of strict limits.", nil, nil)
	waitingDesc     = prometheus.NewDesc("openclaw_strict_waiting_for_data",
		"1 if this node denies all requests to strict limits because it may have missed their data.", nil, nil)
	termDesc        = prometheus.NewDesc("openclaw_strict_term", "The highest election term that this node knows. It increases with every takeover.", nil, nil)
	votersDesc      = prometheus.NewDesc("openclaw_strict_voters", "Nodes of which a majority must store each decision on a strict limit.", nil, nil)
	streamBytesDesc = prometheus.NewDesc("openclaw_strict_stream_bytes_total",
		"Bytes of Raft streams sent and received. They use the gossip port, but are not part of openclaw_gossip_bytes_total.", []string{"direction"}, nil)
)

func newTakeovers() prometheus.Counter {
	return prometheus.NewCounter(prometheus.CounterOpts{
		Name: "openclaw_strict_takeovers_total", Help: "Times that this node became the leader of strict limits.",
	})
}

func newSyncs() prometheus.Histogram {
	return prometheus.NewHistogram(prometheus.HistogramOpts{
		Name:    "openclaw_strict_sync_duration_seconds",
		Help:    "Latency of the syncs (fsync) of the log of strict limits on this node's disk.",
		Buckets: []float64{.001, .004, .016, .064, .25, .5, 1, 2, 4, 8},
	})
}

// Describe implements prometheus.Collector.
func (g *Group) Describe(ch chan<- *prometheus.Desc) {
	g.takeovers.Describe(ch)
	g.syncs.Describe(ch)
	for _, d := range []*prometheus.Desc{availableDesc, coordinatorDesc, waitingDesc, termDesc, votersDesc, streamBytesDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (g *Group) Collect(ch chan<- prometheus.Metric) {
	g.mu.Lock()
	route, voters := g.own.route, len(g.voters())
	term := max(g.own.Term, g.termFile.Term(), route.Term.Number)
	g.mu.Unlock()
	g.takeovers.Collect(ch)
	g.syncs.Collect(ch)
	sent, received := g.streams.Bytes()
	ch <- prometheus.MustNewConstMetric(streamBytesDesc, prometheus.CounterValue, float64(sent), "sent")
	ch <- prometheus.MustNewConstMetric(streamBytesDesc, prometheus.CounterValue, float64(received), "received")
	bit := map[bool]float64{true: 1}
	for d, value := range map[*prometheus.Desc]float64{
		availableDesc: bit[route.isAvailable()], coordinatorDesc: bit[route.Way == Local], waitingDesc: bit[g.waitsForData()],
		termDesc: float64(term), votersDesc: float64(voters),
	} {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value)
	}
}

// voters returns the voters of the log, according to this node's replica or to its relay.
func (g *Group) voters() []founding.Voter {
	if relay := g.peers[g.own.route.To]; relay != nil && relay.status != nil && g.own.route.Way == Relayed {
		return relay.status.Current().Voters
	}
	return g.own.Current().Voters
}
