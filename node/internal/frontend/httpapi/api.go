// Package httpapi answers HTTP.
package httpapi

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/caller/jwt"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/diagnostics/status"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/netset"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/support/memory"
	"github.com/openclaw/edge/node/internal/waiting"
)

// API answers HTTP. A request passes ServeHTTP (route.go), which finds its route. API.call (call.go) parses a take and
// has the decision service decide it, and take.go encodes the result.
type API struct {
	Config
	trusted   netset.Set // TrustedProxies
	decisions decision.Service
	start     *startup.Gate
	accounts  *account.Service
	requests  *prometheus.CounterVec
	took      *prometheus.HistogramVec
	routes    []*route // takes first
	unknown   *route   // of all other paths

	rendered *limit.Derived[rendered] // of each limit
	ranks    singleflight.Group       // see top and stats

	cursors    customerCursors
	pageWrites pageWrites

	untrusted     prometheus.Counter // see noteUntrusted
	saidUntrusted atomic.Bool
	proxies       forwarded.Detector

	transferring  atomic.Bool   // see bulk
	failedRestore atomic.Uint64 // the hash of a backup whose restore has failed midway, and may be repeated without merge=true
}

// Config is what the API answers from.
type Config struct {
	Node           string // its name
	Address        string // that the API listens on: on loopback, this machine needs no token for most calls
	Limiter        *limiter.Limiter
	Ratings        *rating.Ratings
	Reservations   *reserve.Reservations
	Customers      *plan.Customers
	Accounts       *account.Service // nil: writes to customers stay in memory
	Waits          *waiting.Service // nil: there are no queues
	Denials        *denials.Service // nil: there is no denial log
	Status         *status.Service  // nil: there is no GET /v1/status
	Tokens         *jwt.Verifier    // nil: limits that use claims are unsupported
	Gate           *access.Gate
	TrustedProxies []netip.Prefix // whose X-Forwarded-For tells /v1/check the client's address
	LegacyHeaders  bool           // X-RateLimit-Limit, -Remaining and -Reset too
	UnixReset      bool           // X-RateLimit-Reset is a Unix time
	Metrics        prometheus.Registerer
	Panics         prometheus.Counter // of handlers; nil: they are not counted
	Logger         *slog.Logger
	Audit          *audit.Log // nil: there is no audit log

	// What only the node as a whole can do.
	Cluster     func() api.Cluster
	Stats       func() api.Stats
	State       func() (api.State, string)
	Forget      func(node string, force bool) error
	PauseRefill func(bool)
	Snapshot    func(context.Context) error
	Backup      func(context.Context, io.Writer, lifecycle.Gap) error
	ReadBackup  func(io.Reader) (Restore, error) // verifies a backup, and checks that it fits; nothing changes until its result is called
	Room        func(heap int64) memory.Room     // the memory that is left for an upload
	Reload      func(force bool) (api.Reloaded, error)

	// Gap catches up with the cluster, and returns what an export would still lack. isStrict says
	// that it needs the decisions of strict limits. If it is nil, an export lacks nothing.
	Gap        func(ctx context.Context, isStrict bool) lifecycle.Gap
	AcceptLoss func() // ends lifecycle.Gap.Damaged for this node, and Evicted for lifetime quotas

	ForgetWarning func(node string) string // what Forget can lose now, or ""; optional

	// EnvoyJSON decides the body of POST /json. It calls authorize if the request needs more than
	// access.Open. The context identifies the caller for the audit log.
	EnvoyJSON func(ctx context.Context, body []byte, authorize func(access.Who) error) (status int, response []byte, err error)
}

// latencyBounds fit what is measured: a take is some ten microseconds, a snapshot seconds.
var latencyBounds = []float64{10e-6, 25e-6, 50e-6, 100e-6, 250e-6, 500e-6, 1e-3, 2.5e-3, 10e-3, 50e-3, 250e-3, 1, 5}

// New registers its metrics.
func New(cfg Config) *API {
	s := &API{Config: cfg, trusted: netset.Merge(cfg.TrustedProxies), rendered: limit.NewDerived(render),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "openclaw_http_requests_total",
			Help: "HTTP requests, by status code, route and method.",
		}, []string{"status", "route", "method"}),
		decisions: decision.Service{Limiter: cfg.Limiter, Reservations: cfg.Reservations},
		accounts:  cmp.Or(cfg.Accounts, &account.Service{Limiter: cfg.Limiter, Customers: cfg.Customers, Reservations: cfg.Reservations}),
		took: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "openclaw_http_request_duration_seconds",
			Help:    "Latency of HTTP requests from the end of the request headers to the response, by route and status class.",
			Buckets: latencyBounds,
		}, []string{"route", "status"}),
		untrusted: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "openclaw_untrusted_proxy_refusals_total",
			Help: "Checks denied by an IP-keyed limit that carried X-Forwarded-For from a sender outside trusted_proxies. All clients of such a proxy share one bucket.",
		}),
	}
	cfg.Metrics.MustRegister(s.requests, s.took, s.untrusted)
	s.start = decision.GateOf(cfg.Limiter)
	s.pageWrites = pageWrites{byID: map[string]*pageWrite{}, since: time.Now()}
	s.buildRoutes()
	return s
}
