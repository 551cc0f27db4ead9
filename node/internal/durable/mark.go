package durable

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"github.com/openclaw/edge/persist/datafile"
)

// A mark is a file that tells the next run that this one has lost nothing that it recorded, even in a power failure. While it exists, Record waits
// for a sync. It lists what is synced, so that the next run notices data that is missing or damaged. Only the stage of syncs writes it.

const markFile = "mark"

// Snapshot identifies the snapshot that has replaced the deleted files of a journal. The zero value says that there is none.
type Snapshot struct {
	Writer uint64 // the run that saved it
	Values int    // how many files it has
}

// marking is the state of the mark. Journal.mu guards it.
type marking struct {
	prepared bool   // a mark is wanted, or about to be
	note     []byte // of the wanted mark; nil: none
	version  int    // increases with each change that has to be synced
	saved    int    // the version on the disk
	mayExist bool
}

func (j *Journal) markPath() string { return filepath.Join(j.dir, markFile) }

// inheritMark keeps the mark of the previous run if the journal is complete. intact has the usable bytes at the start of each file. Caller holds files.
func (j *Journal) inheritMark(intact map[uint64]int64) marking {
	b, err := datafile.Read(j.markPath(), maxEntry)
	if errors.Is(err, fs.ErrNotExist) {
		return marking{}
	}
	m, ok := decodeMark(b)
	for number, size := range m.synced {
		ok = ok && intact[number] >= size
	}
	if !ok {
		j.log.Warn("a part of the journal is missing or damaged, so this node has to copy the state of strict limits before it counts as a voter", "dir", j.dir)
		return marking{mayExist: true}
	}
	j.synced, j.snapshot = m.synced, m.snapshot
	return marking{prepared: true, note: m.note, mayExist: true}
}

// syncAndMark syncs what has been written, and then brings the mark up to date.
func (j *Journal) syncAndMark([]byte) error {
	j.mu.Lock()
	j.marking.mayExist = j.marking.mayExist || j.marking.note != nil
	want := j.marking
	j.mu.Unlock()
	if err := j.syncFiles(); err != nil || !want.mayExist {
		return err
	}
	j.files.Lock()
	m := mark{want.note, j.snapshot, maps.Clone(j.synced)}
	j.files.Unlock()
	var err error
	switch {
	case want.note == nil:
		err = j.deleteMark()
	case want.saved == want.version:
		overwrite(j.markPath(), m.encode())
	default:
		if err = datafile.MakeDir(j.dir); err == nil {
			err = datafile.WriteSynced(j.markPath(), m.encode(), 0o600)
		}
	}
	if err == nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.marking.saved, j.marking.mayExist = want.version, want.note != nil
	}
	return err
}

// overwrite updates the sizes in a mark. They are lower bounds, so this needs no sync, and may fail.
func overwrite(path string, content []byte) {
	if f, err := os.OpenFile(path, os.O_WRONLY, 0); err == nil {
		_, _ = f.Write(content)
		_ = f.Close()
	}
}

func (j *Journal) deleteMark() error {
	if err := os.Remove(j.markPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := j.syncDir(j.dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// changeMark applies a change, and starts to save it.
func (j *Journal) changeMark(change func(*marking)) *Pending {
	j.mu.Lock()
	defer j.mu.Unlock()
	if change(&j.marking); j.marking.note == nil && !j.marking.mayExist {
		return nil
	}
	j.marking.version++
	return j.enqueue(&j.syncs, nil)
}

// replaceInMark makes the mark depend on a snapshot instead of the files before end. If that fails, deleting them only invalidates it.
func (j *Journal) replaceInMark(end uint64, s Snapshot) {
	j.files.Lock()
	j.first, j.snapshot = max(j.first, end), s
	maps.DeleteFunc(j.synced, func(number uint64, _ int64) bool { return number < end })
	j.files.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), syncHungAfter)
	defer cancel()
	_ = j.changeMark(func(*marking) {}).Wait(ctx)
}

// syncsEach tells whether Record has to wait for a sync.
func (j *Journal) syncsEach() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.marking.prepared || j.marking.mayExist
}

// Mark returns the note of the mark, or nil, and the snapshot without which the journal is incomplete. After Open, they are the previous run's.
func (c *Committer) Mark() (note []byte, needs Snapshot) {
	if !c.opened.Load() {
		return nil, Snapshot{}
	}
	j := c.cfg.Journal
	j.files.Lock()
	defer j.files.Unlock()
	j.mu.Lock()
	defer j.mu.Unlock()
	return bytes.Clone(j.marking.note), j.snapshot
}

// Bypass replaces Open for a run that does not use the journal in dir. A mark there would make the next run believe that this one has lost nothing.
// So Bypass removes it, and Err reports a failure to do so.
func (c *Committer) Bypass(dir string) {
	j := NewJournal(dir, c.cfg.Logger)
	if _, err := os.Lstat(j.markPath()); dir == "" || err != nil {
		return
	}
	if err := j.deleteMark(); err != nil {
		c.cfg.Logger.Error("this node confirms no strict decisions; repair the disk, then restart", "err", err)
		c.stuck.Store(&err)
	}
}

// PrepareMark makes Record wait for a sync from now on. It returns false on a node that runs without a journal.
func (c *Committer) PrepareMark() bool {
	if c.opened.Load() {
		c.cfg.Journal.changeMark(func(m *marking) { m.prepared = true })
	}
	return c.opened.Load()
}

// SetMark starts to sync the journal, and then to save a mark with a note. With nil, it removes the mark, and after that Record stops waiting
// for syncs. The journal counts as failing until a retry has succeeded.
func (c *Committer) SetMark(note []byte) *Pending {
	if !c.opened.Load() {
		return nil
	}
	return c.cfg.Journal.changeMark(func(m *marking) { m.prepared, m.note = note != nil, note })
}
