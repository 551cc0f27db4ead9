package server

import (
	"context"
	"net"
	"net/http"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/frontend/connmem"
	"github.com/openclaw/edge/node/internal/frontend/envoy"
	"github.com/openclaw/edge/node/internal/frontend/httpapi"
)

// newFrontEnds reads the tokens, the config file and the certificates, and creates what answers
// requests. It binds no port.
func (s *Server) newFrontEnds() (err error) {
	if s.gate, err = access.New(s.Settings, s.Log); err != nil {
		return err
	}
	s.metrics = newMetrics(&s.Config)
	s.metrics.registry.MustRegister(&s.gate.Uses)
	if s.API.Status != nil {
		s.API.Status.SetTokens(&s.gate.Uses)
	}
	if s.reload, err = newReloader(&s.Config, s.report); err != nil {
		return err
	}
	if s.certs, err = newCertificates(&s.Config, s.report, s.metrics.registry); err != nil {
		return err
	}
	if s.Settings.MaxMemory > 0 {
		s.conns = connmem.NewPool(s.Memory.ConnectionBytes, s.Log)
	}
	s.envoy = s.newEnvoy()
	s.api = s.newAPI()
	s.reload.certs, s.reload.envoy = s.certs, s.envoy
	return nil
}

func (s *Server) newEnvoy() *envoy.Service {
	cfg := s.Settings
	service := envoy.New(envoy.Config{
		Limiter: s.API.Limiter, Reservations: s.API.Reservations, Audit: s.API.Audit, Tokens: s.API.Tokens, Gate: s.gate, Logger: s.Log,
		Address: cfg.GRPC, LegacyHeaders: cfg.LegacyHeaders, UnixReset: cfg.UnixReset,
	}, s.metrics.registry)
	service.Replace(cfg.Envoy)
	return service
}

func (s *Server) newAPI() *httpapi.API {
	c, cfg := s.API, s.Settings
	c.Node, c.Address = cfg.Node, cfg.HTTP
	c.TrustedProxies = cfg.TrustedProxies
	c.LegacyHeaders, c.UnixReset = cfg.LegacyHeaders, cfg.UnixReset
	c.Gate, c.Logger = s.gate, s.Log
	c.Metrics, c.Panics = s.metrics.registry, s.metrics.panics.WithLabelValues("http")
	c.Reload = s.reload.onRequest
	c.EnvoyJSON = s.envoy.DecideJSON
	return httpapi.New(c)
}

// FrontEnds answers a node's requests without listeners, for tests in virtual time.
type FrontEnds struct {
	API     *httpapi.API
	Envoy   *envoy.Service
	Metrics http.Handler
	Redis   func(context.Context, net.Listener) error
}

// NewFrontEnds returns front ends of their own, whether or not s is open.
func (s *Server) NewFrontEnds() (FrontEnds, error) {
	own := &Server{Config: s.Config, report: s.report}
	if err := own.newFrontEnds(); err != nil {
		return FrontEnds{}, err
	}
	return FrontEnds{API: own.api, Envoy: own.envoy, Metrics: own.metrics.handler(), Redis: own.serveRedis}, nil
}

// ReloadFrom does what POST /-/reload does, with any file. It is for tests in virtual time, where
// watching a file would stop the clock.
func (s *Server) ReloadFrom(path string, force bool) (api.Reloaded, error) {
	r := &reloader{Config: s.Config, report: s.report, file: path}
	r.Applier.Applied.RatingsLimit = s.API.Ratings.RatingsLimit()
	r.Applier.Applied.Cluster = config.Default().Cluster
	return r.onRequest(force)
}
