package node

import (
	"net/http/httptest"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
)

// running is a node that serves, on free ports of loopback, until the test ends.
type running struct {
	*Node
	fixture.Endpoint
}

// startNode waits until the node is ready.
func startNode(t testing.TB, c config.Config) running {
	t.Helper()
	n, at := fixture.Start(t, c, New)
	return running{n, at}
}

func newTestServer(t testing.TB, c config.Config) *server {
	t.Helper()
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	s, err := newServer(n)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// page is what Prometheus gets.
func (s *server) page() string {
	w := httptest.NewRecorder()
	s.metrics.handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

// envoyNode is a node with limits that a test sees nothing refill of, and rules for each.
func envoyNode(t testing.TB) running { return startNode(t, fixture.EnvoyConfig(t)) }
