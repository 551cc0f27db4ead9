//go:build unix

package node

import (
	"io"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/openclaw/edge/persist/datafile"
)

// hang makes writes of a file block until the test ends, or until release is called.
func hang(t *testing.T, path string) (release func()) {
	t.Helper()
	pipe := path + datafile.Unfinished
	eventually(t, "no write is in progress", func() bool { return syscall.Mkfifo(pipe, 0o600) == nil })
	release = func() {
		moved := path + ".released" // first, or the write could finish and put the pipe in the place of the file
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
	const limits = "limits: [{name: burst, key: ip, capacity: 1, refill_rate: 50}]"
	n := startNode(t, withFile(t, testConfig(t), limits))
	stalled := func() bool { return !strings.Contains(n.scrape(t), "\nopenclaw_disk_stalled_seconds 0\n") }
	eventually(t, "the limits are saved", func() bool { _, err := os.Stat(n.cfg.DataFile("limits")); return err == nil })
	releaseClock, releaseLimits := hang(t, n.cfg.DataFile("clock")), hang(t, n.cfg.DataFile("limits"))

	reloaded := make(chan error, 1)
	next := withFile(t, n.cfg, strings.Replace(limits, "50", "60", 1)).Limits
	go func() { reloaded <- n.Replace(next, 2) }()
	eventually(t, "the reload returns", func() bool { return len(reloaded) == 1 })
	eventually(t, "the metric shows the disk", stalled)
	for range 5 {
		eventually(t, "the bucket refills", func() bool { return n.call(t, "POST", "/v1/take/burst/192.0.2.1", "").StatusCode == 200 })
	}
	for _, path := range []string{"/readyz", "/v1/cluster", "/"} {
		if got := n.call(t, "GET", path, ""); got.StatusCode != 200 {
			t.Errorf("%s: %d", path, got.StatusCode)
		}
	}

	before, _ := os.ReadFile(n.cfg.DataFile("limits"))
	releaseClock()
	releaseLimits()
	eventually(t, "the new limits are saved", func() bool {
		after, _ := os.ReadFile(n.cfg.DataFile("limits"))
		return string(after) != string(before) && !stalled()
	})
}
