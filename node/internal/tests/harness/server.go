// Package harness starts nodes for the tests of the packages under node. Its configs and clients
// are in package fixture.
//
//	Test needs                                Use
//	real listeners on loopback                StartNode
//	the front ends of a node that is not run  IdleServer
//	a cluster in virtual time                 Bubble and StartCluster
//	the same, with requests to the HTTP API   Story
package harness

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"

	"github.com/openclaw/edge/node/internal/frontend/envoy"
	"github.com/openclaw/edge/node/internal/frontend/httpapi"
	"github.com/openclaw/edge/node/nodetest/inside"
)

// Server holds a node's real front ends. It opens no sockets, so it also works in virtual time.
type Server struct {
	*httpapi.API
	Node       *inside.Node
	Envoy      *envoy.Service
	ServeRedis func(context.Context, net.Listener) error
	metrics    http.Handler
}

// NewServer creates front ends for n, which need not be running.
func NewServer(n *inside.Node) (*Server, error) {
	f, err := n.Server().NewFrontEnds()
	if err != nil {
		return nil, err
	}
	return &Server{API: f.API, Node: n, Envoy: f.Envoy, ServeRedis: f.Redis, metrics: f.Metrics}, nil
}

// Page returns the response to GET /metrics.
func (s *Server) Page() string {
	w := httptest.NewRecorder()
	s.metrics.ServeHTTP(w, httptest.NewRequestWithContext(context.Background(), "GET", "/metrics", nil))
	return w.Body.String()
}
