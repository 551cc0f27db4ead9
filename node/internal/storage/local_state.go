package storage

import (
	"bytes"
	"errors"
	"io/fs"

	"github.com/openclaw/edge/persist/datafile"
)

// maxLocalState is the most bytes that are read of a LocalState's file.
const maxLocalState = 32 << 20

// LocalState is a small state that is not in the snapshots. It has a file in the data directory,
// which is saved together with the clock.
type LocalState interface {
	// SaveState returns the same bytes for the same state, and none for an empty one.
	SaveState() []byte
	LoadState([]byte) error
}

type localFile struct {
	path  string
	state LocalState
	saved []byte
}

// Keep loads a state from the file with this name, and saves its later changes. It must be called
// before Run.
func (f *Files) Keep(name string, state LocalState) {
	path := f.cfg.Settings.DataFile(name)
	if path == "" {
		return
	}
	saved, err := datafile.Read(path, maxLocalState)
	if err == nil && len(saved) > 0 {
		err = state.LoadState(saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.cfg.Logger.Warn("cannot read a file in the data directory; starting without it", "file", path, "err", err)
	}
	f.local = append(f.local, &localFile{path, state, saved})
}

func (f *Files) saveLocalStates(write func(string, []byte, fs.FileMode) error) error {
	for _, file := range f.local {
		now := file.state.SaveState()
		if bytes.Equal(now, file.saved) {
			continue
		}
		if err := write(file.path, now, 0o600); err != nil {
			return err
		}
		file.saved = now
	}
	return nil
}
