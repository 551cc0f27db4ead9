package durable

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"sync"

	"github.com/openclaw/edge/persist/datafile"
)

// ManifestSuffix is appended to the path of a journal's directory to get the path of its manifest.
// Releases before d343fc4 delete journal files without updating the manifest, so the manifest must
// be removed after such a release has run.
const ManifestSuffix = ".manifest"

// manifest is a file that records the synced size of each journal file. It lets the next run
// distinguish lost data from a write that a crash interrupted. It is kept outside the journal's
// directory, which may be lost as a whole.
type manifest struct {
	path string

	mu    sync.Mutex // held while the file is written, and guards the rest
	sizes map[uint64]int64
	first uint64 // files with lower numbers are covered by the snapshot
}

// load returns the sizes that earlier runs have left. A damaged manifest has none.
func (m *manifest) load() map[uint64]int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	b, _ := datafile.Read(m.path, maxEntry)
	if sizes, ok := decodeManifest(b); ok {
		m.sizes = sizes
	}
	return maps.Clone(m.sizes)
}

// raise records the sizes up to which files have been synced. They are only lower bounds, so the
// manifest is not synced and errors are ignored.
func (m *manifest) raise(sizes map[uint64]int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := false
	for number, size := range sizes {
		if number >= m.first && size > m.sizes[number] {
			m.sizes[number], changed = size, true
		}
	}
	if changed {
		_ = m.save(false)
	}
}

// release durably removes from the manifest the files with numbers below end, which are about to be
// deleted. If that fails, it deletes the manifest.
func (m *manifest) release(end uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.first = max(m.first, end)
	before := len(m.sizes)
	maps.DeleteFunc(m.sizes, func(number uint64, _ int64) bool { return number < end })
	if len(m.sizes) == before || m.save(true) == nil {
		return nil
	}
	if err := os.Remove(m.path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// save overwrites the file in place, which also works on a full disk. Caller holds mu.
func (m *manifest) save(durably bool) error {
	f, err := os.OpenFile(m.path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.Write(encodeManifest(m.sizes)); err == nil && durably {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
