package durable

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/openclaw/edge/persist/datafile"
)

// Releases without a Raft log wrote a mark during an outage: a file that tells the next run that this one has lost nothing, even in a power failure.
// An upgrade still uses it. This release does not keep that promise, so it reads the mark once and removes it before a rollback could find it.

const markFile = "mark"

// Snapshot identifies the snapshot that has replaced the deleted files of a journal. The zero value says that there is none.
type Snapshot struct {
	Writer uint64 // the run that saved it
	Values int    // how many files it has
}

// readMark returns the mark of the previous run if the journal is complete. intact has the usable bytes at the start of each file.
func (j *Journal) readMark(intact map[uint64]int64) mark {
	b, err := datafile.Read(filepath.Join(j.dir, markFile), maxEntry)
	if errors.Is(err, fs.ErrNotExist) {
		return mark{}
	}
	m, ok := decodeMark(b)
	for number, size := range m.synced {
		ok = ok && intact[number] >= size
	}
	if !ok {
		j.log.Warn("a part of the journal is missing or damaged, so this node has to copy the state of strict limits before it counts as a voter", "dir", j.dir)
		return mark{}
	}
	return m
}

// Mark returns the note of the mark that Open has found, or nil, and the snapshot without which the journal is incomplete.
func (c *Committer) Mark() (note []byte, needs Snapshot) {
	if !c.Intact() {
		return nil, Snapshot{}
	}
	m := c.cfg.Journal.inherited
	return bytes.Clone(m.note), m.snapshot
}

// Bypass replaces Open for a run that does not use the journal in dir.
func (c *Committer) Bypass(dir string) {
	if dir != "" {
		c.removeMark(dir)
	}
}

// removeMark leaves a failure for Err to report.
func (c *Committer) removeMark(dir string) {
	path := filepath.Join(dir, markFile)
	if _, err := os.Lstat(path); err != nil {
		return
	}
	if err := errors.Join(os.Remove(path), datafile.SyncDir(dir)); err != nil {
		c.cfg.Logger.Error("this node confirms no strict decisions; repair the disk, then restart", "err", err)
		c.stuck.Store(&err)
	}
}
