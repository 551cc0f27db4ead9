package server

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

// A node tells systemd that it serves, that it lives, and that it stops, in this order.
func TestSystemdHearsOfReadyWatchdogAndStop(t *testing.T) {
	socket := fixture.NotifySocket(t)
	t.Setenv("WATCHDOG_USEC", "40000")
	t.Setenv("WATCHDOG_PID", strconv.Itoa(os.Getpid()))
	hear := func() string {
		t.Helper()
		b := make([]byte, 1024)
		socket.SetReadDeadline(time.Now().Add(20 * time.Second))
		n, err := socket.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(b[:n]))
	}
	t.Run("a life", func(t *testing.T) {
		startNode(t, fixture.Config(t))
		if got := hear(); got != "READY=1" {
			t.Errorf("first %q", got)
		}
		for range 2 {
			if got := hear(); got != "WATCHDOG=1" {
				t.Errorf("then %q", got)
			}
		}
	})
	last := hear()
	for last == "WATCHDOG=1" { // sent before the stop
		last = hear()
	}
	if last != "STOPPING=1" {
		t.Errorf("last %q", last)
	}
}
