// Package webhook sends usage events: quota.warning, quota.exhausted, quota.denied and quota.closed.
//
// Events are derived from state. A node compares the usage in each bucket with the bucket's
// replicated markers (crdt.Marker), and raises a marker after a 2xx response. So allowed takes do
// no work for webhooks, and there is no outbox that a crash could lose. Delivery is at least once.
//
//	sender.go     the main loop
//	pass.go       sending a batch, and raising markers
//	attempts.go   when an event is retried
//	throttle.go   how fast requests start
//	denied.go     denied costs, which no bucket shows
//	scan.go       which buckets have events
//	event.go      what the events are, with their IDs and bodies
//	ownership.go  which node sends for a key
//	request.go    one signed HTTP request
package webhook

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/support/delay"
)

// pause is the interval between passes. The time that a pass spends sending is subtracted from it.
const pause = 5 * time.Second

// Config is what a Sender needs from its node.
type Config struct {
	Cluster, Node string
	Limiter       *limiter.Limiter
	Reservations  *reserve.Reservations
	Customers     *plan.Customers
	Refill        *refill.Clock
	View          func() *gossip.View
	Ask           func(context.Context, gossip.Member) error // calls Answer on a member
	Transport     http.RoundTripper                          // nil: the network
	Log           *slog.Logger
}

// Sender delivers the events of the keys that its node owns. It does nothing until Configure gives
// it a receiver.
type Sender struct {
	cfg      Config
	client   *http.Client
	receiver atomic.Pointer[config.Webhook]
	backlog  prometheus.Gauge
	requests *prometheus.CounterVec
	attempts attempts
	denials  denials
	inFlight sync.WaitGroup
	lastErr  atomic.Pointer[error] // the last delivery error since the last call of report

	// Run's goroutine owns the rest.
	senders     []string // the names of the nodes that send webhooks; see findSenders
	activeSince time.Time
	completeAt  time.Time // when this node last had the usage of all members; see noteCompleteness
	loggedAt    time.Time // when a failure was last logged; zero while delivery works
}

// New returns a Sender without a receiver.
func New(cfg Config) *Sender {
	s := &Sender{
		cfg: cfg, client: newClient(cfg.Transport),
		attempts: attempts{of: map[bucketID]map[epochEvent]attempt{}},
		denials:  denials{waiting: map[bucketID]denial{}, sent: map[bucketID]epochEvent{}},
		backlog: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "openclaw_webhook_backlog",
			Help: "Webhook events that this node had yet to deliver at the end of its last round of requests.",
		}),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "openclaw_webhook_requests_total",
			Help: "Webhook requests that this node has sent, by result.",
		}, []string{"result"}),
	}
	s.requests.WithLabelValues("ok")
	s.requests.WithLabelValues("failed")
	return s
}

// Metrics returns the collectors to register.
func (s *Sender) Metrics() []prometheus.Collector {
	return []prometheus.Collector{s.backlog, s.requests}
}

// Configure sets the receiver, which the caller must not change afterwards. nil turns webhooks off.
func (s *Sender) Configure(receiver *config.Webhook) { s.receiver.Store(receiver) }

// isActive reports whether this node sends webhooks. It is false without a receiver, and while the
// node is starting and may lack markers, plans and reservations.
func (s *Sender) isActive() bool {
	return s.receiver.Load() != nil && s.cfg.Limiter.CaughtUp() && s.cfg.Limiter.KnowsTime()
}

// Run sends events in passes until ctx ends. Each request has a goroutine, which may outlive its pass.
func (s *Sender) Run(ctx context.Context) {
	defer s.client.CloseIdleConnections()
	defer s.inFlight.Wait()
	var to *config.Webhook
	var pace *throttle
	for spent := time.Duration(0); delay.Sleep(ctx, pause-spent); {
		receiver := s.receiver.Load()
		spent = 0
		if receiver == nil || !s.isActive() {
			s.backlog.Set(0)
			continue
		}
		if receiver != to { // the delays of the previous receiver do not apply
			to, pace = receiver, newThrottle(float64(cmp.Or(receiver.MaxRate, config.DefaultWebhookRate)))
			s.attempts.retain(nil)
		}
		p := &pass{Sender: s, to: to, pace: pace}
		spent = p.run(ctx)
		if ctx.Err() == nil {
			s.report(p.left.Load())
		}
	}
}

// report updates the backlog, and logs failures at most once a minute.
func (s *Sender) report(left int64) {
	s.backlog.Set(float64(left))
	switch err := s.lastErr.Swap(nil); {
	case err != nil && time.Since(s.loggedAt) >= time.Minute:
		s.loggedAt = time.Now()
		s.cfg.Log.Warn("webhook: delivery failed; retrying", "backlog", left, "err", *err)
	case left == 0 && !s.loggedAt.IsZero():
		s.loggedAt = time.Time{}
		s.cfg.Log.Info("webhook: no events are waiting any more")
	}
}
