//go:build unix

package core

import (
	"io"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist/datafile"
	"github.com/openclaw/edge/testnet/seeds"
)

// hang makes writes of a file block until the test ends, or until release is called.
func hang(t *testing.T, path string) (release func()) {
	t.Helper()
	pipe := path + datafile.Unfinished
	nodetest.Eventually(t, "no write is in progress", func() bool { return syscall.Mkfifo(pipe, 0o600) == nil })
	release = func() {
		moved := path + ".released" // move the pipe away first, or the write could finish and rename the pipe over the file
		if os.Rename(pipe, moved) != nil {
			return
		}
		if f, err := os.OpenFile(moved, os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil {
			io.Copy(io.Discard, f)
			f.Close()
		}
	}
	t.Cleanup(release)
	return release
}

func TestAHungDiskStopsNeitherRefillNorReloads(t *testing.T) {
	seeds.SkipSlow(t)
	const limits = "limits: [{name: burst, key: ip, capacity: 1, refill_rate: 50}]"
	n := startNode(t, fixture.WithFile(t, fixture.Config(t), limits))
	stalled := func() bool { return !strings.Contains(n.Scrape(t), "\nopenclaw_disk_stalled_seconds 0\n") }
	nodetest.Eventually(t, "the limits are saved", func() bool { _, err := os.Stat(n.cfg.DataFile("limits")); return err == nil })
	releaseClock, releaseLimits := hang(t, n.cfg.DataFile("clock")), hang(t, n.cfg.DataFile("limits"))

	reloaded := make(chan error, 1)
	next := fixture.WithFile(t, n.cfg, strings.Replace(limits, "50", "60", 1)).Limits
	go func() { reloaded <- n.Replace(next, 2) }()
	nodetest.Eventually(t, "the reload returns", func() bool { return len(reloaded) == 1 })
	nodetest.Eventually(t, "the metric shows the disk", stalled)
	for range 5 {
		nodetest.Eventually(t, "the bucket refills", func() bool { return n.Call(t, "POST", "/v1/take/burst/192.0.2.1", "").StatusCode == 200 })
	}
	for _, path := range []string{"/readyz", "/v1/cluster", "/"} {
		if got := n.Call(t, "GET", path, ""); got.StatusCode != 200 {
			t.Errorf("%s: %d", path, got.StatusCode)
		}
	}

	before, _ := os.ReadFile(n.cfg.DataFile("limits"))
	releaseClock()
	releaseLimits()
	nodetest.Eventually(t, "the new limits are saved", func() bool {
		after, _ := os.ReadFile(n.cfg.DataFile("limits"))
		return string(after) != string(before) && !stalled()
	})
}
