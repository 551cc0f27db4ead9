package durable

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/openclaw/edge/node/internal/durable/numbered"
)

// A sync that succeeds covers every record that was written before it began, even if earlier syncs
// failed. Repeating fsync would not achieve that: the kernel reports an error once, and drops the
// pages. So records stay in memory until they are synced, and are copied to a new file after a failure.

// unsynced tracks the writes that a power failure could still lose.
type unsynced struct {
	records [][]byte         // of each write
	files   []*os.File       // kept open from before the writes, because a descriptor opened later can miss write errors
	sizes   map[uint64]int64 // size of each of those files, including the records
	dir     bool             // a file was created, so the directory must be synced too
	dropped bool             // a sync has failed, so the kernel may have dropped the records from the files
}

// syncFiles syncs what has been written. Writes continue meanwhile.
func (j *Journal) syncFiles() (err error) {
	j.files.Lock()
	u := j.unsynced
	j.unsynced, j.file = unsynced{}, nil
	var spare uint64
	if u.dropped {
		spare = numbered.Unused(j.dir, j.current+1)
		j.current = spare + 1 // the failed sync may have left a gap in the current file
	}
	j.files.Unlock()

	if u.dropped {
		records := slices.Concat(u.records...)
		err = j.rewrite(spare, records)
		u.sizes = map[uint64]int64{spare: int64(len(fileMagic) + len(records))}
	} else {
		err = j.sync(u.files, u.dir)
	}
	for _, f := range u.files {
		_ = f.Close() // the sync has already reported any write error
	}
	if err == nil {
		j.manifest.raise(u.sizes)
	}
	j.files.Lock()
	defer j.files.Unlock()
	if err != nil {
		j.unsynced.records, j.unsynced.dropped = append(u.records, j.unsynced.records...), true
		return err
	}
	for number, size := range u.sizes {
		if number >= j.first {
			j.synced[number] = max(j.synced[number], size)
		}
	}
	return nil
}

// Synced returns how many bytes are synced of each file that this run has written, by name. Tests
// simulate a power failure with it.
func (j *Journal) Synced() map[string]int64 {
	j.files.Lock()
	defer j.files.Unlock()
	sizes := map[string]int64{}
	for number := range j.sizes {
		if number >= j.first {
			sizes[filepath.Base(j.path(number))] = j.synced[number]
		}
	}
	return sizes
}

func (j *Journal) sync(files []*os.File, dir bool) error {
	for _, f := range files {
		if err := j.syncFile(f); err != nil {
			return err
		}
	}
	if dir {
		return j.syncDir(j.dir)
	}
	return nil
}

// rewrite saves records in a new file and syncs it. A failed attempt leaves no file.
func (j *Journal) rewrite(number uint64, records []byte) error {
	j.files.Lock()
	f, err := j.create(number)
	j.files.Unlock()
	if err != nil {
		return err
	}
	size, err := f.Write(append([]byte(fileMagic), records...))
	if err == nil {
		err = j.sync([]*os.File{f}, true)
	}
	if err = errors.Join(err, f.Close()); err != nil && os.Remove(f.Name()) == nil {
		return err
	}
	j.files.Lock()
	defer j.files.Unlock()
	j.sizes[number] = int64(size)
	return err
}
