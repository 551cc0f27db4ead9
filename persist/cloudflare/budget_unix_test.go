//go:build unix

package cloudflare

import (
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/edge/persist/datafile"
)

func TestAHungDiskDoesNotStopCalls(t *testing.T) {
	file := filepath.Join(t.TempDir(), "calls")
	if err := syscall.Mkfifo(file+datafile.Unfinished, 0o600); err != nil {
		t.Fatal(err)
	}
	b := newBudget(nil, file)
	b.left = 10
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 2 {
			if _, err := b.wait(t.Context()); err != nil {
				t.Error(err)
			}
		}
	}()
	select {
	case <-done:
	case <-time.After(30 * time.Second):
		t.Fatal("calls wait for the disk")
	}
	pipe, err := os.Open(file + datafile.Unfinished)
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	io.Copy(io.Discard, pipe)
	b.writing <- struct{}{} // wait until the write has ended
}
