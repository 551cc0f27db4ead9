package durable

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/openclaw/edge/persist/datafile"
)

// markFile is the name of the mark, a file that older releases, which had no Raft log, wrote during
// an outage. The mark promises the node's next start that the journal lacks nothing, even after a
// power failure. This release reads the mark at the first start after an upgrade, but does not keep
// that promise itself. It therefore removes the file, so that an older release cannot trust it
// after a rollback.

const markFile = "mark"

// Snapshot identifies the snapshot that has replaced the deleted files of a journal. The zero value
// says that there is none.
type Snapshot struct {
	Writer uint64 // identifies the run of the node that saved it
	Values int    // number of files in the snapshot
}

// readMark reads markFile. It returns the zero value if that file is missing, or if the journal
// lacks data that the file lists as synced. The parameter intact maps each file to the length of
// its undamaged prefix.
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

// Mark returns the opaque data that an older release stored in markFile, or nil if Open found no
// valid file. The result needs identifies the snapshot that must also be present for the journal to
// be complete.
func (c *Committer) Mark() (note []byte, needs Snapshot) {
	if !c.Intact() {
		return nil, Snapshot{}
	}
	m := c.cfg.Journal.inherited
	return bytes.Clone(m.note), m.snapshot
}

// Bypass is called instead of Open if the node starts without using the journal in dir. It deletes
// markFile, which would otherwise tell a later start that the journal is complete.
func (c *Committer) Bypass(dir string) {
	if dir != "" {
		c.removeMark(dir)
	}
}

// removeMark durably deletes markFile in dir, if there is one. If that fails, Err reports the
// failure from then on.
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
