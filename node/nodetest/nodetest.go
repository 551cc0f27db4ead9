// Package nodetest starts whole nodes for tests, in this process.
package nodetest

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
)

// Disk is a directory for the data of simulated nodes, which write in seconds what others write in hours. It is in
// memory, where Linux has that. Unlike that of t.TempDir, its path is short enough for a Unix socket on macOS.
func Disk(t testing.TB) string {
	dir, err := os.MkdirTemp("/dev/shm", "openclaw-edge-*")
	if err != nil {
		dir, err = os.MkdirTemp("", "openclaw-edge-*")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// Local is a configuration with free ports of loopback, its data in dir, and no log.
func Local(c config.Config, dir string) config.Config {
	c.HTTP, c.GRPC, c.Gossip, c.MetricsPort = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", 0
	c.DataDir, c.Logger = dir, slog.New(slog.DiscardHandler)
	return c
}

// Node is a *node.Node. This package cannot name it: the tests of the packages below node use this one.
type Node interface {
	Run(context.Context) error
	Ready() (bool, string)
}

// Run starts the node that create makes, and returns when it listens. stop returns what the node's Run did.
func Run[N Node](c config.Config, create func(config.Config) (N, error)) (n N, at config.Addresses, stop func() error, err error) {
	bound := make(chan config.Addresses, 1)
	c.Started = func(a config.Addresses) { bound <- a }
	if n, err = create(c); err != nil {
		return n, at, nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	stop = sync.OnceValue(func() error { cancel(); return <-done })
	select {
	case at = <-bound:
		return n, at, stop, nil
	case err = <-done:
		cancel()
		return n, at, nil, err
	}
}

// Start is Run for a test: it returns when the node is ready, and stops it when the test ends, or before.
func Start[N Node](t testing.TB, c config.Config, create func(config.Config) (N, error)) (N, config.Addresses, func()) {
	t.Helper()
	n, at, end, err := Run(c, create)
	if err != nil {
		t.Fatal(err)
	}
	stop := sync.OnceFunc(func() {
		if err := end(); err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	t.Cleanup(stop)
	Eventually(t, "the node is ready", func() bool { ok, _ := n.Ready(); return ok })
	return n, at, stop
}

// Eventually is for what happens in its own time.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for range 3000 {
		if ok() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatalf("not within 30 s: %s", what)
}

// Example is the key of a bucket for what a request says.
type Example struct {
	Values []string `json:"values"`
	Key    string   `json:"key"`
}

// Examples reads node/api/testdata/keys.json. Callers in other languages play them, too.
func Examples(t testing.TB, path string) (all []Example) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil || len(all) < 8 {
		t.Fatal(len(all), err)
	}
	return all
}
