package server

import (
	"context"
	"fmt"
	"net"

	"github.com/openclaw/edge/node/internal/frontend/drain"
	"github.com/openclaw/edge/node/internal/frontend/redis"
)

func (s *Server) serveRedis(ctx context.Context, l net.Listener) error {
	srv := &redis.Server{
		Limiter: s.API.Limiter, Reservations: s.API.Reservations, Gate: s.gate, Address: s.Settings.Redis, Timeout: callTimeout, Log: s.Log,
		Metrics: s.metrics.registry, Panics: s.metrics.panics.WithLabelValues("redis"), Audit: s.API.Audit,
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
