//go:build unix

package access

import (
	"log/slog"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestAPipeInTheTokensPlaceHoldsNoStartUp(t *testing.T) {
	path := filepath.Join(t.TempDir(), "operator.token")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		_, err := operatorToken(path, slog.New(slog.DiscardHandler))
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("it waits for somebody to write")
	}
}
