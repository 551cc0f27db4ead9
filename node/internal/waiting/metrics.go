package waiting

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

// ending is how a wait has ended. The values are metric labels, and part of the wire format.
type ending string

const (
	endGranted  ending = "granted"
	endTimeout  ending = "timeout" // also used if the request cannot possibly be granted before its deadline
	endDenied   ending = "denied"  // denied for a reason that the queue does not wait for, such as a block
	endCanceled ending = "canceled"
	endFull     ending = "full"
	endShutdown ending = "shutdown"
	endStalled  ending = "stalled" // this node cannot refill the limit
	endError    ending = "error"
)

var queueStates = map[ending]api.QueueState{endFull: api.QueueFull, endShutdown: api.QueueUnavailable, endStalled: api.QueueUnavailable}

func endingOf(res *decision.Result, err error) ending {
	if err != nil {
		return endError
	} else if res.Allowed {
		return endGranted
	}
	return endDenied
}

type metrics struct {
	took            *prometheus.HistogramVec
	waiters, queues *prometheus.Desc
}

func newMetrics() metrics {
	return metrics{
		took: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "openclaw_wait_duration_seconds",
			Help:    "Time that this node's callers have waited in a queue, by the queue's limit and the outcome.",
			Buckets: []float64{.01, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 180, 600},
		}, []string{"bucket", "outcome"}),
		waiters: prometheus.NewDesc("openclaw_waiters", "Callers that are waiting on this node, by the limit of their queue.", []string{"bucket"}, nil),
		queues:  prometheus.NewDesc("openclaw_wait_queues", "Queues with waiters that this node owns.", nil, nil),
	}
}

// Waiters returns the number of this node's callers, by the limit of their queue.
func (s *Service) Waiters() map[string]int {
	s.mu.Lock()
	defer s.unlock()
	byLimit := map[string]int{}
	for _, c := range s.callers {
		byLimit[c.request.Queue.Limit]++
	}
	return byLimit
}

// Describe implements prometheus.Collector.
func (s *Service) Describe(ch chan<- *prometheus.Desc) {
	s.metrics.took.Describe(ch)
	ch <- s.metrics.waiters
	ch <- s.metrics.queues
}

// Collect implements prometheus.Collector.
func (s *Service) Collect(ch chan<- prometheus.Metric) {
	s.metrics.took.Collect(ch)
	waiters := s.Waiters()
	for _, l := range s.cfg.Decisions.Limiter.InForce().All {
		ch <- prometheus.MustNewConstMetric(s.metrics.waiters, prometheus.GaugeValue, float64(waiters[l.Name]), l.Name)
	}
	s.mu.Lock()
	queues := len(s.queues)
	s.unlock()
	ch <- prometheus.MustNewConstMetric(s.metrics.queues, prometheus.GaugeValue, float64(queues))
}
