package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"time"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/frontend/connmem"
	"github.com/openclaw/edge/node/internal/frontend/envoy"
	"github.com/openclaw/edge/node/internal/frontend/listen"
	"github.com/openclaw/edge/node/internal/strict"
)

// The gRPC face: Envoy's rate limit service (node/internal/frontend/envoy) and health. There is no
// reflection: Envoy needs none, and each of its streams stays open as long as the client likes.
type grpcDoor struct {
	server    *grpc.Server
	health    *health.Server
	listener  net.Listener
	ready     func() (bool, string)
	hasStrict func() bool
}

// Bounds of one connection. A message has room for the largest headers that Envoy accepts by
// default (60 KiB), several times: what is refused for its size Envoy may let through.
const (
	maxMessage    = 1 << 20
	maxStreams    = 100
	streamWorkers = 32 // answer calls on stacks that have grown already. More calls at once have to make theirs larger first
	pingTimeout   = 10 * time.Second
	pingIdle      = 30 * time.Second
	maxConnAge    = 30 * time.Minute // then GOAWAY: clients spread anew, and show their certificates
	healthEvery   = 200 * time.Millisecond
	grpcStopAfter = time.Second // for calls under way; streams of health never end by themselves
)

// listenGRPC binds the door. It returns nil if that cannot be and need not.
func (s *Server) listenGRPC() (*grpcDoor, error) {
	cfg := s.Settings
	if cfg.NoListen {
		return nil, nil
	}
	l, err := s.bind(cfg.GRPC, listen.GRPC, "address with --grpc")
	switch {
	case err != nil && grpcDispensable(cfg, err):
		s.Log.Debug("grpc: disabled because the default address is in use; choose another with --grpc", "address", cfg.GRPC)
		s.reload.withoutGRPC()
		return nil, nil
	case err != nil:
		return nil, err
	}
	d := &grpcDoor{listener: l, health: health.NewServer(), ready: s.Ready, hasStrict: s.API.Limiter.HasStrict}
	options := []grpc.ServerOption{
		grpc.UnaryInterceptor(unary(s.metrics.grpc, s.metrics.panics.WithLabelValues("grpc"), s.Log)),
		grpc.InTapHandle(endInTime), grpc.ForceServerCodecV2(envoy.Codec()),
		grpc.MaxRecvMsgSize(maxMessage), grpc.MaxHeaderListSize(maxHeader), grpc.MaxConcurrentStreams(maxStreams),
		grpc.ConnectionTimeout(callTimeout), grpc.WaitForHandlers(true), grpc.NumStreamWorkers(streamWorkers),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingIdle, Timeout: pingTimeout, MaxConnectionAge: maxConnAge, MaxConnectionAgeGrace: callTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingTimeout / 2, PermitWithoutStream: true}),
	}
	if s.certs != nil {
		options = append(options, grpc.Creds(watchGRPCHandshakes{credentials.NewTLS(s.certs.server())}))
	}
	d.server = grpc.NewServer(options...)
	ratelimitv3.RegisterRateLimitServiceServer(d.server, s.envoy)
	grpc_health_v1.RegisterHealthServer(d.server, d.health)
	return d, nil
}

// grpcDispensable tells whether the default address is taken, and no section envoy asks for the
// door: a second node on one machine works without a flag for what it does not use.
func grpcDispensable(cfg *config.Config, err error) bool {
	return errors.Is(err, syscall.EADDRINUSE) && cfg.Envoy == nil && cfg.GRPC == config.Default().GRPC
}

func (d *grpcDoor) serve() error {
	if err := d.server.Serve(d.listener); err != nil && !errors.Is(err, grpc.ErrServerStopped) { // before it began, maybe
		return fmt.Errorf("grpc: %w", err)
	}
	return nil
}

// watch keeps the health service to what /readyz says until ctx is done, then stops the door:
// calls under way finish, those that do not are cut off.
func (d *grpcDoor) watch(ctx context.Context) {
	tick := time.NewTicker(healthEvery)
	defer tick.Stop()
	for {
		now := grpc_health_v1.HealthCheckResponse_NOT_SERVING
		if ok, _ := d.ready(); ok {
			now = grpc_health_v1.HealthCheckResponse_SERVING
		}
		d.health.SetServingStatus("", now)
		d.health.SetServingStatus(ratelimitv3.RateLimitService_ServiceDesc.ServiceName, now)
		d.health.SetServingStatus("ratelimit", now) // the name that envoyproxy/ratelimit serves
		select {
		case <-tick.C:
		case <-ctx.Done():
			d.health.Shutdown()
			patience := grpcStopAfter
			if d.hasStrict() { // a call may be waiting for an election
				patience += strict.Deadline
			}
			late := time.AfterFunc(patience, d.server.Stop)
			d.server.GracefulStop()
			late.Stop()
			return
		}
	}
}

// endInTime ends calls that are not whole in time: what came of them is in memory. Clients that watch the health stay. Envoy says itself how long it
// waits.
func endInTime(ctx context.Context, info *tap.Info) (context.Context, error) {
	if until, ok := ctx.Deadline(); info.FullMethodName == grpc_health_v1.Health_Watch_FullMethodName || ok && time.Until(until) <= callTimeout {
		return ctx, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	_ = cancel // the call's own context ends with it, and this one, too
	return ctx, nil
}

// unary measures calls, and keeps a fault in one from ending the process, as net/http does.
func unary(took *prometheus.HistogramVec, panics prometheus.Counter, log *slog.Logger) grpc.UnaryServerInterceptor {
	seconds := func(method, code string) prometheus.Observer {
		return took.WithLabelValues(strings.TrimPrefix(method, "/"), code)
	}
	usual := sync.OnceValue(func() prometheus.Observer { // to look it up costs more than to count
		return seconds(ratelimitv3.RateLimitService_ShouldRateLimit_FullMethodName, codes.OK.String())
	})
	return func(ctx context.Context, q any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (a any, err error) {
		began := time.Now()
		if p, ok := peer.FromContext(ctx); ok {
			usage := connmem.Of(p.LocalAddr)
			usage.AddCalls(1)
			defer usage.AddCalls(-1)
		}
		defer func() {
			if fault := recover(); fault != nil {
				panics.Inc()
				log.Error("grpc: internal error", "method", info.FullMethod, "fault", fault, "stack", string(debug.Stack()))
				a, err = nil, status.Error(codes.Internal, "internal error; see the node's log for details")
			}
			if err == nil && info.FullMethod == ratelimitv3.RateLimitService_ShouldRateLimit_FullMethodName {
				usual().Observe(time.Since(began).Seconds())
			} else {
				seconds(info.FullMethod, status.Code(err).String()).Observe(time.Since(began).Seconds())
			}
		}()
		return handle(ctx, q)
	}
}
