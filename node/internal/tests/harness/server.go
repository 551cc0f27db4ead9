// Package harness starts nodes for the tests of the packages under node. Its configs and clients
// are in package fixture.
//
//	Test needs                                Use
//	real listeners on loopback                StartNode
//	the front ends of a node that is not run  IdleServer
//	a cluster in virtual time                 Bubble and StartCluster
//	the same, with requests to the HTTP API   Story
//	an unexported part of a node              PartsOf
package harness

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/frontend/envoy"
	"github.com/openclaw/edge/node/internal/frontend/httpapi"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/strict"
	"github.com/openclaw/edge/node/internal/support/testhook"
)

// Parts is what tests can reach of a node beyond its public API. It is implemented in node/testhook.go.
type Parts interface {
	Accounts() *account.Service
	Customers() *plan.Customers
	Decisions() *decision.Service
	Dropped() *dropped.Recorder
	Gossip() *gossip.Gossip
	Refill() *refill.Clock
	Replicated() replica.Config
	Strict() *strict.Service
	Writer() crdt.Writer

	// RestoredAll reports whether the node has caught up and has read all its stores.
	RestoredAll() bool
	// Hears reports whether the node gets a writer's changes from gossip, and so need not read them
	// from a store.
	Hears(node string, writer uint64) bool
	// Commit makes a write durable, as an administrative request does.
	Commit(context.Context, []durable.Batch) (durable.Receipt, error)
	// ReloadFrom does what POST /-/reload does, with any file. A node in virtual time has none,
	// because watching it would stop the clock.
	ReloadFrom(path string, force bool) (warnings []string, err error)
	// FrontEnds creates the node's front ends without listeners. Tests call NewServer instead.
	FrontEnds() (api *httpapi.API, rls *envoy.Service, metrics http.Handler, redis func(context.Context, net.Listener) error, err error)
}

// PartsOf returns the unexported parts of n.
func PartsOf(n *node.Node) Parts { return testhook.Parts(n).(Parts) }

// Server holds a node's real front ends. It opens no sockets, so it also works in virtual time.
type Server struct {
	*httpapi.API
	Node       *node.Node
	Envoy      *envoy.Service
	ServeRedis func(context.Context, net.Listener) error
	metrics    http.Handler
}

// NewServer creates front ends for n, which need not be running.
func NewServer(n *node.Node) (*Server, error) {
	api, rls, metrics, redis, err := PartsOf(n).FrontEnds()
	if err != nil {
		return nil, err
	}
	return &Server{API: api, Node: n, Envoy: rls, ServeRedis: redis, metrics: metrics}, nil
}

// Page returns the response to GET /metrics.
func (s *Server) Page() string {
	w := httptest.NewRecorder()
	s.metrics.ServeHTTP(w, httptest.NewRequestWithContext(context.Background(), "GET", "/metrics", nil))
	return w.Body.String()
}
