package core

import (
	"net/http"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/server"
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

// testServer is a node that does not run yet, and its HTTP API.
type testServer struct {
	server.FrontEnds
	node *Node
}

func (s testServer) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.API.ServeHTTP(w, r) }

func newTestServer(t testing.TB, c config.Config) testServer {
	t.Helper()
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	f, err := n.server.NewFrontEnds()
	if err != nil {
		t.Fatal(err)
	}
	return testServer{f, n}
}

var New = Options{Version: "test"}.New
