package core

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/gofrs/flock"

	"github.com/openclaw/edge/persist/datafile"
)

// lockDataDir makes dir this process's own, until unlock or its death. "" is nobody's.
func lockDataDir(dir string) (unlock func(), err error) {
	if dir == "" {
		return func() {}, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("data directory: %w; choose another with --data-dir", err)
	}
	_ = datafile.SyncDir(filepath.Dir(filepath.Clean(dir))) // dir may be new; its parent need not be readable
	lock := flock.New(filepath.Join(dir, "lock"))
	locked, err := lock.TryLock()
	switch {
	case err != nil:
		return nil, fmt.Errorf("data directory: %w; run as the user who owns it, or choose another with --data-dir", err)
	case !locked:
		return nil, fmt.Errorf("data directory %s is in use by another openclaw-edge process; choose another with --data-dir", dir)
	}
	return func() { lock.Unlock() }, nil
}
