package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/persist/datafile"
)

// clockEvery is how often the refill clock is saved. A restart that loses the last interval only
// grants less refill, and peers have the newer value.
const clockEvery = 2 * time.Second

// maxClockFile is several times the size that the largest cluster needs, in bytes. A larger file
// counts as damaged.
const maxClockFile = 1 << 20

// VotesFile is a copy of the clock file that is synced to disk, and written only when the agreement
// on replacements advances.
const VotesFile = "votes"

// clockFile is DATA_DIR/clock, JSON; Sum is the xxhash of Refill's bytes in hex.
type clockFile struct {
	Refill json.RawMessage `json:"refill"`
	Sum    string          `json:"sum"`

	Manifest bool `json:"manifest"` // the writer keeps the journal's manifest up to date
}

// savedClock is the content of clockFile.Refill.
type savedClock struct {
	refill.Saved
	Shares savedShares `json:"shares,omitzero"`
}

// ReadClock returns the refill state that an earlier run has saved, and reports whether there is a
// readable one. It keeps that run's shares for ResumeShares.
func (f *Files) ReadClock() (refill.Saved, bool) {
	k, ok := f.readClockFile("clock")
	if synced, found := f.readClockFile(VotesFile); found && synced.Progress.After(k.Progress) {
		k, ok = synced, true
	}
	f.readShares(k.Shares)
	return k.Saved, ok
}

func (f *Files) readClockFile(name string) (k savedClock, ok bool) {
	path := f.cfg.Settings.DataFile(name)
	if path == "" {
		return k, false
	}
	raw, err := datafile.Read(path, maxClockFile)
	if errors.Is(err, fs.ErrNotExist) {
		return k, false
	}
	if err == nil {
		k, err = decodeClock(raw)
	}
	if err == nil {
		return k, true
	}
	f.cfg.Dropped.Record(dropped.ClockInvalid)
	aside := path + ".damaged"
	if failed := os.Rename(path, aside); failed != nil {
		aside = "not kept: " + failed.Error()
	}
	f.cfg.Logger.Error("cannot read the refill clock file; using the refill clock of the peers", "kept", aside, "err", err)
	return savedClock{}, false
}

func decodeClock(raw []byte) (k savedClock, _ error) {
	var file clockFile
	if err := json.Unmarshal(raw, &file); err != nil {
		return k, err
	}
	if file.Sum != checksum(file.Refill) {
		return k, errors.New("checksum mismatch")
	}
	if err := json.Unmarshal(file.Refill, &k); err != nil {
		return k, err
	}
	if k.Clock == nil || len(k.Clock) > refill.MaxMembers || len(k.Confirmed)+len(k.Replaced) > refill.MaxMembers {
		return k, fmt.Errorf("invalid size: %d components, %d confirmed members", len(k.Clock), len(k.Confirmed))
	}
	for node, v := range k.Clock {
		for _, r := range v {
			if r < 0 || r > 1<<61 {
				return k, fmt.Errorf("invalid clock component for %s", node)
			}
		}
	}
	return k, nil
}

func checksum(b []byte) string { return fmt.Sprintf("%016x", xxhash.Sum64(b)) }

// writeClock saves the votes if they have changed, and the clock with write.
func (f *Files) writeClock(write func(string, []byte, fs.FileMode) error) error {
	err := errors.Join(f.writeVotes(), f.writeClockFile("clock", f.cfg.Refill.Save(f.cfg.Limiter.Now()), write))
	if err != nil && !f.clockUnsaved { // log only the first of a series of failures
		f.cfg.Logger.Error("cannot save the refill clock", "file", f.cfg.Settings.DataFile("clock"), "err", err)
	}
	f.clockUnsaved = err != nil
	return err
}

// writeVotes saves this node's part in a replacement. Its agreement does not count before that.
func (f *Files) writeVotes() error {
	if !f.cfg.Refill.Unsaved() {
		return nil
	}
	k := f.cfg.Refill.Save(f.cfg.Limiter.Now())
	err := f.writeClockFile(VotesFile, k, datafile.WriteSynced)
	if err == nil {
		f.cfg.Refill.MarkSaved(k)
	}
	return err
}

func (f *Files) writeClockFile(name string, k refill.Saved, write func(string, []byte, fs.FileMode) error) error {
	path := f.cfg.Settings.DataFile(name)
	if path == "" {
		return nil
	}
	horizon := f.cfg.Reservations.Horizon()
	k.Steps, k.Horizon = f.cfg.Limiter.InForce().SaveSteps(), &horizon
	known, err := json.Marshal(savedClock{k, f.shares.toSave()})
	if err != nil {
		return err
	}
	raw, err := json.Marshal(clockFile{Refill: known, Sum: checksum(known), Manifest: true})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(f.cfg.Settings.DataDir, 0o755); err != nil { // it may have been deleted
		return err
	}
	return write(path, raw, 0o600)
}

// DropStaleManifest removes the manifest, which records the sizes of the journal's files, if an
// older release has run since it was written. Such a release deletes journal files without updating
// the manifest, which would look like lost data.
func (f *Files) DropStaleManifest(journalDir string) {
	var file clockFile
	if raw, err := datafile.Read(f.cfg.Settings.DataFile("clock"), maxClockFile); err == nil && json.Unmarshal(raw, &file) == nil && !file.Manifest {
		_ = os.Remove(journalDir + durable.ManifestSuffix) // if this fails, the worst outcome is a false report of lost data
	}
}
