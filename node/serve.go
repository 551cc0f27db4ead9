package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/node/access"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/envoy"
	"github.com/openclaw/edge/node/httpapi"
	"github.com/openclaw/edge/node/internal/diagnostics/handshake"
	"github.com/openclaw/edge/node/internal/support/connmem"
	"github.com/openclaw/edge/node/internal/support/drain"
	"github.com/openclaw/edge/node/internal/support/private"
	"github.com/openclaw/edge/node/internal/support/startup"
	"github.com/openclaw/edge/node/lane"
	"github.com/openclaw/edge/node/listen"
	"github.com/openclaw/edge/node/redis"
)

// server is everything that listens, and what it needs. HTTP is answered by node/httpapi, and Envoy by what it asks for.
type server struct {
	*httpapi.API
	node    *Node
	log     *slog.Logger
	metrics *metrics
	reload  *reloader
	certs   *certificates // nil: plain text
	envoy   *envoy.Service
	gate    *access.Gate
	conns   *connmem.Pool // nil without --max-memory
	ports   ports
}

// ports holds the listeners that bindAll has bound. Those that the node does not have are nil.
type ports struct {
	api, metrics, socket, redis net.Listener
	grpc                        *grpcDoor
}

// Bounds of one connection; how many there may be: node/listen. A take is answered in microseconds:
// what is slower than this is the client, or silent, and is cut off. One deadline serves header and body: another one would cost
// every request a third of what the take does.
const (
	callTimeout = 5 * time.Second
	idleTimeout = 2 * time.Minute
	stopTimeout = 5 * time.Second
	maxHeader   = 32 << 10
)

func newServer(n *Node) (*server, error) {
	gate, err := access.New(&n.cfg, n.log)
	if err != nil {
		return nil, err
	}
	m := newMetrics(n)
	reload, err := newReloader(n)
	if err != nil {
		return nil, err
	}
	certs, err := newCertificates(n, m.registry)
	if err != nil {
		return nil, err
	}
	s := &server{node: n, log: n.log, metrics: m, reload: reload, certs: certs, envoy: envoy.New(envoy.Config{Limiter: n.Limiter, Reservations: n.Reservations, Gate: gate, Address: n.cfg.GRPC, LegacyHeaders: n.cfg.LegacyHeaders, UnixReset: n.cfg.UnixReset, Logger: n.log, Audit: n.audit, Tokens: n.tokens}, m.registry), gate: gate}
	s.API = httpapi.New(httpapi.Config{
		Node: n.cfg.Node, Address: n.cfg.HTTP, Limiter: n.Limiter, Ratings: n.Ratings, Reservations: n.Reservations, Customers: n.customers, Accounts: n.accounts, Gate: gate,
		TrustedProxies: n.cfg.TrustedProxies, LegacyHeaders: n.cfg.LegacyHeaders, UnixReset: n.cfg.UnixReset, Metrics: m.registry, Panics: m.panics.WithLabelValues("http"), Logger: n.log,
		Cluster: n.Cluster, Stats: s.shown, State: n.State, Forget: n.Forget, ForgetWarning: n.membership.ForgetWarning, PauseRefill: n.SetRefillPaused, Snapshot: n.Snapshot,
		Reload: reload.onRequest, EnvoyJSONContext: s.envoy.DecideJSONContext, Audit: n.audit,
		Backup: n.writeBackup, Uploads: private.Uploads{Room: n.memory.Room, ReadBackup: n.readBackup}, Waits: n.waits, Denials: n.denials, Status: n.status, Tokens: n.tokens,
	})
	if n.cfg.MaxMemory > 0 {
		s.conns = connmem.NewPool(n.memory.ConnectionBytes, n.log)
	}
	s.envoy.Replace(n.cfg.Envoy)
	reload.certs, reload.envoy = certs, s.envoy
	return s, nil
}

// shown is what the page shows of the node.
func (s *server) shown() api.Stats {
	all := s.node.shown()
	all.JWTProblems = s.node.tokens.Problems()
	all.FileError = s.node.judge.Fault()
	return all
}

// openFrontEnds does everything for the front ends that can fail on the node's settings: it reads the tokens, certificates and config file, and binds
// the ports. Run calls it before gossip starts, so that such a failure changes no roster. The caller must call release, whether or not serve has run.
func (n *Node) openFrontEnds() (serve func(context.Context) error, release func(), err error) {
	if n.cfg.NoListen && !n.cfg.ServeAPI {
		reload, err := newReloader(n)
		return func(ctx context.Context) error { return n.follow(ctx, reload) }, func() {}, err
	}
	s, err := newServer(n)
	if err != nil {
		return nil, nil, err
	}
	if s.defersAPI() {
		return s.serve, func() {}, nil
	}
	return s.serve, s.unbind, s.bindAll()
}

func (s *server) defersAPI() bool { return s.node.cfg.NoListen && s.node.cfg.DeferAPI }

// serve answers on the listeners, writes addresses.json, watches the file, and
// returns when ctx is done and all of that has stopped, or when a listener failed. An embedded node with ServeAPI leaves
// metrics, gRPC, signals and systemd to its program.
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
//	watchdog         systemd's timer       with ctx; absent without systemd
func (s *server) serve(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, s.node.start.Stop)
	watch := s.reload.watcher()
	g.Go(func() error { return watch(ctx) })
	if s.conns != nil {
		g.Go(func() error { s.conns.Run(ctx); return nil })
	}
	if s.defersAPI() {
		g.Go(func() error { return s.listenOnDemand(ctx) })
	} else {
		s.listen(ctx, g, s.node.cfg.Started)
	}
	return g.Wait()
}

// bindAll binds all listeners or none, and checks that their addresses can be written to the data directory.
func (s *server) bindAll() (err error) {
	cfg, p := &s.node.cfg, &s.ports
	defer func() {
		if err != nil {
			s.unbind()
		}
	}()
	if p.api, err = s.bind(cfg.HTTP, listen.API, "address with --http"); err != nil {
		return err
	}
	if p.metrics, err = s.bindMetrics(); err != nil {
		return err
	}
	if p.grpc, err = s.listenGRPC(); err != nil {
		return err
	}
	if p.socket, err = s.bindSocket(); err != nil {
		return err
	}
	if cfg.Redis != "" {
		if p.redis, err = s.bind(cfg.Redis, listen.Redis, "address with --redis"); err != nil {
			return err
		}
	}
	return checkWritable(cfg.DataDir)
}

// unbind closes the listeners, unless their servers have done so.
func (s *server) unbind() {
	p := s.ports
	s.ports = ports{}
	for _, l := range []net.Listener{p.api, p.metrics, p.socket, p.redis} {
		if l != nil {
			l.Close()
		}
	}
	if p.grpc != nil {
		p.grpc.listener.Close()
		p.grpc.server.Stop() // ends its workers
	}
}

// bind listens with a share of the process's files. If that fails, help says what to choose instead.
func (s *server) bind(address string, share listen.Share, help string) (net.Listener, error) {
	l, err := listen.On(address, share, s.metrics.refused, s.log)
	if err != nil {
		return nil, fmt.Errorf("%w; choose another %s", err, help)
	}
	l.(connmem.Port).CountIn(s.conns, s.certs != nil)
	if s.certs != nil {
		l.(handshake.Port).ReportTo(s.certs.failures.record)
	}
	return l, nil
}

// bindMetrics listens on the metrics port. For an embedded node, it returns nil.
func (s *server) bindMetrics() (net.Listener, error) {
	cfg := &s.node.cfg
	if cfg.NoListen {
		return nil, nil
	}
	host, _, _ := net.SplitHostPort(cfg.HTTP) // it has been bound, so it is HOST:PORT
	return s.bind(net.JoinHostPort(host, strconv.Itoa(cfg.MetricsPort)), listen.Metrics, "port with --metrics-port (0: any free one)")
}

// bindSocket listens on the API's Unix socket. Without one, it returns nil.
func (s *server) bindSocket() (l net.Listener, err error) {
	if cfg := &s.node.cfg; cfg.HTTPSocket != "" {
		if l, err = listen.OnSocket(cfg.HTTPSocket, cfg.HTTPSocketMode, s.metrics.refused, s.log); err != nil {
			return nil, fmt.Errorf("http: %w; choose another path with --http-socket", err)
		}
		l.(connmem.Port).CountIn(s.conns, false)
	}
	return l, nil
}

// listen starts what serves and stops the bound listeners. started may be nil.
func (s *server) listen(ctx context.Context, g *errgroup.Group, started func(config.Addresses)) {
	cfg, p := &s.node.cfg, s.ports
	api, metrics, socket, grpc := p.api, p.metrics, p.socket, p.grpc
	bound := config.Addresses{HTTP: api.Addr().String(), Gossip: s.node.gossipAddr()}
	if metrics != nil {
		bound.Metrics = metrics.Addr().String()
	}
	if grpc != nil {
		bound.GRPC = grpc.listener.Addr().String()
	}
	if p.redis != nil {
		bound.Redis = p.redis.Addr().String()
		g.Go(func() error { return s.serveRedis(ctx, p.redis) })
	}
	forget, err := writeAddresses(cfg.DataDir, bound, s.certs)
	if err != nil {
		s.node.log.Error("cannot write addresses.json", "err", err)
		forget = func() {}
	}
	if grpc != nil {
		g.Go(grpc.serve)
		g.Go(func() error { grpc.watch(ctx); return nil })
	}
	var callers drain.Drain
	handler := callers.Handler(s.API)
	servers := []*http.Server{s.httpServer(handler), s.httpServer(s.metrics.handler())}
	listeners := map[net.Listener]*http.Server{watchHandshakes{s.fastPath(api, handler, s.certs)}: servers[0]}
	if metrics != nil {
		listeners[watchHandshakes{s.certs.listener(metrics)}] = servers[1]
	}
	if socket != nil {
		listeners[s.fastPath(socket, handler, nil)] = servers[0]
	}
	for l, srv := range listeners {
		g.Go(func() error {
			if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("http: %w", err)
			}
			return nil
		})
	}
	g.Go(func() error {
		for s.certs.awaitReload(ctx) {
			if _, err := writeAddresses(cfg.DataDir, bound, s.certs); err != nil {
				s.node.log.Error("cannot write addresses.json", "err", err)
			}
		}
		s.node.notifySystemd(daemon.SdNotifyStopping)
		forget()
		end := time.Now().Add(stopTimeout)
		callers.Run(api, socket)
		shutdown(servers[0], end)
		shutdown(servers[1], time.Now().Add(stopTimeout))
		return nil
	})
	s.log.Log(ctx, s.startLevel(), "listening", "http", bound.HTTP, "grpc", bound.GRPC, "metrics", bound.Metrics, "gossip", bound.Gossip, "redis", bound.Redis)
	s.logAccess(grpc != nil)
	if grpc != nil {
		s.reload.warnOfOpenCharges(cfg.Envoy)
	}
	if started != nil {
		started(bound)
	}
	s.node.notifySystemd(daemon.SdNotifyReady)
	g.Go(func() error { return s.node.watchdog(ctx) })
}

// fastPath serves simple requests for decisions itself, unless the config turns that off. It returns the other connections for net/http.
func (s *server) fastPath(l net.Listener, h http.Handler, certs *certificates) net.Listener {
	if s.node.cfg.NoFastPath {
		return certs.listener(l)
	}
	return lane.Listen(lane.Config{Listener: l, Handler: h, Paths: httpapi.FastPaths(), State: listen.NoteIdle,
		Timeout: callTimeout, Idle: idleTimeout, Log: s.log, TLS: certs.server()})
}

func (s *server) serveRedis(ctx context.Context, l net.Listener) error {
	srv := &redis.Server{
		Limiter: s.node.Limiter, Reservations: s.node.Reservations, Gate: s.gate, Address: s.node.cfg.Redis, Timeout: callTimeout, Log: s.log,
		Metrics: s.metrics.registry, Panics: s.metrics.panics.WithLabelValues("redis"), Audit: s.node.audit,
	}
	var callers drain.Drain
	serving, stop := context.WithCancel(callers.Context(context.WithoutCancel(ctx)))
	defer stop()
	defer context.AfterFunc(ctx, func() {
		callers.Run(l)
		stop()
	})()
	if err := srv.Serve(serving, watchHandshakes{s.certs.listener(l)}); err != nil {
		return fmt.Errorf("redis: %w", err)
	}
	return nil
}

func (s *server) httpServer(h http.Handler) *http.Server {
	return &http.Server{
		Handler:        h,
		TLSConfig:      s.certs.server(), // enables HTTP/2; the listener terminates TLS
		ReadTimeout:    callTimeout,
		WriteTimeout:   scrapeTimeout + callTimeout, // counted from the request's header
		IdleTimeout:    idleTimeout,
		ConnState:      listen.NoteIdle,
		ConnContext:    connContext,
		MaxHeaderBytes: maxHeader,
		ErrorLog:       slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
}

func connContext(ctx context.Context, c net.Conn) context.Context {
	return startup.WithConn(listen.ConnContext(ctx, c), c)
}

// shutdown lets calls under way finish, and cuts off those that have not by end.
func shutdown(srv *http.Server, end time.Time) {
	ctx, cancel := context.WithDeadline(context.Background(), end)
	defer cancel()
	if srv.Shutdown(ctx) != nil {
		srv.Close()
	}
}

// startLevel is of what is said at each start. On a node that only this machine reaches, without tokens and without Envoy, the program's greeting is
// enough.
func (s *server) startLevel() slog.Level {
	if cfg := &s.node.cfg; access.Loopback(cfg.HTTP) && cfg.APITokenEnv == "" && cfg.AdminTokenEnv == "" && cfg.Envoy == nil {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

// logAccess says at the start what is open to whom.
func (s *server) logAccess(grpc bool) {
	here := access.Loopback(s.node.cfg.HTTP)
	who := []any{"takes_and_checks", s.gate.Whom(access.Open, here), "other_api_calls", s.gate.Whom(access.Authorized, here), "operator_calls", s.gate.Whom(access.Operator, here)}
	if grpc {
		who = append(who, "grpc_credits", s.gate.Whom(access.Authorized, access.Loopback(s.node.cfg.GRPC)))
	}
	s.log.Log(context.Background(), s.startLevel(), "access control", who...)
}
