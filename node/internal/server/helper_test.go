package server

import (
	"net/http/httptest"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
)

// TestNode is a real node, and its Server.
type TestNode struct {
	nodetest.Node
	Server *Server
}

// NewNode calls node.New. It is set in node_test.go, because only an external test can import
// package node.
var NewNode func(config.Config) (TestNode, error)

// running is the Server of a node that serves on free loopback ports until the test ends.
type running struct {
	*Server
	fixture.Endpoint
}

// startNode waits until the node is ready.
func startNode(t testing.TB, c config.Config) running {
	t.Helper()
	n, at := fixture.Start(t, c, NewNode)
	return running{n.Server, at}
}

// newTestServer returns the Server of a node that does not run. It has front ends, but no listeners.
func newTestServer(t testing.TB, c config.Config) *Server {
	t.Helper()
	n, err := NewNode(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Server.newFrontEnds(); err != nil {
		t.Fatal(err)
	}
	return n.Server
}

// page returns what Prometheus gets.
func (s *Server) page() string {
	w := httptest.NewRecorder()
	s.metrics.handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

// envoyNode is a node with limits that a test sees nothing refill of, and rules for each.
func envoyNode(t testing.TB) running { return startNode(t, fixture.EnvoyConfig(t)) }
