package denials

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/api"
)

var reasons = []api.Reason{api.ReasonRateLimited, api.ReasonBlocked, api.ReasonExceedsCapacity, api.ReasonUndecided, api.ReasonNoKey}

var descDenials = prometheus.NewDesc("openclaw_denials_total",
	"Requests that this node has denied, each counted once, by the limit that its response names and the reason. It includes waits that got no turn, but not shadow mode.",
	[]string{"bucket", "reason"}, nil)

var descSpread = prometheus.NewDesc("openclaw_denials_spread_total",
	"The part of openclaw_denials_total that is spread over many keys. It leaves out blocks, undecided requests, and for each cause the ten keys with the most recent denials.",
	[]string{"cause"}, nil)

// series identifies a counter of denials, summed over all keys.
type series struct {
	limit  string
	reason api.Reason
	shadow bool
}

// totalOf returns the counter of a series. Caller holds mu.
func (t *Table) totalOf(s series) *atomic.Uint64 {
	if t.totals[s] == nil {
		t.totals[s] = new(atomic.Uint64)
	}
	return t.totals[s]
}

// Total returns how many requests a limit has denied on this node, apart from shadow mode.
func (t *Table) Total(limit string) (sum uint64) {
	for _, reason := range reasons {
		sum += t.totalFor(limit, reason)
	}
	return sum
}

func (t *Table) totalFor(limit string, reason api.Reason) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.totalOf(series{limit: limit, reason: reason}).Load()
}

// Describe implements prometheus.Collector.
func (s *Service) Describe(ch chan<- *prometheus.Desc) {
	ch <- descDenials
	ch <- descSpread
}

// Collect implements prometheus.Collector.
func (s *Service) Collect(ch chan<- prometheus.Metric) {
	for c, name := range [causes]string{byLimit: "limit", byBan: "ban"} {
		ch <- prometheus.MustNewConstMetric(descSpread, prometheus.CounterValue, float64(s.cfg.Table.spread[c].Load()), name)
	}
	for _, l := range s.cfg.Limits().All {
		for _, reason := range reasons {
			ch <- prometheus.MustNewConstMetric(descDenials, prometheus.CounterValue, float64(s.cfg.Table.totalFor(l.Name, reason)), l.Name, string(reason))
		}
	}
}
