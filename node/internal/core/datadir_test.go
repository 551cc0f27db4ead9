package core

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
)

func TestADataDirectoryHasOneOwner(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "data")
	unlock, err := lockDataDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lockDataDir(dir); err == nil || !strings.Contains(err.Error(), "--data-dir") {
		t.Errorf("a second owner: %v", err)
	}
	unlock()
	unlock, err = lockDataDir(dir)
	if err != nil {
		t.Errorf("after the first one left: %v", err)
	}
	unlock()
	if unlock, err = lockDataDir(""); err != nil {
		t.Error(err)
	}
	unlock()
}

func TestAddressesAreThoseReallyBound(t *testing.T) {
	c := fixture.Config(t)
	path := filepath.Join(c.DataDir, "addresses.json")
	t.Run("while it runs", func(t *testing.T) {
		n := startNode(t, c)
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		var a config.Addresses
		if err := json.Unmarshal(b, &a); err != nil || a.HTTP != n.HTTPAddr || a.Metrics != n.MetricsAddr || strings.HasSuffix(a.HTTP, ":0") {
			t.Errorf("%s, %v", b, err)
		}
	})
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("after it stopped: %v", err)
	}
}

// A data directory that cannot be written to ends the start with what to do about it.
func TestAnUnwritableDataDirectoryEndsTheStart(t *testing.T) {
	c := fixture.Config(t)
	path := filepath.Join(c.DataDir, storage.SnapshotDir)
	if err := os.WriteFile(path, nil, 0o600); err != nil { // in a file nobody can make files, not even root
		t.Fatal(err)
	}
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Run(t.Context()); err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "--data-dir") {
		t.Errorf("%v", err)
	}
}

func TestANodeThatLostItsFileDoesNotOpenItsLimitsToOtherMachines(t *testing.T) {
	for name, hadFile := range map[string]bool{"the quick start": false, "a forgotten --config": true} {
		c := nodetest.Local(config.Default(), t.TempDir())
		if hadFile {
			c.Limits, c.LimitsVersion = c.Limits[:1], 1
		}
		_, _, stop := nodetest.Start(t, c, New)
		stop()
		c = nodetest.Local(config.Default(), c.DataDir)
		ctx, cancel := context.WithCancel(t.Context())
		c.HTTP, c.Started = ":0", func(config.Addresses) { cancel() }
		n, err := New(c)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Run(ctx); (err != nil) != hadFile || hadFile && !strings.Contains(err.Error(), "--config") {
			t.Errorf("%s: %v", name, err)
		}
		cancel()
	}
}
