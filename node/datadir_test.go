package node

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/refill"
	"github.com/openclaw/edge/persist/datafile"
	"github.com/openclaw/edge/testnet/program"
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

func TestADiskThatFailsIsToldOnce(t *testing.T) {
	var log program.Output
	c := fixture.Config(t)
	c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	c.DataDir = filepath.Join(c.DataDir, "later")
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	inTheWay := func() {
		if err := os.WriteFile(c.DataDir, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	inTheWay()
	for range 3 {
		if n.writeClock(datafile.Write); strings.Count(log.String(), "cannot save the refill clock") != 1 {
			t.Errorf("told %s", log.String())
		}
	}
	if err := os.Remove(c.DataDir); err != nil {
		t.Fatal(err)
	}
	n.writeClock(datafile.Write)
	if err := os.RemoveAll(c.DataDir); err != nil {
		t.Fatal(err)
	}
	inTheWay()
	if n.writeClock(datafile.Write); strings.Count(log.String(), "cannot save the refill clock") != 2 {
		t.Errorf("a second time: %s", log.String())
	}
}

func TestAVoteCountsOnlyOnceItIsSaved(t *testing.T) {
	n, err := New(fixture.Config(t))
	if err != nil {
		t.Fatal(err)
	}
	n.refill.MarkSaved(refill.Saved{Progress: refill.Progress{Epoch: 1}}) // differs from what the node knows
	obstacle := n.cfg.DataFile(votesFile + datafile.Unfinished)
	if err := os.MkdirAll(filepath.Join(obstacle, "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	if n.saveFiles(datafile.Write) || !n.refill.Unsaved() || n.disk.since.Load() == nil {
		t.Error("a failed write counts")
	}
	os.RemoveAll(obstacle)
	if !n.saveFiles(datafile.Write) || n.refill.Unsaved() || n.disk.since.Load() != nil {
		t.Error("the write was not repeated")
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
