package durable

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/openclaw/edge/persist/datafile"
)

// markFile is the name of the mark, a file that releases without a Raft log wrote during an outage. It tells the next run that its writer lost no
// data, even in a power failure. The first run after an upgrade still uses it. This release does not give that guarantee, so it reads the mark once
// and removes it, before a rolled-back release could find it.

const markFile = "mark"

// Snapshot identifies the snapshot that has replaced the deleted files of a journal. The zero value says that there is none.
type Snapshot struct {
	Writer uint64 // the run that saved it
	Values int    // number of files in the snapshot
}

// readMark returns the previous run's mark, or the zero mark if the journal is incomplete. intact maps each file to the length of its undamaged
// prefix.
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

// Mark returns the note in the mark that Open found, or nil. needs identifies the snapshot that must also be present for the journal to be complete.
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

// removeMark durably deletes the mark in dir, if there is one. If that fails, Err reports the failure from then on.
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
