// Package server is the daemon around a node: its listeners, their TLS, the reloading of files, and
// systemd's notifications. It gets what it needs of the node through [Config]. An embedded node
// uses only the reloading, unless it sets ServeAPI.
//
//	server.go       Config, and what Open, Run and Close do
//	frontends.go    creates the HTTP API and Envoy's service, and what they share
//	listen.go       binds, starts and stops all listeners
//	http.go, grpc.go, redis.go    one protocol each
//	apiport.go      an API port that opens on demand
//	addresses.go    addresses.json, by which commands find the node
//	metrics.go      /metrics, and the metrics of the process and the listeners
//	tls*.go         the certificates, and the callers that fail at TLS
//	reload.go       what a reload does
//	watch*.go       when a reload happens
//	systemd.go      Type=notify, ExecReload and the watchdog
//
// To add a listener, follow the Redis port:
//
//  1. Give it a field in ports, and a line in bindAll, unbind and listen, all in listen.go.
//  2. Parse its protocol in a package of its own. A file like redis.go gives that package TLS and
//     the tokens, and serves it until the stop.
//  3. Add its address to config.Config and config.Addresses, and its flag to cmd/openclaw-edge/main.go.
//  4. Declare its listen.Share, which limits its connections. Add that to listen.NewRefused, which
//     counts the refused ones.
package server

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
	"github.com/openclaw/edge/node/internal/diagnostics/rejections"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/frontend/connmem"
	"github.com/openclaw/edge/node/internal/frontend/envoy"
	"github.com/openclaw/edge/node/internal/frontend/httpapi"
	"github.com/openclaw/edge/node/internal/server/reload"
	"github.com/openclaw/edge/node/internal/settings/expiry"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// Config holds the dependencies of a Server. All are required.
type Config struct {
	Settings *config.Config // what the node was started with, including its flags
	Log      *slog.Logger

	// API holds the parts of the node that the HTTP API calls. The Server adds the settings and its
	// own parts. The gRPC and Redis ports share its Limiter, Reservations, Audit and Tokens.
	API        httpapi.Config
	Metrics    prometheus.Collector // the node's own, which /metrics includes
	Memory     *memory.Budget
	Rejections *rejections.Monitor // counts the callers that fail at TLS
	Ready      func() (bool, string)
	GossipAddr func() string // returns "" without gossip
	Stopping   func()        // releases the calls that wait for the start, so that the listeners can drain

	Applier        reload.Applier  // hands a reloaded file to the node's parts
	EditWarnings   func() []string // returns what edits of limits have done to customers' data since the last call
	StrictObstacle func() string   // names the nodes for which the first strict limit will wait, or returns ""
}

// Server connects one node to its callers, its files and systemd. Call Open, then Run, then Close.
// The other methods are safe for concurrent use at any time.
type Server struct {
	Config
	report  *report
	apiPort apiPort

	// Open sets the other fields. Without an API, it sets only reload.
	reload  *reloader
	api     *httpapi.API
	envoy   *envoy.Service
	gate    *access.Gate
	metrics *metrics
	certs   *certificates // nil: plain text
	conns   *connmem.Pool // nil without --max-memory
	ports   ports
}

// report is what reloads leave for the node's findings.
type report struct {
	needRestart atomic.Pointer[[]string]      // nil before the first reload
	expiries    atomic.Pointer[[]expiry.Date] // of the active TLS files; nil without TLS
	revision    atomic.Pointer[string]        // see Server.Revision
	tlsRejected atomic.Bool                   // the last reload of those files failed
}

// New returns a Server. It opens and starts nothing.
func New(cfg Config) *Server { return &Server{Config: cfg, report: new(report)} }

func hasAPI(c *config.Config) bool    { return !c.NoListen || c.ServeAPI }
func defersAPI(c *config.Config) bool { return c.NoListen && c.DeferAPI }

// Open does everything that can fail on the node's settings: it reads the tokens, certificates and
// config file, and binds the ports. The node calls it before gossip starts, so that such a failure
// changes no roster. After an error, nothing is left open.
func (s *Server) Open() (err error) {
	if !hasAPI(s.Settings) {
		s.reload, err = newReloader(&s.Config, s.report)
		return err
	}
	if err := s.newFrontEnds(); err != nil {
		return err
	}
	if defersAPI(s.Settings) {
		return nil
	}
	return s.bindAll()
}

// Close releases the ports that Open has bound, whether or not Run has been called.
func (s *Server) Close() {
	if !defersAPI(s.Settings) {
		s.unbind()
	}
}

// Run serves the listeners, writes addresses.json and watches the files. It returns when ctx is
// done and all of that has stopped, or when a listener has failed. An embedded node leaves metrics,
// gRPC, signals and systemd to its program.
//
//	goroutine        owns                  leaves
//	api, metrics     a listener each       after a drain of api and Shutdown, each within stopTimeout, one after the other
//	socket           a listener            with api; absent without --http-socket
//	stop             the two shutdowns     when they are done
//	redis            a listener            after a drain, when it has answered what had come; absent without --redis
//	grpc             a listener            on GracefulStop, at most grpcStopAfter after ctx, plus the deadline of strict limits
//	grpc watch       health, that stop     when it is done
//	connections      closing idle ones     with ctx; absent without --max-memory
//	watch            the file, SIGHUP      with ctx
//	control          a Unix socket         with ctx; absent in an embedded node
//	watchdog         systemd's timer       with ctx; absent without systemd
func (s *Server) Run(ctx context.Context) error {
	if !hasAPI(s.Settings) {
		return s.follow(ctx)
	}
	g, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, s.Stopping)
	watch := s.reload.watcher()
	g.Go(func() error { return watch(ctx) })
	s.acceptReloads(ctx, g)
	if s.conns != nil {
		g.Go(func() error { s.conns.Run(ctx); return nil })
	}
	if defersAPI(s.Settings) {
		g.Go(func() error { return s.listenOnDemand(ctx) })
	} else {
		s.listen(ctx, g, s.Settings.Started)
	}
	return g.Wait()
}

// follow applies changes of the config file until ctx is done.
func (s *Server) follow(ctx context.Context) error {
	s.startedWithoutPorts()
	if s.Settings.File == "" {
		<-ctx.Done()
		return nil
	}
	return s.reload.watcher()(ctx)
}

func (s *Server) startedWithoutPorts() {
	if s.Settings.Started != nil {
		s.Settings.Started(config.Addresses{Gossip: s.GossipAddr()})
	}
}

// Describe adds the state of the TLS files, and the settings that await a restart, to the facts
// from which findings are derived.
func (s *Server) Describe(facts *findings.State) {
	facts.TLSRejected = s.report.tlsRejected.Load()
	if dates := s.report.expiries.Load(); dates != nil {
		facts.Expiring = expiry.Notices(*dates, time.Now())
	}
	if names := s.report.needRestart.Load(); names != nil {
		facts.NeedRestart = *names
	}
}
