// Package nodetest starts whole nodes for tests, in this process.
package nodetest

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/support/testhook"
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

// Node is a *node.Node. This package cannot name it: the tests of package node use this one.
type Node interface {
	Run(context.Context) error
	Ready() (bool, string)
}

// TopUp is POST /v1/topup with an Idempotency-Key, for a node that has no listeners. copies is the number of nodes that have confirmed it.
func TopUp(n Node, limit, key, id string, tokens int64) (copies int, err error) {
	type granter interface {
		TopUp(limit, key, id string, tokens int64) (int, error)
	}
	return testhook.Parts(n).(granter).TopUp(limit, key, id, tokens)
}

// SyncedJournal returns the size to which a power failure would cut each journal file that a node has written, by name.
func SyncedJournal(n Node) map[string]int64 {
	return testhook.Parts(n).(interface{ SyncedJournal() map[string]int64 }).SyncedJournal()
}

// SyncedLog is SyncedJournal for the log of strict limits.
func SyncedLog(n Node) map[string]int64 {
	return testhook.Parts(n).(interface{ SyncedLog() map[string]int64 }).SyncedLog()
}

// SetLogSync replaces the function that syncs a file of the log of strict limits, to simulate a slow or failing disk. It may sleep.
func SetLogSync(n Node, sync func(*os.File) error) {
	testhook.Parts(n).(interface{ SetLogSync(func(*os.File) error) }).SetLogSync(sync)
}

// SetVoters changes gossip.voters of a running node, as a reload does.
func SetVoters(n Node, count int) {
	testhook.Parts(n).(interface{ SetVoters(int) }).SetVoters(count)
}

// Reload applies a config file as POST /-/reload does. A node in virtual time has no file of its own, because a watch would stop the clock.
func Reload(n Node, path string) error {
	type reloader interface {
		ReloadFrom(path string, force bool) ([]string, error)
	}
	_, err := testhook.Parts(n).(reloader).ReloadFrom(path, false)
	return err
}

// Handler returns the HTTP API of a node that has no listeners.
func Handler(n Node) (http.Handler, error) {
	return testhook.Parts(n).(interface{ Handler() (http.Handler, error) }).Handler()
}

// Handlers is like Handler, and also returns the handler of /metrics, which counts the requests to that API.
func Handlers(n Node) (api, metrics http.Handler, err error) {
	return testhook.Parts(n).(interface {
		Handlers() (api, metrics http.Handler, err error)
	}).Handlers()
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
