package core

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// A limiter that is down for its own log's sake, or a read-only root, helps nobody.
func TestANodeServesFromMemoryWhenItsDiskCannotBeWritten(t *testing.T) {
	tier.Integration(t)
	var cases sync.WaitGroup // not t.Parallel, because they mostly wait
	for _, c := range []struct {
		name   string
		before bool // the node ran when the disk was well
		spoil  func(t *testing.T, disk string)
	}{
		{"full", false, fill},
		{"full, after an earlier run", true, fill},
		{"read-only", false, readOnly},
		{"read-only, after an earlier run", true, readOnly},
	} {
		cases.Go(func() { t.Run(c.name, func(t *testing.T) { serveWithSpoiledDisk(t, c.before, c.spoil) }) })
	}
	cases.Wait()
}

func serveWithSpoiledDisk(t *testing.T, ranBefore bool, spoil func(t *testing.T, disk string)) {
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=1m"); err != nil {
		tier.Missing(t, "no small file system can be mounted here: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(disk, syscall.MNT_DETACH) })
	config := fixture.Config(t)
	config.DataDir = filepath.Join(disk, "data")
	if ranBefore {
		t.Run("before", func(t *testing.T) { startNode(t, config) })
	}
	spoil(t, disk)
	for range 2 { // what the first start leaves does not disturb the second
		var log program.Output
		config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		n, _, stop, err := nodetest.Run(config, New)
		if err != nil {
			t.Fatal(err)
		}
		nodetest.Eventually(t, "the node is ready", func() bool { ok, _ := n.Ready(); return ok })
		if d, err := n.Take("per-user", "alice", 1); err != nil || !d.Allowed {
			t.Errorf("%+v %v", d, err)
		}
		if err := stop(); n.storage.Enabled() && (err == nil || !strings.Contains(err.Error(), "stopped before the final snapshot was complete")) {
			t.Errorf("the stop says %v", err)
		}
		if said := log.String(); !strings.Contains(said, "ERROR") || strings.Contains(said, "damaged") {
			t.Errorf("it says %s", said)
		}
	}
}

// fill leaves no room: what is there can be read.
func fill(t *testing.T, disk string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(disk, "ballast"), make([]byte, 2<<20), 0o600); err == nil {
		t.Fatal("the disk is not full")
	}
}

func readOnly(t *testing.T, disk string) {
	t.Helper()
	if err := syscall.Mount("", disk, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
}
