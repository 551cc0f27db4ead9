package server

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

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/diagnostics/handshake"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/frontend/connmem"
	"github.com/openclaw/edge/node/internal/frontend/drain"
	"github.com/openclaw/edge/node/internal/frontend/listen"
	"github.com/openclaw/edge/node/internal/request/netset"
)

// ports holds the listeners that bindAll has bound. Those that the node does not have are nil.
type ports struct {
	api, metrics, socket, redis net.Listener
	grpc                        *grpcDoor
}

// bindAll binds all listeners or none, and checks that their addresses can be written to the data
// directory.
func (s *Server) bindAll() (err error) {
	cfg, p := s.Settings, &s.ports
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
func (s *Server) unbind() {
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
func (s *Server) bind(address string, share listen.Share, help string) (net.Listener, error) {
	l, err := listen.On(address, share, s.metrics.refused, s.Log)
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
func (s *Server) bindMetrics() (net.Listener, error) {
	cfg := s.Settings
	if cfg.NoListen {
		return nil, nil
	}
	host, _, _ := net.SplitHostPort(cfg.HTTP) // it has been bound, so it is HOST:PORT
	return s.bind(net.JoinHostPort(host, strconv.Itoa(cfg.MetricsPort)), listen.Metrics, "port with --metrics-port (0: any free one)")
}

// bindSocket listens on the API's Unix socket. Without one, it returns nil.
func (s *Server) bindSocket() (l net.Listener, err error) {
	if cfg := s.Settings; cfg.HTTPSocket != "" {
		if l, err = listen.OnSocket(cfg.HTTPSocket, cfg.HTTPSocketMode, s.metrics.refused, s.Log); err != nil {
			return nil, fmt.Errorf("http: %w; choose another path with --http-socket", err)
		}
		l.(connmem.Port).CountIn(s.conns, false)
	}
	return l, nil
}

// listen starts what serves and stops the bound listeners. started may be nil.
func (s *Server) listen(ctx context.Context, g *errgroup.Group, started func(config.Addresses)) {
	cfg, p := s.Settings, s.ports
	bound := config.Addresses{HTTP: p.api.Addr().String(), Gossip: s.GossipAddr()}
	if p.metrics != nil {
		bound.Metrics = p.metrics.Addr().String()
	}
	if p.grpc != nil {
		bound.GRPC = p.grpc.listener.Addr().String()
	}
	if p.redis != nil {
		bound.Redis = p.redis.Addr().String()
		g.Go(func() error { return s.serveRedis(ctx, p.redis) })
	}
	stop, err := writeAddresses(cfg.DataDir, bound, s.certs)
	if err != nil {
		s.Log.Error("cannot write addresses.json", "err", err)
	}
	if p.grpc != nil {
		g.Go(p.grpc.serve)
		g.Go(func() error { p.grpc.watch(ctx); return nil })
	}
	var callers drain.Drain
	handler := callers.Handler(s.api)
	servers := []*http.Server{s.httpServer(handler), s.httpServer(s.metrics.handler())}
	listeners := map[net.Listener]*http.Server{watchHandshakes{s.fastPath(p.api, handler, s.certs)}: servers[0]}
	if p.metrics != nil {
		listeners[watchHandshakes{s.certs.listener(p.metrics)}] = servers[1]
	}
	if p.socket != nil {
		listeners[s.fastPath(p.socket, handler, nil)] = servers[0]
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
			var err error
			stop()
			if stop, err = writeAddresses(cfg.DataDir, bound, s.certs); err != nil {
				s.Log.Error("cannot write addresses.json", "err", err)
			}
		}
		s.notifySystemd(daemon.SdNotifyStopping)
		stop()
		forgetAddresses(cfg.DataDir)
		end := time.Now().Add(stopTimeout)
		callers.Run(p.api, p.socket)
		shutdown(servers[0], end)
		shutdown(servers[1], time.Now().Add(stopTimeout))
		return nil
	})
	s.Log.Log(ctx, s.startLevel(), "listening", "http", bound.HTTP, "grpc", bound.GRPC, "metrics", bound.Metrics, "gossip", bound.Gossip, "redis", bound.Redis)
	s.logAccess(p.grpc != nil)
	if started != nil {
		started(bound)
	}
	s.notifySystemd(daemon.SdNotifyReady)
	g.Go(func() error { return s.watchdog(ctx) })
}

// startLevel is of what is said at each start. On a node that only this machine reaches, without
// tokens and without Envoy, the program's greeting is enough.
func (s *Server) startLevel() slog.Level {
	if cfg := s.Settings; netset.IsLoopback(cfg.HTTP) && cfg.APITokenEnv == "" && cfg.AdminTokenEnv == "" && cfg.Envoy == nil {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

// logAccess says at the start what is open to whom.
func (s *Server) logAccess(grpc bool) {
	here := netset.IsLoopback(s.Settings.HTTP)
	who := []any{
		"takes_and_checks", s.gate.Whom(access.Open, here),
		"other_api_calls", s.gate.Whom(access.Authorized, here),
		"operator_calls", s.gate.Whom(access.Operator, here),
	}
	if grpc {
		who = append(who, "grpc_credits", s.gate.Whom(access.Authorized, netset.IsLoopback(s.Settings.GRPC)))
	}
	s.Log.Log(context.Background(), s.startLevel(), "access control", who...)
}
