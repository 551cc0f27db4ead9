package harness

import (
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest/inside"
)

// Running is a node that listens on free loopback ports.
type Running struct {
	*inside.Node
	fixture.Endpoint
}

// StartNode starts a node, waits until it is ready, and stops it when the test ends.
func StartNode(t testing.TB, c config.Config) Running {
	t.Helper()
	n, at := fixture.Start(t, c, inside.New)
	return Running{n, at}
}

// IdleServer returns the front ends of a new node that is not running, so its buckets do not refill.
func IdleServer(t testing.TB, c config.Config) *Server {
	t.Helper()
	n, err := inside.New(c)
	if err != nil {
		t.Fatal(err)
	}
	s, err := NewServer(n)
	if err != nil {
		t.Fatal(err)
	}
	return s
}
